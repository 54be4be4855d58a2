package admission

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// attempt runs work in f, and reports whether it has finished within timeout.
func attempt(f *Flow, timeout time.Duration, work func()) bool {
	deadline := time.Now().Add(timeout)
	caller := func() Caller { return Caller{Deadline: deadline} }
	if f.Check(caller) != nil {
		return false
	}
	ticket, err := f.Enter(time.Minute, caller)
	if err != nil {
		return false
	}
	work()
	f.Leave(ticket, true, caller)
	return time.Now().Before(deadline)
}

// Slightly above capacity, the store's queue can exceed the callers' timeout before any operation waits at the gate.
func TestGateSeesCallsLostInTheStore(t *testing.T) {
	const seconds = 200
	for _, tt := range []struct {
		gates, slots     int
		latency, timeout time.Duration
	}{
		{1, 1, 40 * time.Millisecond, time.Second},
		{2, 1, 40 * time.Millisecond, time.Second},
		{2, 1, 40 * time.Millisecond, 2 * time.Second},
		{3, 4, 100 * time.Millisecond, time.Second},
		{1, 16, 300 * time.Millisecond, 2 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &store{slots: make(chan struct{}, tt.slots), latency: tt.latency}
			for range tt.gates {
				s.flows = append(s.flows, new(Gate).NewFlow())
			}
			each := tt.latency / time.Duration(tt.slots)
			capacity := int(seconds * time.Second / each)
			for i := range capacity * 108 / 100 {
				s.clients.Go(func() {
					if attempt(s.flows[i%tt.gates], tt.timeout, s.work) {
						s.served.Add(1)
					}
				})
				time.Sleep(each * 100 / 108)
			}

			s.clients.Wait()
			if got := int(s.served.Load()); got < capacity*7/10 {
				t.Errorf("%+v: got %d operations in time, want at least 70%% of %d", tt, got, capacity)
			}
		})
	}
}

// A store whose latency rises with the load may still have capacity. Callers whose timeout is too short for it
// must not take that capacity from the others.
func TestImpatientCallersDoNotLimitOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var active, failed atomic.Int64
		var clients sync.WaitGroup
		work := func() {
			time.Sleep(300*time.Millisecond + time.Duration(active.Add(1))*4*time.Millisecond)
			active.Add(-1)
		}
		f := new(Gate).NewFlow()
		for _, perSecond := range []int{50, 150} {
			for i := range 60 * perSecond {
				clients.Go(func() {
					if i%20 == 0 {
						attempt(f, 400*time.Millisecond, work)
					} else if !attempt(f, 10*time.Second, work) {
						failed.Add(1)
					}
				})
				time.Sleep(time.Second / time.Duration(perSecond))
			}
		}

		clients.Wait()
		if failed.Load() > 0 {
			t.Errorf("got %d failures of callers with a long timeout, want none", failed.Load())
		}
	})
}

// An operation that sends three requests takes three times as long, although the store has not become slower.
func TestFloodOfUnequalOperations(t *testing.T) {
	const each, seconds = 10 * time.Millisecond, 20
	const capacity = int(seconds * time.Second / each) // in requests
	for seed := range uint64(8) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			s := &store{slots: make(chan struct{}, 1), latency: each}
			for _, g := range []*Gate{{}, {}} {
				s.flows = append(s.flows, g.NewFlow(), g.NewFlow())
			}

			const operations = 4 * capacity // ten times the capacity
			for i := range operations {
				flow, requests := s.flows[random.IntN(len(s.flows))], 3
				if random.IntN(4) == 0 {
					requests = 1
				}
				s.clients.Go(func() {
					served := attempt(flow, 3*time.Second, func() {
						for range requests {
							s.work()
						}
					})
					if served && i >= operations/2 {
						s.served.Add(int64(requests))
					}
				})
				time.Sleep(time.Duration(random.ExpFloat64() * float64(each/4)))
			}

			s.clients.Wait()
			if got := int(s.served.Load()); got < capacity/2*7/10 {
				t.Errorf("seed %d: got %d requests in time in the second half, want at least 70%% of %d", seed, got, capacity/2)
			}
		})
	}
}

// A few fast operations do not hide that a store with spare capacity has become slow.
func TestSlowdownWithFastOutliers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const perSecond = 300
		var longest atomic.Int64
		var clients sync.WaitGroup
		f := new(Gate).NewFlow()
		for i := range 15 * perSecond {
			latency := 2 * time.Second
			if i < 2*perSecond || i%600 == 5 {
				latency = 5 * time.Millisecond
			}
			clients.Go(func() {
				arrived := time.Now()
				served := attempt(f, 10*time.Second, func() {
					if i >= 5*perSecond {
						longest.Store(max(longest.Load(), int64(time.Since(arrived))))
					}
					time.Sleep(latency)
				})
				if !served {
					t.Errorf("operation %d has failed", i)
				}
			})
			time.Sleep(time.Second / perSecond)
		}

		clients.Wait()
		if got := time.Duration(longest.Load()); got > 0 {
			t.Errorf("got a wait of %v at the gate, want none", got)
		}
	})
}

