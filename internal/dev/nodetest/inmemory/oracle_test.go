package inmemory

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/sharding"
)

// oracle sees the state before and after each command, and requires a reason for every loss.
type oracle struct {
	t       *testing.T
	handoff sharding.Handoff
	// restarts is set if the type has OnStart, so that a failed command resets the state.
	restarts bool

	mu    sync.Mutex
	phase string
	// failed has the nodes that were killed (true) or have stalled (false).
	failed map[member.NodeID]bool
	// stalled is the node that currently stalls.
	stalled member.NodeID
	// takenOver is when each entity first ran on another node during that stall.
	takenOver map[string]time.Time
	entities  map[string]*expected
	// latest is the highest Seq for each entity and sender.
	latest map[[2]string]int
	// runs counts the executions of each request, and tells holds the tells that have not run.
	runs  map[requestID]int
	tells map[requestID]bool
	// losses counts the lost states by reason.
	losses map[string]uint64
}

type requestID struct {
	sender string
	seq    int
}

type expected struct {
	data
	// exposed is set if the state was on a node when that node failed.
	exposed bool
	ran     map[requestID]bool
}

func newOracle(t *testing.T, p program) *oracle {
	return &oracle{
		t: t, handoff: p.handoff, restarts: p.timers, entities: map[string]*expected{}, latest: map[[2]string]int{},
		runs: map[requestID]int{}, tells: map[requestID]bool{}, losses: map[string]uint64{}, failed: map[member.NodeID]bool{},
	}
}

func (o *oracle) begin(phase string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.phase = phase
}

// expectFailure must be called just before p is killed or stalls.
func (o *oracle) expectFailure(p *rig.Process, killed bool) {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.failed[p.ID] = killed
	if !killed {
		o.stalled, o.takenOver = p.ID, map[string]time.Time{}
	}

	rows, _ := p.Cluster().Shards("thing")
	for id, e := range o.entities {
		row := rows[sharding.ShardOf(id, len(rows))]
		e.exposed = e.exposed || row.Owner == p.ID || row.To == p.ID
	}
}

// endStall must be called when the stalled node has recovered.
func (o *oracle) endStall() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.stalled = ""
}

func (o *oracle) told(q request) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.tells[requestID{q.Sender, q.Seq}] = true
}

func (o *oracle) ran(ctx context.Context, id string, q request, before, after data) {
	o.mu.Lock()
	defer o.mu.Unlock()
	node := holdfast.NodeOf(ctx).Self().ID
	if o.failed[node] { // it was killed, but its goroutines still run
		return
	}
	if node == o.stalled && o.takenOver[id].After(time.Now().Add(-q.Takes)) {
		return // the handler had started before the takeover, and has only changed the lost state
	}
	if _, seen := o.takenOver[id]; !seen && o.stalled != "" && node != o.stalled {
		o.takenOver[id] = time.Now()
	}

	e := o.entities[id]
	if e == nil || (before.Changes == 0 && e.Changes == 0) || !o.kept(id, e, before) {
		e = &expected{ran: map[requestID]bool{}}
		o.entities[id] = e
	}

	e.data, e.exposed = after, e.exposed || node == o.stalled
	switch q.Op {
	case "fire":
		if before.Due.IsZero() || time.Now().Before(before.Due) {
			o.t.Errorf("wrong timer: %s fired with the due time %v", id, before.Due)
		}
	case "fail", "panic":
		if q.Op == "panic" || o.restarts {
			o.losses["failed"]++
			delete(o.entities, id)
		}
	case "stop":
		o.losses["passivated"]++
		delete(o.entities, id)
	}

	if e.ran[requestID{q.Sender, q.Seq}] {
		o.t.Errorf("repeated command: %s ran %d of %s twice", id, q.Seq, q.Sender)
	}
	if q.Sender != "" {
		e.ran[requestID{q.Sender, q.Seq}] = true
		o.checkOrder(id, q)
	}
}

// kept reports whether the entity still has its state.
func (o *oracle) kept(id string, want *expected, got data) bool {
	switch {
	case got.Changes == want.Changes && got.Hash == want.Hash && got.Padding == want.Padding && got.Due.Equal(want.Due):
		return true
	case got.Changes != 0:
		o.t.Errorf("wrong state: %s has %+v, want %+v", id, got.reply(), want.reply())
	case want.exposed:
	case o.handoff != sharding.HandoffTransfer && o.phase != "skew":
		o.losses["moved"]++
	default:
		o.t.Errorf("lost state: %s had %+v in the phase %q", id, want.reply(), o.phase)
	}
	return false
}

// checkOrder checks the first run of a request. A client may repeat a command that its entity has forgotten.
func (o *oracle) checkOrder(id string, q request) {
	r, pair := requestID{q.Sender, q.Seq}, [2]string{id, q.Sender}
	o.runs[r]++
	if o.runs[r] == 1 && q.Seq < o.latest[pair] && (o.tells[r] || len(o.failed) == 0) {
		o.t.Errorf("wrong order: %s ran %d of %s after %d", id, q.Seq, q.Sender, o.latest[pair])
	}
	o.latest[pair] = max(o.latest[pair], q.Seq)
	delete(o.tells, r)
}

// end checks a phase once its timers are due, and every entity has run another command. lostTells is the number
// of tells that the nodes have counted as lost in the phase.
func (o *oracle) end(lostTells uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for id, e := range o.entities {
		if !e.Due.IsZero() {
			o.t.Errorf("lost timer: %s in the phase %q", id, o.phase)
		}
	}
	if n := uint64(len(o.tells)); n > 0 && !isFailure(o.phase) && (o.handoff != sharding.HandoffDrop || n != lostTells) {
		o.t.Errorf("lost tells: %d in the phase %q, and the nodes have counted %d", n, o.phase, lostTells)
	}
	clear(o.tells)
}

// checkCounts compares the nodes' counts with the losses. The oracle cannot see a move of an empty state.
func (o *oracle) checkCounts(counted map[string]uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for reason, got := range counted {
		want := o.losses[reason]
		if got < want || (got > want && len(o.failed) == 0 && (reason != "moved" || o.handoff == sharding.HandoffTransfer)) {
			o.t.Errorf("wrong count: got %d states lost as %s, want %d", got, reason, want)
		}
	}
}
