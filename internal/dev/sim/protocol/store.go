package protocol

import (
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// storeTimeout is how long a node waits for the store, after which the outcome
// of a write is unknown.
const storeTimeout = 2 * time.Second

// store is the durable store: one claim row, one stream of each shard, and a
// fence for each. What reaches it happens in one step.
type store struct {
	claim   generation.Claim
	row     *generation.Row // what claim says; it is replaced and never changed
	streams [maxShards]stream
	away    bool
	slow    time.Duration
	back    [maxHosts]time.Duration // by how much answers to a host are late
	doubt   float64                 // answers lost after the work was done
	twice   float64                 // requests that a client library has sent again and that arrive late besides
}

type stream struct {
	fence  journal.Token
	events []commandID // zero for a node's own
	// highest has the highest number among the recorded commands of each client.
	highest [nClients + 1 + maxHosts]int
}

// positionOf returns the place of the latest event of a command, 0 for none.
func (s *stream) positionOf(id commandID) uint64 {
	if id.n <= s.highest[id.client] {
		for i, have := range slices.Backward(s.events) {
			if have == id {
				return uint64(i) + 1
			}
		}
	}
	return 0
}

type commandID struct{ client, n int }

// errand is work for the store. As with questions, the frequent ones embed their storeCall.
type errand interface {
	// work runs in the store, once for each copy that arrives.
	work() any
	// done is called once, with the first result. An error tells that the outcome is not known.
	done(result any, err error)
}

// storeCall carries an errand. It is the task that happens when that arrives at the store.
type storeCall struct {
	p                       *proc
	errand                  errand
	result                  any
	timeout                 ticket
	twice, worked, finished bool
}

// sendToStore brings an errand to the store, and its result back.
func (p *proc) sendToStore(c *storeCall, e errand) {
	c.p, c.errand = p, e
	p.w.transmit(p.h.i, theStore, true, nil, c)
	c.twice = p.w.chance(p.w.store.twice)
	if c.twice {
		p.w.at(p.w.between(0, 6*time.Second), func() { p.w.transmit(p.h.i, theStore, true, nil, c) })
	}
	c.timeout = p.timer(storeTimeout, (*storeTimesOut)(c))
}

// call brings an errand that is made of two functions.
func (p *proc) call(work func() any, done func(any, error)) {
	c := &calling{works: work, ends: done}
	p.sendToStore(&c.storeCall, c)
}

type calling struct {
	storeCall
	works func() any
	ends  func(any, error)
}

func (c *calling) work() any             { return c.works() }
func (c *calling) done(v any, err error) { c.ends(v, err) }

func (c *storeCall) finish(r any, err error) {
	if !c.finished {
		c.finished = true
		c.errand.done(r, err)
	}
}

func (c *storeCall) run() {
	w := c.p.w
	if w.store.away {
		if w.chance(0.5) {
			w.transmit(theStore, c.p.h.i, true, c.p, does(func() { c.finish(nil, errStore) }))
		}
		return
	}
	d := w.between(500*us, 2*ms)
	if w.store.slow > 0 {
		d += w.between(0, w.store.slow)
	}
	w.schedule(d, nil, (*storeWorks)(c))
}

// What follows when a call has arrived: the store does the work, answers, and the answer arrives.
// Or the process does not wait any more.
type (
	storeWorks    storeCall
	storeAnswers  storeCall
	storeAnswered storeCall
	storeTimesOut storeCall
)

func (c *storeWorks) run() {
	w := c.p.w
	r := c.errand.work()
	if c.worked {
		return // a client library recognizes what it has written itself
	}

	c.worked, c.result = true, r
	if w.chance(w.store.doubt) {
		return
	}
	back := w.store.back[c.p.h.i]
	if w.store.slow > 0 {
		back += w.between(0, w.store.slow)
	}
	if back == 0 {
		(*storeAnswers)(c).run()
		return
	}
	w.schedule(back, nil, (*storeAnswers)(c))
}

func (c *storeAnswers) run() {
	c.p.w.transmit(theStore, c.p.h.i, true, c.p, (*storeAnswered)(c))
}

func (c *storeAnswered) run() {
	last := c.p.w.cancel(c.timeout, (*storeTimesOut)(c)) && !c.twice
	(*storeCall)(c).finish(c.result, nil)
	if x, ok := c.errand.(reusable); ok && last {
		x.reuse(&c.p.w.stock)
	}
}

func (c *storeTimesOut) run() { (*storeCall)(c).finish(nil, errTimeout) }

// reading is the errand that reads the row.
type reading struct {
	storeCall
	ends func(generation.Row, error)
}

func (p *proc) readRow(done func(generation.Row, error)) {
	if p.w.storeless {
		done(generation.Row{}, errStore)
		return
	}
	r := p.w.stock.readings.get()
	r.ends = done
	p.sendToStore(&r.storeCall, r)
}

func (r *reading) work() any { return r.p.w.store.row }

func (r *reading) done(result any, err error) {
	var row generation.Row
	if read, ok := result.(*generation.Row); ok {
		row = *read
	}
	r.ends(row, err)
}

type swapResult struct {
	row     *generation.Row
	swapped bool
}

func (p *proc) swapRow(old uint64, next generation.Row, done func(generation.Row, bool, error)) {
	st, c := &p.w.store, next.Claim()
	p.call(func() any {
		if st.claim.Version != old {
			return swapResult{st.row, false}
		}
		before := st.claim
		st.claim = c
		st.claim.Version = old + 1
		row, err := generation.Parse(st.claim)
		st.row = &row
		if err != nil {
			p.w.oracle.violate("row", "the stored row cannot be read: %v", err)
		}
		p.w.oracle.onRowSwapped(p, before, st.claim)
		return swapResult{st.row, true}
	}, func(a any, err error) {
		if v, ok := a.(swapResult); ok {
			done(*v.row, v.swapped, nil)
			return
		}
		done(generation.Row{}, false, err)
	})
}

// Outcomes of an append.
type outcome uint8

const (
	accepted outcome = iota
	fenced
	conflict
	duplicate
)

// claimShard claims a shard for an assignment, and makes older tokens stale.
func (st *store) claimShard(w *world, a *activation) (journal.Token, bool) {
	s := &st.streams[a.shard]
	if !s.fence.Admits(a.gen, a.epoch) && !w.bug.NoFence {
		return s.fence, false
	}
	w.activations++
	a.order = w.activations
	t := journal.Token{Generation: a.gen, Epoch: a.epoch, Activation: s.fence.Activation + 1}
	if t.Compare(s.fence) > 0 {
		s.fence = t
	}
	return t, true
}

// write appends one event: fence, record and place are compared in one step.
func (st *store) write(w *world, a *activation, token journal.Token, expected uint64, id commandID) (outcome, uint64) {
	s := &st.streams[a.shard]
	stale := token != s.fence
	switch {
	case w.bug.NoFence:
		stale = false
	case w.bug.NoActivation:
		stale = token.Generation != s.fence.Generation || token.Epoch != s.fence.Epoch
	case w.bug.NoClaim: // the first write of an owner raises the fence
		stale = token.Compare(s.fence) < 0
	}

	if stale {
		w.stats.Fenced++
		return fenced, 0
	}
	if id != (commandID{}) && !w.bug.NoRecords {
		if at := s.positionOf(id); at != 0 {
			return duplicate, at
		}
	}

	if expected != uint64(len(s.events)) && !w.bug.NoPlace {
		return conflict, 0
	}
	if token.Compare(s.fence) > 0 {
		s.fence = token
	}

	s.events = append(s.events, id)
	at := uint64(len(s.events))
	s.highest[id.client] = max(s.highest[id.client], id.n)
	w.stats.Writes++
	w.oracle.onWrite(a, token, expected, at)
	return accepted, at
}
