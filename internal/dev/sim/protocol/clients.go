package protocol

import (
	"time"
)

const (
	nClients = 4
	// callFor is how long a client repeats a command before it gives up.
	callFor = 8 * time.Second
)

// call is what a client did and heard, attempts included.
type call struct {
	id         commandID
	shard      int
	read       bool
	once       bool // tried once: what it is told then is final
	began      time.Duration
	acked      uint64 // at the beginning, of the shard
	ended      bool
	ok         bool
	mayHaveRun bool
	seq        uint64

	w    *world
	via  *proc // nil for any
	done func()
}

// startClients starts callers that are outside of the network that breaks: they
// reach every process that runs.
func (w *world) startClients() {
	for i := range nClients {
		n := 0
		var loop func()
		again := func() { w.at(w.between(20*ms, 500*ms), loop) }
		loop = func() {
			if w.live {
				return
			}
			n++
			c := &call{id: commandID{i + 1, n}, shard: w.rng.IntN(w.shards), read: w.rng.IntN(3) == 0, once: n%4 == 0}
			w.call(c, nil, again)
		}
		w.at(w.between(0, time.Second), loop)
	}
}

// call repeats a command under its id until it is answered, or for callFor.
func (w *world) call(c *call, via *proc, done func()) {
	o := &w.oracle
	c.began, c.acked = w.now, o.perShard[c.shard].acked
	o.calls = append(o.calls, c)
	w.stats.Calls++
	c.w, c.via, c.done = w, via, done
	c.run()
}

// run makes an attempt.
func (c *call) run() {
	w, a := c.w, &attempt{c: c, p: c.via}
	if a.p == nil && len(w.procs) > 0 {
		a.p = w.procs[w.rng.IntN(len(w.procs))]
	}
	if a.p == nil || a.p.isDead {
		w.at(10*ms, func() { a.end(answer{failed: true}) })
		return
	}
	w.schedule(w.between(100*us, ms), nil, a)
	a.timeout = w.schedule(3*time.Second, nil, (*attemptTimesOut)(a))
}

// attempt is one attempt of a call. It is the task that happens when it arrives at a process.
type attempt struct {
	c       *call
	p       *proc
	answer  answer // on its way
	timeout ticket
	ended   bool
}

// What follows when an attempt has arrived: the process serves it, and the answer arrives. Or the
// client does not wait any more.
type (
	attemptServed   attempt
	attemptAnswered attempt
	attemptTimesOut attempt
)

func (a *attempt) run() {
	if a.p.isDead {
		a.end(answer{failed: true})
		return
	}
	a.p.do((*attemptServed)(a))
}

func (a *attemptServed) run() {
	a.p.serve(a.c.shard, command{id: a.c.id, read: a.c.read, caller: (*attempt)(a)}, false)
}

func (a *attempt) onReply(x answer) {
	a.answer = x
	a.c.w.schedule(a.c.w.between(100*us, ms), nil, (*attemptAnswered)(a))
}

func (a *attemptAnswered) run() { (*attempt)(a).end(a.answer) }
func (a *attemptTimesOut) run() { (*attempt)(a).end(answer{failed: true, mayHaveRun: true}) }

// end ends the attempt, and the call unless it is repeated.
func (a *attempt) end(x answer) {
	if a.ended {
		return
	}
	a.ended = true
	c, w := a.c, a.c.w
	w.cancel(a.timeout, (*attemptTimesOut)(a))
	c.mayHaveRun = c.mayHaveRun || x.mayHaveRun
	if !x.failed {
		c.ok, c.seq = true, x.seq
	} else if !c.once && w.now-c.began <= callFor {
		w.schedule(w.between(50*ms, 200*ms), nil, c)
		return
	}

	c.ended = true
	w.oracle.checkReply(c)
	c.done()
}

// checkReply checks a reply when it arrives.
func (o *oracle) checkReply(c *call) {
	if !c.ok {
		return
	}
	o.w.stats.Replies++
	s, st := &o.perShard[c.shard], &o.w.store.streams[c.shard]
	switch {
	case c.read:
		if c.seq < c.acked && !o.w.misled { // a second owner replies from its own memory
			o.violate("I3", "a read of shard %d shows %d events, after %d were acknowledged before it began", c.shard, c.seq, c.acked)
		}
		return
	case c.seq == 0 || c.seq > uint64(len(st.events)) || st.events[c.seq-1] != c.id:
		o.violate("I3", "command %v was acknowledged at place %d of shard %d, and is not there", c.id, c.seq, c.shard)
	}
	s.acked = max(s.acked, c.seq)
}

// verify compares the journal with what the clients heard.
func (o *oracle) verify() {
	w := o.w
	at := make(map[commandID]uint64, len(o.calls))
	abandoned := map[commandID]bool{} // without an answer: it may come at any time
	for _, c := range o.calls {
		if !c.ok {
			abandoned[c.id] = true
		}
	}

	var last [maxShards][nClients + 1]int
	for s := range w.shards {
		for i, id := range w.store.streams[s].events {
			if id == (commandID{}) {
				continue
			}
			if had, ok := at[id]; ok {
				o.violate("I9", "command %v is in the journal at %d and %d", id, had, i+1)
			}
			at[id] = uint64(i) + 1
			if id.client <= nClients && !abandoned[id] {
				if id.n < last[s][id.client] {
					o.violate("I5", "command %v of shard %d comes after %d of the same client", id, s, last[s][id.client])
				}
				last[s][id.client] = id.n
			}
		}
	}

	for _, c := range o.calls {
		if c.read || !c.ended {
			continue
		}
		seq, ok := at[c.id]
		switch {
		case c.ok && (!ok || seq != c.seq):
			o.violate("I3", "command %v was acknowledged at %d and is at %d", c.id, c.seq, seq)
		case !c.ok && !c.mayHaveRun && ok:
			o.violate("I4", "command %v is in the journal at %d, and the client was told that it has not run", c.id, seq)
		}
	}

	for _, c := range o.calls {
		if !c.ended && len(o.violations) == 0 && w.now-c.began > callFor+5*time.Second {
			o.violate("I4", "command %v has had no answer for %v", c.id, w.now-c.began)
		}
	}
}