func TestSlowOperationAfterLaterFastOne(t *testing.T) {
	for flood, want := range map[bool]evidence{true: hadRoom, false: slowedDown} {
		var k knee
		began := time.Unix(1000, 0)
		k.add(100, began.Add(time.Millisecond), 200*time.Millisecond, flood)
		if got := k.add(50, began, 600*time.Millisecond, flood); got != want {
			t.Errorf("flood=%t: got evidence %d, want %d", flood, got, want)
		}
	}
}

// A flow without a knee has no headroom and cannot find a new knee during a backlog, so its calls would be lost.
func TestKneeDuringBacklog(t *testing.T) {
	g := &Gate{}
	f, other := g.NewFlow(), g.NewFlow()
	complete := func(f *Flow, took time.Duration) evidence {
		return g.updateKnee(f, Ticket{active: 100, sample: sample{99, g.concurrency.completed}}, took)
	}
	complete(f, time.Second)
	complete(other, 300*time.Millisecond)
	g.saturated, g.backlogged = true, []*Flow{f}
	if got := complete(other, time.Second); got != slowedDown {
		t.Fatalf("got evidence %d, want a slowdown", got)
	}

	complete(f, time.Second)
	if f.knee.active != 100 {
		t.Errorf("after a slowdown of another flow: got a knee of %d, want 100", f.knee.active)
	}
	g.backOff(other)
	complete(f, time.Second)
	if f.knee.active != 0 {
		t.Errorf("after a timeout: got a knee of %d, want none", f.knee.active)
	}
}

// A small flow whose knee stems from one cheap operation always appears to wait in the store. If the gate held it
// back, its lost calls would start an overload for all flows.
func TestExpensiveFlowOnSlowIdleStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const perSecond, latency, timeout = 300, 800 * time.Millisecond, 4 * time.Second
		var failed atomic.Int64
		var clients sync.WaitGroup
		g := new(Gate)
		cheap, expensive := g.NewFlow(), g.NewFlow()
		attempt(expensive, timeout, func() { time.Sleep(latency) })
		for i := range 30 * perSecond {
			flow, took := cheap, latency
			if i%10 == 0 {
				flow, took = expensive, 4*latency
			}
			clients.Go(func() {
				if !attempt(flow, timeout, func() { time.Sleep(took) }) {
					failed.Add(1)
				}
			})
			time.Sleep(time.Second / perSecond)
		}

		clients.Wait()
		if failed.Load() > 0 {
			t.Errorf("got %d failures, want none", failed.Load())
		}
	})
}

// A flow with its own queue in the store uses the headroom of the others only until it has half of the operations.
func TestQueuedFlowIsLimitedToHalf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := new(Gate)
		reads, writes := g.NewFlow(), g.NewFlow()
		const others = 2 * initialLimit
		reads.addActive(others)
		writes.setQueued(true)
		g.floor, g.saturated = 4*others, true
		for g.hasRoom(writes, time.Now()) {
			g.issueTicket(writes, time.Now())
		}
		if writes.active != others {
			t.Errorf("got %d writes alongside %d reads, want as many as reads", writes.active, others)
		}

		reads.addActive(others)
		g.backOff(writes)
		if g.hasRoom(writes, time.Now()) {
			t.Error("got room for another write after a timeout, want none")
		}
	})
}

// When a flood starts, some flows show the store's queue earlier than others. They must not move their backlog into
// the store, where it would delay all tenants and hide the lost calls from the policy.
func TestQueuedFlowStaysNearKneeOfOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := new(Gate)
		reads, writes := g.NewFlow(), g.NewFlow()
		const others = 2 * initialLimit
		reads.addActive(others)
		ticket := g.issueTicket(reads, time.Now())
		time.Sleep(baseTarget)
		reads.Leave(ticket, true, func() Caller { return Caller{} })
		writes.setQueued(true)
		for g.hasRoom(writes, time.Now()) {
			g.issueTicket(writes, time.Now())
		}
		if writes.active < others/16 || writes.active > others/4 {
			t.Errorf("got %d writes alongside %d reads, want %d to %d", writes.active, others, others/16, others/4)
		}
	})
}

// The first slow operation reveals a slowdown, even if later ones overtake it.
func TestSlowdownWithOvertaking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failed atomic.Int64
		var clients sync.WaitGroup
		f := new(Gate).NewFlow()
		attempt(f, time.Second, func() { time.Sleep(5 * time.Millisecond) })

		for i := range 1000 {
			time.Sleep(20 * time.Millisecond)
			latency := 850*time.Millisecond - time.Duration(i%4)*100*time.Millisecond
			clients.Go(func() {
				if !attempt(f, 2*time.Second, func() { time.Sleep(latency) }) {
					failed.Add(1)
				}
			})
		}

		clients.Wait()
		if failed.Load() > 0 {
			t.Errorf("got %d failures, want none", failed.Load())
		}
	})
}
