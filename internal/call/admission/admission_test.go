package admission

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestPolicy(t *testing.T) {
	var p Policy
	now := time.Unix(1000, 0)
	admit := func(wait time.Duration) bool {
		return p.Admit(now, now.Add(10*time.Second), Queue{Len: 10, Wait: wait})
	}
	serve := func(wait time.Duration) bool {
		return p.Serve(now, now.Add(10*time.Second), Queue{Len: 10, Wait: wait})
	}
	if !admit(7*time.Second) || admit(8*time.Second) {
		t.Error("a call must be admitted if and only if it waits for less than three quarters of its time")
	}
	if !admit(7*time.Second) || !serve(7*time.Second) {
		t.Error("one rejection has shortened the queue")
	}
	for range 10 {
		now = now.Add(100 * time.Millisecond)
		admit(8 * time.Second)
	}
	if admit(Target+1) || !admit(Target) || serve(2*Target+1) || !serve(2*Target) {
		t.Error("after a second of rejections, the queue must be kept at the target")
	}
	if now = now.Add(interval + 1); !admit(7 * time.Second) {
		t.Error("the overload has not ended after a second without a rejection")
	}
	if p.Admit(now, time.Time{}, Queue{Len: maxQueued, Wait: time.Second}) {
		t.Error("a call without a deadline has joined a queue of maximum length")
	}
	var burst Policy
	for i := range 30 {
		at := now.Add(time.Duration(i) * 100 * time.Millisecond)
		if !burst.Admit(at, at.Add(time.Hour), Queue{Len: maxQueued, Wait: 20 * time.Second, Shared: true}) {
			t.Fatal("a caller that can wait for an hour was rejected")
		}
	}
	if p.Serve(now, now.Add(time.Second), Queue{Len: 1, Wait: time.Second, Turn: time.Second}) {
		t.Error("a call that cannot finish in time was served while another one waits")
	}
}

func TestPaceIgnoresOutlier(t *testing.T) {
	var p Pace
	for i, d := range []time.Duration{time.Hour, 10, 20, 30} {
		p.Add(d)
		if want := []time.Duration{0, 0, 15, 20}[i]; p.Estimate() != want {
			t.Errorf("sample %d: got %v, want %v", i, p.Estimate(), want)
		}
	}
}

// store completes a fixed number of operations at a time.
type store struct {
	flows            []*Flow // used in turn
	slots            chan struct{}
	latency          time.Duration
	served, rejected atomic.Int64
	clients          sync.WaitGroup
}

func (s *store) work() {
	s.slots <- struct{}{}
	time.Sleep(s.latency) //nolint:forbidigo // virtual time
	<-s.slots
}

// offer sends operations with a deadline of 10 s. One counts as served if it takes at most patience.
func (s *store) offer(perSecond int, d, patience time.Duration) (served, rejected int64) {
	for i := range perSecond * int(d/time.Second) {
		gate := s.flows[i%len(s.flows)]
		s.clients.Go(func() {
			began := time.Now()
			caller := func() Caller { return Caller{Deadline: began.Add(10 * time.Second)} }
			if gate.Check(caller) != nil {
				s.rejected.Add(1)
				return
			}
			ticket, err := gate.Enter(time.Minute, caller)
			if err != nil {
				s.rejected.Add(1)
				return
			}
			s.work()
			gate.Leave(ticket, true)
			if time.Since(began) <= patience {
				s.served.Add(1)
			}
		})
		time.Sleep(time.Second / time.Duration(perSecond)) //nolint:forbidigo // virtual time
	}
	return s.served.Swap(0), s.rejected.Swap(0)
}

// The gate finds the capacity of very different stores, keeps them fully used at ten
// times that load, and rejects nothing soon after the load has dropped.
func TestGateUnderOverload(t *testing.T) {
	for _, tt := range []struct {
		gates, slots      int
		latency, patience time.Duration
	}{
		{1, 1, 10 * time.Millisecond, 2 * time.Second},
		{1, 4, 200 * time.Millisecond, 2 * time.Second},
		{1, 100, 220 * time.Millisecond, 2 * time.Second},
		{1, 30, 300 * time.Millisecond, 2 * time.Second},
		{1, 16, time.Second, 4 * time.Second},
		{6, 1, 20 * time.Millisecond, 2 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &store{slots: make(chan struct{}, tt.slots), latency: tt.latency}
			for range tt.gates {
				s.flows = append(s.flows, new(Gate).NewFlow())
			}
			defer s.clients.Wait()
			capacity := tt.slots * int(time.Second) / int(tt.latency)
			s.offer(10*capacity, 20*time.Second, tt.patience)
			if served, _ := s.offer(10*capacity, 10*time.Second, tt.patience); served < int64(9*capacity) {
				t.Errorf("%+v: got %d served in 10 s, want about %d", tt, served, 10*capacity)
			}
			s.offer(capacity/2, 2*time.Second, tt.patience)
			if _, rejected := s.offer(capacity/2, 5*time.Second, tt.patience); rejected > 0 {
				t.Errorf("%+v: got %d rejections after the overload, want none", tt, rejected)
			}
		})
	}
}

func TestGateDuringOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := new(Gate).NewFlow()
		caller := func() Caller { return Caller{} }
		var first Ticket
		for range initialLimit {
			first, _ = g.Enter(time.Second, caller)
		}
		if _, err := g.Enter(time.Second, caller); !errors.Is(err, ErrStalled) {
			t.Errorf("got %v, want ErrStalled", err)
		}
		order := make(chan bool, 2)
		for _, started := range []bool{false, true} {
			go func() {
				if ticket, err := g.Enter(time.Hour, func() Caller { return Caller{Started: started} }); err == nil {
					order <- started
					g.Leave(ticket, false)
				}
			}()
			synctest.Wait()
		}
		g.Leave(first, false)
		if !<-order || <-order {
			t.Error("new work has passed work that had already started")
		}
	})
}

// Invested work passes a queue that is too long for new work, but its own queue is limited, too.
func TestGatePrefersInvestedWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := (&Gate{limit: minLimit, active: minLimit, lastSuccess: time.Now()}).NewFlow()
		g.active = minLimit
		for range 100 {
			g.gate.latency.Add(latencyTarget)
			g.gate.interval.Add(latencyTarget / minLimit)
		}
		var waiters sync.WaitGroup
		defer waiters.Wait()
		var admitted atomic.Int64
		deadline := time.Now().Add(2 * time.Second)
		fresh := func() Caller { return Caller{Deadline: deadline} }
		invested := func() Caller { return Caller{Deadline: deadline, Invested: true} }
		enqueue := func(n int, caller func() Caller) {
			for range n {
				waiters.Go(func() {
					if _, err := g.Enter(time.Minute, caller); err == nil && caller().Invested {
						admitted.Add(1)
					}
				})
			}
			synctest.Wait()
		}

		enqueue(40, fresh)
		if f, i := g.Check(fresh), g.Check(invested); !errors.Is(f, ErrOverloaded) || i != nil {
			t.Errorf("behind new work, got %v for new and %v for invested work; want overload and nil", f, i)
		}
		enqueue(1, invested)
		g.Leave(Ticket{}, false)
		synctest.Wait()
		if admitted.Load() != 1 {
			t.Error("invested work was not admitted first")
		}
		enqueue(40, invested)
		if err := g.Check(invested); !errors.Is(err, ErrOverloaded) {
			t.Errorf("behind invested work, got %v; want overload", err)
		}
	})
}

// Started work of one flow has priority, but it leaves room for the new work of another.
func TestGateSharedByFlows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &Gate{}
		s := &store{flows: []*Flow{g.NewFlow()}, slots: make(chan struct{}, 1), latency: 10 * time.Millisecond}
		defer s.clients.Wait()
		tells := g.NewFlow()
		for range 3000 {
			s.clients.Go(func() {
				if ticket, err := tells.Enter(time.Hour, func() Caller { return Caller{Started: true} }); err == nil {
					s.work()
					tells.Leave(ticket, true)
				}
			})
		}
		s.offer(25, 5*time.Second, time.Second)
		if served, rejected := s.offer(25, 10*time.Second, time.Second); served < 240 || rejected > 0 {
			t.Errorf("got %d of 250 served and %d rejected, want all served", served, rejected)
		}
	})
}

func TestGateWithBlockedFlow(t *testing.T) {
	g := &Gate{}
	blocked, other := g.NewFlow(), g.NewFlow()
	for range initialLimit {
		if _, err := blocked.Enter(0, func() Caller { return Caller{} }); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := other.Enter(0, func() Caller { return Caller{} }); err != nil {
		t.Errorf("got %v for a flow without operations, want it admitted", err)
	}
}

func TestGateOrdersFlows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &Gate{limit: 3}
		callers := []Caller{{Upstream: true}, {}, {Started: true}}
		order := make(chan Caller, len(callers))
		holder := g.NewFlow()
		held, _ := holder.Enter(0, nil)
		flows := []*Flow{g.NewFlow(), g.NewFlow(), g.NewFlow()}
		for _, f := range flows {
			_, _ = f.Enter(0, nil) // uses up the flow's own place
		}
		g.limit = 4
		for i, c := range callers {
			go func() {
				if ticket, err := flows[i].Enter(time.Hour, func() Caller { return c }); err == nil {
					order <- c
					flows[i].Leave(ticket, false)
				}
			}()
			synctest.Wait()
		}
		flows[1].policy.first, flows[1].policy.last = time.Now().Add(-interval), time.Now()
		holder.Leave(held, false)
		for _, want := range slices.Backward(callers) {
			if got := <-order; got != want {
				t.Errorf("got %+v next, want %+v", got, want)
			}
		}
	})
}

// A store that is slow but far from its capacity causes no rejections.
func TestGateWithSlowIdleStore(t *testing.T) {
	for _, latency := range []time.Duration{150 * time.Millisecond, 250 * time.Millisecond, 400 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			g := &Gate{}
			s := &store{flows: []*Flow{g.NewFlow(), g.NewFlow()}, slots: make(chan struct{}, 10_000), latency: latency}
			defer s.clients.Wait()
			if served, rejected := s.offer(500, 5*time.Second, 2*time.Second); served < 2000 || rejected > 0 {
				t.Errorf("latency %v: got %d of 2500 served and %d rejected, want no rejections", latency, served, rejected)
			}
		})
	}
}

// The latency of isolated operations must not be used to predict the wait in a burst.
func TestGateAdmitsBurstAfterLightLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &store{flows: []*Flow{new(Gate).NewFlow()}, slots: make(chan struct{}, 10_000), latency: 400 * time.Millisecond}
		defer s.clients.Wait()
		s.offer(2, 10*time.Second, time.Minute)
		if _, rejected := s.offer(1000, time.Second, time.Minute); rejected > 0 {
			t.Errorf("got %d rejections, want none", rejected)
		}
	})
}
