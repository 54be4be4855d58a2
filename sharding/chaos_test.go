package sharding_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/sharding"
)

// TestOrderAndErrorsUnderRandomFaults drives moves,
// expiries, lost sessions, late tables and cut paths at random, while senders
// call. Replay one seed with -run 'RandomFaults/seed_7$'.
func TestOrderAndErrorsUnderRandomFaults(t *testing.T) {
	slowtest.Skip(t)
	for seed := range uint64(slowtest.Size(2, 6)) {
		subtest(t, fmt.Sprintf("seed %d", seed), func(t *testing.T) { chaos(t, seed) })
	}
}

func chaos(t *testing.T, seed uint64) {
	const (
		nodes    = 4
		shards   = 3
		entities = 5
		senders  = 3 // per node
		length   = 10 * time.Second
	)
	typ, put := logType()
	typ.Shards, typ.work = shards, 7*time.Millisecond
	w := ownerless(t, nodes, func(c *sharding.Config) { c.BufferCalls = 300 }, typ)
	w.Net.BreakAfter(700 * time.Millisecond)
	rnd := rand.New(rand.NewPCG(seed, 7))
	for _, a := range w.Nodes {
		for _, b := range w.Nodes {
			if a != b {
				w.Net.Delay(a.Self(), b.Self(), time.Duration(rnd.IntN(3000))*time.Microsecond)
			}
		}
	}

	w.spread("log")
	ctx, cancel := context.WithCancel(t.Context())
	var wg, faults sync.WaitGroup
	faults.Go(func() { w.trouble(ctx, rnd, shards) })

	type outcome struct {
		err  error
		tell bool
	}
	var mu sync.Mutex
	outcomes := map[string][]outcome{} // by entity and sender
	began := time.Now()
	for i, n := range w.Nodes {
		for k := range senders {
			rnd := rand.New(rand.NewPCG(seed, uint64(100+10*i+k)))
			wg.Go(func() {
				for time.Since(began) < length {
					elapse(time.Duration(rnd.IntN(20)) * time.Millisecond)
					id := fmt.Sprint(rnd.IntN(entities))
					key := fmt.Sprintf("%s/%d-%d", id, i, k)
					mu.Lock()
					number := len(outcomes[key])
					mu.Unlock()

					m := note{Sender: fmt.Sprintf("%d-%d", i, k), N: number}
					o := outcome{tell: rnd.IntN(3) > 0}
					callCtx, done := context.WithTimeout(ctx, time.Duration(50+rnd.IntN(2000))*time.Millisecond)
					if o.tell {
						o.err = put.Tell(context.WithoutCancel(callCtx), n, id, m)
					} else {
						_, o.err = put.Ask(callCtx, n, id, m)
					}

					done()
					mu.Lock()
					outcomes[key] = append(outcomes[key], o)
					mu.Unlock()
				}
			})
		}
	}

	wg.Wait()
	cancel()
	faults.Wait()
	w.calm(shards)
	elapse(15 * time.Second) // tells end

	asks, failed, open, lost := 0, 0, 0, int64(0)
	for key, calls := range outcomes {
		runs := map[int]int{}
		last := -1
		for _, n := range typ.get(key) {
			runs[n]++
			if n <= last {
				t.Errorf("%s: got %d after %d, want the order in which they were made", key, n, last)
			}
			last = n
		}

		for n, o := range calls {
			switch {
			case runs[n] > 1:
				t.Errorf("%s: call %d ran %d times, want at most once", key, n, runs[n])
			case o.tell && o.err == nil:
			case o.err == nil && runs[n] == 0:
				t.Errorf("%s: call %d was answered but has not run", key, n)
			case o.err != nil && !sharding.MayHaveRun(o.err) && runs[n] > 0:
				t.Errorf("%s: call %d has run, but its error says it has not: %v", key, n, o.err)
			}

			if !o.tell {
				asks++
				if o.err != nil {
					failed++
				}
				if o.err != nil && sharding.MayHaveRun(o.err) {
					open++
				}
			}
		}
	}

	typ.check(t)
	for _, n := range w.Nodes {
		lost += n.Lost.Load()
		if s := n.Stats()["log"]; s.Buffered != 0 {
			t.Errorf("%s: got %+v, want nothing left in buffers", n.ID, s)
		}
		if _, err := put.Ask(within(t, 10*time.Second), n, "0", note{Sender: "after"}); err != nil {
			t.Errorf("%s: got %v after all was well again", n.ID, err)
		}
	}

	t.Logf("%d asks, %d failed, of them %d open; %d tells lost", asks, failed, open, lost)
	if asks == 0 || failed == asks {
		t.Errorf("got %d of %d asks failed, want the test to have tested something", failed, asks)
	}
}

// trouble does something bad every few hundred milliseconds.
func (w *world) trouble(ctx context.Context, rnd *rand.Rand, shards int) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for ctx.Err() == nil {
		// Odd nanoseconds, so that nothing else happens at the same instant: that
		// a right ends between its check and the call is beyond any check.
		elapse(time.Duration(50+rnd.IntN(300))*time.Millisecond + 137)
		key := placement.Key{Type: "log", Shard: rnd.IntN(shards)}
		a, b := w.Nodes[rnd.IntN(len(w.Nodes))], w.Nodes[rnd.IntN(len(w.Nodes))]
		d := time.Duration(rnd.IntN(1000)) * time.Millisecond
		switch rnd.IntN(6) {
		case 0, 1:
			w.Move(key, b)
		case 2: // a's session runs out and its shards go elsewhere
			a.SetSession(false)
			w.Expire(a)
			wg.Go(func() {
				elapse(d)
				w.Renew(a)
			})
		case 3: // a short loss that nobody else sees
			a.SetSession(false)
			wg.Go(func() {
				elapse(d / 10)
				w.Renew(a)
			})
		case 4:
			w.Hold(a)
			wg.Go(func() {
				elapse(d)
				w.LetSee(a)
			})
		case 5:
			if a != b {
				w.Net.Cut(a.Self(), b.Self())
				wg.Go(func() {
					elapse(d)
					w.Net.Heal()
				})
			}
		}
		w.assignAll(shards, rnd)
	}
}

// assignAll gives shards without owner to nodes with a session and a current
// table.
func (w *world) assignAll(shards int, rnd *rand.Rand) {
	for i := range shards {
		key := placement.Key{Type: "log", Shard: i}
		to := w.Nodes[rnd.IntN(len(w.Nodes))]
		if w.Row(key).State == placement.Unassigned && to.SessionValid() {
			w.Assign(key, to)
		}
	}
}

func (w *world) calm(shards int) {
	w.Net.Heal()
	for _, n := range w.Nodes {
		w.LetSee(n)
		w.Renew(n)
	}
	elapse(15 * time.Second) // moves end
	w.assignAll(shards, rand.New(rand.NewPCG(1, 1)))
	for i := range shards {
		for w.Row(placement.Key{Type: "log", Shard: i}).State != placement.Running {
			w.assignAll(shards, rand.New(rand.NewPCG(1, 1)))
			elapse(time.Second)
		}
	}
}
