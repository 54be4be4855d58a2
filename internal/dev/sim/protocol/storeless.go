package protocol

import (
	"time"

	machine "github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/sbr"
)

// This file models clusters without a store. Their nodes never access the claim row, which only records the
// generations for the oracle. Entities keep their journal, so that all invariants can be checked.

// removeStore also removes the settings that need a store.
func (w *world) removeStore() {
	w.storeless, w.minority, w.upgrading, w.retiming = true, stops, false, false
	w.stats.Storeless++
	w.bootSettings.RequiredContactPoints, w.bootSettings.IgnoreSilent = 1, true
	if w.refusals == misleading { // only a store can show that a refusing node is alive
		w.refusals = reliable
	}
	switch s := w.strategy.(type) {
	case sbr.LeaseMajority:
		w.strategy = nil
	case sbr.KeepOldest:
		s.Strict = false
		w.strategy = s
	case sbr.DownAll, sbr.KeepMajority, sbr.StaticQuorum: // they need no store
	}
}

// formWithoutStore forms a new cluster. Without a store, the protocol cannot prevent new nodes from forming a second
// cluster during a partition. The model assumes that the operator allows a new cluster only after the old one is gone.
func (p *proc) formWithoutStore() {
	p.boot.busy = false
	for _, q := range p.w.procs {
		if q.gen != 0 && q.ended == "" {
			return
		}
	}
	next := p.successor(*p.w.store.row)
	p.recordGeneration(next)
	p.startNewGeneration(machine.Newcomer{Self: p.self, Row: next}, next, time.Time{})
}

// succeedWithoutStore forms the next generation, and checks that no other node has done so.
func (p *proc) succeedWithoutStore(e machine.Form) {
	if latest := p.w.store.row.Generation; latest != p.gen {
		p.w.oracle.violate("I6", "%s forms a successor of generation %d, although generation %d exists", p.self.ID, p.gen, latest)
	}
	p.recordGeneration(e.Next)
	p.formSuccessor(e)
	p.recovery.step(machine.Formed{Ref: e.Ref, Outcome: machine.Applied})
}

func (p *proc) recordGeneration(row generation.Row) {
	st := &p.w.store
	before := st.claim
	st.claim, st.row = row.Claim(), &row
	p.w.oracle.onRowSwapped(p, before, st.claim)
}
