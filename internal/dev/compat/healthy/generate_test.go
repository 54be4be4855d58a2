package healthy_test

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

type kind string

const (
	command kind = "command" // writes to the store
	query   kind = "query"   // needs the store only to load its entity
	job     kind = "job"     // keeps an entity without a store busy
)

// A client makes calls of one kind. With workers, each worker waits for its previous call.
// Otherwise the calls start every gap, which is zero in a burst.
type client struct {
	kind           kind
	takes          time.Duration // of a job
	start, gap     time.Duration
	calls, workers int
	// entities is the number of entities, which all clients share. If it is zero, each call has a new one.
	entities int
	timeout  time.Duration // zero for the default of 10 s
	// disturbs marks a client whose calls may fail. It cancels each one after cancelAfter, unless that is zero.
	disturbs    bool
	cancelAfter time.Duration
}

type workload struct {
	// nodes defaults to 2.
	nodes, shards int
	store         storeSpec
	clients       []client
}

func (w workload) String() string {
	s := fmt.Sprintf("%d shards; %v", w.shards, w.store)
	for i, c := range w.clients {
		s += fmt.Sprintf("\nclient %d: at %v, %d × %s (%v) on %d entities, gap %v, %d workers, timeout %v",
			i, c.start, c.calls, c.kind, c.takes, c.entities, c.gap, c.workers, c.timeout)
	}
	return s
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func generate(r *rand.Rand, usesStore, usesJobs bool) workload {
	w := workload{shards: pick(r, 1, 1, 1, 4)}
	s := &w.store
	s.slots, s.jitter = pick(r, 1, 4, 32, 0, 0), pick(r, 0, 0, 0.3)
	s.latency = pick(r, 2*ms, 5*ms, 20*ms)
	if s.slots == 0 || s.slots == 32 {
		s.latency = pick(r, 5*ms, 50*ms, 200*ms, 700*ms)
	}
	s.from, s.lasts = pick(r, 0, 1000*ms, 2500*ms), pick(r, 1000*ms, 3000*ms, time.Hour)
	switch r.IntN(3) {
	case 0:
		s.changed = pick(r, 3*s.latency, 600*ms, 1200*ms)
	case 1:
		s.pauses, s.lasts = true, pick(r, 500*ms, 1500*ms, 3000*ms)
	}
	for range 1 + r.IntN(3) {
		c := client{kind: pick(r, command, command, query), entities: pick(r, 0, 0, 1, 20, 300), calls: pick(r, 50, 300, 900)}
		if usesJobs && (!usesStore || r.IntN(2) == 0) {
			c.kind, c.entities, c.takes = job, pick(r, 1, 1, 3), pick(r, 1*ms, 5*ms, 50*ms, 400*ms, 2000*ms, 4000*ms)
			c.calls = min(c.calls, 2+int(pick(r, 3*time.Second, 12*time.Second)/c.takes))
		}
		c.start = pick(r, 0, 0, 1000*ms, 3000*ms, 20*time.Second) + time.Duration(r.IntN(100))*ms
		switch r.IntN(3) {
		case 0:
			c.gap = max(pick(r, 2*ms, 5*ms, 20*ms), pick(r, c.takes*5/10, c.takes*9/10, c.takes*12/10))
		case 1:
			c.workers = min(pick(r, 2, 30, 150, 450), c.calls/2)
		}
		w.clients = append(w.clients, c)
	}
	return w
}

// play makes all calls of w, and waits for them.
func (w workload) play(call func(client, n int, id string)) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for i, c := range w.clients {
		one := func(n int) {
			if c.entities == 0 {
				call(i, n, fmt.Sprint("new-", i, "-", n))
			} else {
				call(i, n, fmt.Sprint(n%c.entities))
			}
		}
		wg.Go(func() {
			time.Sleep(c.start)
			var next atomic.Int64
			for range c.workers {
				wg.Go(func() {
					for n := int(next.Add(1)); n <= c.calls; n = int(next.Add(1)) {
						one(n)
					}
				})
			}
			for n := 0; c.workers == 0 && n < c.calls; n++ {
				wg.Go(func() { one(n) })
				time.Sleep(c.gap)
			}
		})
	}
}

// feasible returns a workload whose timeouts are long enough if entities and the store serve all calls in
// order of arrival.
func feasible(t *testing.T, seed uint64) workload {
	t.Helper()
	r := rand.New(rand.NewPCG(seed, 0))
	for {
		w := generate(r, seed%4 != 0, seed%4 <= 1)
		// A cluster may serve calls that start at the same instant in any order.
		slowest, queue := w.model(t, false)
		reversed, reversedQueue := w.model(t, true)
		ok := max(queue, reversedQueue) < 900 // a mailbox holds 1000 calls
		for i := range w.clients {
			c := &w.clients[i]
			slowest[i] = max(slowest[i], reversed[i])
			// Loads and writes have time limits of their own.
			ok = ok && slowest[i] < 30*time.Second && (c.kind == job || slowest[i] < 7500*ms)
			c.timeout = (time.Duration(float64(slowest[i])*pick(r, 1.25, 1.25, 1.5, 2, 4)) + 100*ms).Round(ms)
			if c.timeout < 10*time.Second && r.IntN(4) == 0 {
				c.timeout = 0
			}
		}
		if ok {
			return w
		}
	}
}

// model plays w without a cluster. It returns the duration of the slowest call of each client, and the
// largest number of calls that one entity has had at a time. If reverse is set, simultaneous calls
// arrive in descending order of their entities.
func (w workload) model(t *testing.T, reverse bool) (slowest []time.Duration, longestQueue int) {
	t.Helper()
	type entity struct {
		turn   chan struct{}
		queued int
		loaded bool
	}
	slowest = make([]time.Duration, len(w.clients))
	synctest.Test(t, func(*testing.T) {
		var mu sync.Mutex
		entities, store := map[string]*entity{}, &store{storeSpec: w.store}
		store.start()
		operation := func() { store.wait(); time.Sleep(2 * ms) } // the simulated cluster adds about this much
		w.play(func(client, n int, id string) {
			c, began := w.clients[client], time.Now()
			if reverse && c.entities > 0 {
				time.Sleep(time.Duration(c.entities - n%c.entities))
			}
			id = fmt.Sprint(c.kind == job, id)
			mu.Lock()
			if entities[id] == nil {
				entities[id] = &entity{turn: make(chan struct{}, 1)}
			}
			e := entities[id]
			e.queued++
			longestQueue = max(longestQueue, e.queued)
			mu.Unlock()
			e.turn <- struct{}{}
			if c.kind != job && !e.loaded {
				operation()
				e.loaded = true
			}
			time.Sleep(c.takes)
			if c.kind == command {
				operation()
			}
			<-e.turn
			mu.Lock()
			defer mu.Unlock()
			e.queued--
			slowest[client] = max(slowest[client], time.Since(began))
		})
	})
	return slowest, longestQueue
}
