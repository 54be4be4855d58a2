package updates_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

type (
	meter struct{ Total int }
	read  struct{ Units int }
)

// meters is one build of a program. It counts the calls of Apply.
type meters struct {
	*persistence.Type[meter, read]

	// add stores one event for each number.
	add     sharding.Method[[]int, int]
	total   sharding.Method[struct{}, int]
	applied atomic.Int64
}

// newMeters returns a build that counts each reading of at least faultyFrom units twice, unless that is zero.
func newMeters(faultyFrom int) *meters {
	m := new(meters)
	m.Type = persistence.NewType("meter", func(s meter, e read) meter {
		m.applied.Add(1)
		if faultyFrom > 0 && e.Units >= faultyFrom {
			s.Total += e.Units
		}
		return meter{s.Total + e.Units}
	})
	m.SnapshotEvery = 5
	m.add = persistence.Handle(m.Type, "add", func(_ meter, units []int) (events []read, _ error) {
		for _, n := range units {
			events = append(events, read{n})
		}
		return events, nil
	}, func(s meter) int { return s.Total })
	m.total = persistence.Query(m.Type, "total", func(s meter, _ struct{}) (int, error) { return s.Total, nil })
	return m
}

// fill stores five readings, which is enough for a snapshot.
func (m *meters) fill(c *holdfasttest.Cluster, id string, units int) {
	c.Helper()
	ask(c, 0, m.add, id, []int{units, units, units, units, units})
}

func (m *meters) want(c *holdfasttest.Cluster, id string, total int) {
	c.Helper()
	if got := ask(c, 0, m.total, id, struct{}{}); got != total {
		c.Errorf("meter %s: got %d, want %d", id, got, total)
	}
}

func TestRollbackDiscardsSnapshots(t *testing.T) {
	good, faulty, hotfix := newMeters(0), newMeters(100), newMeters(0)
	for _, handoff := range []sharding.Handoff{sharding.HandoffBuffer, sharding.HandoffTransfer} {
		good.Handoff, faulty.Handoff, hotfix.Handoff = handoff, handoff, handoff
		run(t, good.Type, func(c *holdfasttest.Cluster) {
			deploy(c, faulty.Type)
			for i := range 20 {
				faulty.fill(c, fmt.Sprint(i), 1)
			}
			faulty.fill(c, "large", 100)
			faulty.fill(c, "dormant", 100)

			deploy(c, good.Type)
			for i := range 20 {
				good.want(c, fmt.Sprint(i), 5)
			}
			good.want(c, "large", 500)
			if got, err := good.Load(c.Context(), c.Journal(), "dormant"); err != nil || got.State.Total != 500 {
				c.Errorf("Load: got %v, %v; want 500", got.State, err)
			}

			// The next build must not return to the snapshots of the withdrawn one.
			deploy(c, hotfix.Type)
			for i := range 20 {
				hotfix.want(c, fmt.Sprint(i), 5)
			}
			hotfix.want(c, "dormant", 500)
		})
	}
}

// The old nodes never restart, and inherit the canary's entities.
func TestCanarySnapshotsAreDiscarded(t *testing.T) {
	good, faulty := newMeters(0), newMeters(1)
	run(t, good.Type, func(c *holdfasttest.Cluster) {
		c.Replace(2, faulty.Type)
		time.Sleep(time.Minute)
		for i := range 30 {
			good.fill(c, fmt.Sprint(i), 1)
		}
		if faulty.applied.Load() == 0 {
			c.Fatal("the canary has no entities")
		}

		c.Replace(2, good.Type)
		for i := range 30 {
			good.want(c, fmt.Sprint(i), 5)
		}
	})
}

func TestChangedApplyIsFoundAndReported(t *testing.T) {
	faulty, fixed, later := newMeters(1), newMeters(0), newMeters(0)
	run(t, faulty.Type, func(c *holdfasttest.Cluster) {
		for i := range 30 {
			faulty.fill(c, fmt.Sprint(i), 1)
		}

		deploy(c, fixed.Type)
		done := make(chan struct{})
		for i := range 20 {
			c.Go(func(context.Context) {
				defer func() { done <- struct{}{} }()
				fixed.want(c, fmt.Sprint(i), 5) //nolint:contextcheck // c has the context
			})
		}
		for range 20 {
			<-done
		}
		if !reports(c, problems.SnapshotsDiffer) {
			c.Error("the mismatch is not reported")
		}

		deploy(c, later.Type)
		later.want(c, "0", 5)
		if reports(c, problems.SnapshotsDiffer) {
			c.Error("the next build reports a mismatch for an entity that has been corrected")
		}
		later.want(c, "29", 5)
	})
}

// grow stores the given number of empty readings, which must be a multiple of 100.
func (m *meters) grow(c *holdfasttest.Cluster, id string, events int) {
	c.Helper()
	for range events / 100 {
		ask(c, 0, m.add, id, make([]int, 100))
	}
}

func runAlone(t *testing.T, first *meters, f func(c *holdfasttest.Cluster)) {
	t.Helper()
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{first.Type}}, f)
}

// A revert is a new executable. It corrects the only affected entity before its first reply.
func TestRevertCorrectsShortHistory(t *testing.T) {
	faulty, fixed := newMeters(100), newMeters(0)
	runAlone(t, faulty, func(c *holdfasttest.Cluster) {
		for i := range 40 {
			faulty.fill(c, fmt.Sprint(i), 1)
		}
		faulty.fill(c, "large", 100)

		c.Replace(0, fixed.Type)
		for i := range 40 {
			fixed.want(c, fmt.Sprint(i), 5)
		}
		fixed.want(c, "large", 500)
	})
}

// A long history is verified in the background, even if that outlasts its entity. A mismatch also corrects the other entities.
func TestRevertCorrectsLongHistories(t *testing.T) {
	faulty, fixed := newMeters(100), newMeters(0)
	fixed.PassivateAfter = time.Second
	runAlone(t, faulty, func(c *holdfasttest.Cluster) {
		for id, events := range map[string]int{"right": 20_000, "wrong": 20_000, "unused": 2000} {
			faulty.grow(c, id, events)
		}
		faulty.fill(c, "wrong", 100)
		faulty.fill(c, "unused", 100)

		c.Replace(0, fixed.Type)
		fixed.want(c, "right", 0)
		if reports(c, problems.SnapshotsDiffer) {
			c.Error("a mismatch is reported")
		}
		fixed.want(c, "right", 0)
		time.Sleep(time.Minute)
		if got := fixed.applied.Load(); got != 20_000 {
			c.Errorf("got %d applied events, want one replay of 20,000", got)
		}

		fixed.want(c, "wrong", 1000) // the load does not wait
		time.Sleep(time.Minute)
		if !reports(c, problems.SnapshotsDiffer) {
			c.Error("the mismatch is not reported")
		}
		fixed.want(c, "wrong", 500)
		fixed.want(c, "unused", 500)
	})
}

// An ordinary deployment verifies each entity once, within the node's budget. A restart or another setting repeats nothing.
func TestUpdateVerifiesEachEntityOnce(t *testing.T) {
	slowtest.Skip(t)
	const entities, history = 200, 500
	first, next, version := newMeters(0), newMeters(0), "1"
	cfg := holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{first.Type}}
	cfg.Configure = func(_ int, c *holdfast.Config) { c.AppVersion = version }

	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		for i := range entities {
			first.grow(c, fmt.Sprint(i), history)
		}
		readAll := func() {
			for i := range entities {
				next.want(c, fmt.Sprint(i), 0)
			}
		}

		c.Replace(0, next.Type)
		began := time.Now()
		readAll()
		if got, limit := next.applied.Load(), 5250+int64(1000*time.Since(began).Seconds()); got > limit { // a page may be early
			c.Errorf("the first calls have replayed %d events, want at most %d", got, limit)
		}

		time.Sleep(90 * time.Second)
		readAll() // keeps the entities in memory, where they wait for their verification
		time.Sleep(time.Minute)
		for _, version = range []string{"1", "2", "1"} {
			c.Replace(0, next.Type)
			readAll()
		}
		if got := next.applied.Load(); reports(c, problems.SnapshotsDiffer) || got != entities*history {
			c.Errorf("got %d replayed events, want %d and no mismatch", got, entities*history)
		}
	})
}

// The events of an unverified state are all that could correct it.
func TestKeepEventsWaitsForVerification(t *testing.T) {
	faulty, fixed := newMeters(100), newMeters(0)
	fixed.KeepEvents = time.Minute
	runAlone(t, faulty, func(c *holdfasttest.Cluster) {
		faulty.fill(c, "a", 100)
		faulty.grow(c, "a", 5000)
		time.Sleep(2 * time.Minute)

		c.Replace(0, fixed.Type)
		fixed.fill(c, "a", 0)
		time.Sleep(time.Minute)
		fixed.want(c, "a", 500)
	})
}

// Renew and Expire would make a wrong state permanent, so they replay an unverified one first.
func TestDeletionReplaysUnverifiedState(t *testing.T) {
	for _, expires := range []bool{false, true} {
		faulty, fixed := newMeters(100), newMeters(0)
		renew := addRenew(fixed.Type)
		if expires {
			isLarge := func(s meter) bool { return s.Total >= 1000 }
			persistence.Expire(fixed.Type, persistence.Expiry[meter, read]{After: time.Minute, If: isLarge, Last: []read{{0}}})
		}

		runAlone(t, faulty, func(c *holdfasttest.Cluster) {
			faulty.fill(c, "a", 100)
			faulty.grow(c, "a", 2000)

			c.Replace(0, fixed.Type)
			if !expires {
				ask(c, 0, renew, "a", struct{}{})
			}
			time.Sleep(3 * time.Minute)
			if !reports(c, problems.SnapshotsDiffer) {
				c.Errorf("expires: %t; the mismatch is not reported", expires)
			}
			fixed.want(c, "a", 500)
		})
	}
}

func addRenew(typ *persistence.Type[meter, read]) sharding.Method[struct{}, int] {
	carryOver := func(s meter, _ struct{}) ([]read, error) { return []read{{s.Total}}, nil }
	return persistence.Renew(typ, "renew", carryOver, func(s meter) int { return s.Total })
}

// After an ordinary deployment, Renew neither waits for the verifier nor needs the events that the program can no longer apply.
func TestRenewAfterHealthyUpdate(t *testing.T) {
	forgetful := persistence.NewType("meter", func(s meter, e read) meter {
		if e.Units == 7 {
			panic("such readings are no longer supported")
		}
		return meter{s.Total + e.Units}
	})

	for _, next := range []*persistence.Type[meter, read]{newMeters(0).Type, forgetful} {
		first, renew := newMeters(0), addRenew(next)
		runAlone(t, first, func(c *holdfasttest.Cluster) {
			first.fill(c, "a", 7)
			first.grow(c, "a", 20_000)

			c.Replace(0, next)
			if got := ask(c, 0, renew, "a", struct{}{}); got != 35 || reports(c, problems.SnapshotsDiffer) {
				c.Errorf("got %d, want 35 and no mismatch", got)
			}
		})
	}
}

// Type.Load and api.Follow read the snapshot, so an entity replaces a wrong one without waiting for its next write.
func TestWrongSnapshotIsReplaced(t *testing.T) {
	faulty, fixed := newMeters(100), newMeters(0)
	runAlone(t, faulty, func(c *holdfasttest.Cluster) {
		faulty.fill(c, "a", 100)
		c.Replace(0, fixed.Type)
		fixed.want(c, "a", 500)
		if got, err := fixed.Load(c.Context(), c.Journal(), "a"); err != nil || got.State.Total != 500 {
			c.Errorf("Load: got %v, %v; want 500", got.State, err)
		}
	})
}

func TestDeletedEventsKeepTheirSnapshot(t *testing.T) {
	first, next := newMeters(0), newMeters(0)
	first.KeepEvents, next.KeepEvents = time.Minute, time.Minute
	run(t, first.Type, func(c *holdfasttest.Cluster) {
		deploy(c, next.Type)
		next.fill(c, "a", 1)
		time.Sleep(2 * time.Minute)
		next.fill(c, "a", 1)

		deploy(c, first.Type)
		first.applied.Store(0)
		first.want(c, "a", 10)
		if n := first.applied.Load(); n > 0 {
			c.Errorf("%d events were replayed, so none were deleted", n)
		}
	})
}

func newProtobufMeters[S proto.Message](apply func(S, read) S, large func(S) int32) (sharding.Entity, sharding.Method[int, int32]) {
	typ := persistence.NewType("meter", apply)
	typ.SnapshotEvery = 1
	return typ, persistence.Handle(typ, "add", func(_ S, n int) ([]read, error) { return []read{{n}}, nil }, large)
}

// Duration stands for an Int64Value with a second field, which counts the large readings.
func TestNewProtobufFieldIsComputed(t *testing.T) {
	first, addFirst := newProtobufMeters(func(s *wrapperspb.Int64Value, e read) *wrapperspb.Int64Value {
		return wrapperspb.Int64(s.GetValue() + int64(e.Units))
	}, func(*wrapperspb.Int64Value) int32 { return 0 })
	next, addNext := newProtobufMeters(func(s *durationpb.Duration, e read) *durationpb.Duration {
		return &durationpb.Duration{Seconds: s.GetSeconds() + int64(e.Units), Nanos: s.GetNanos() + int32(e.Units/100)}
	}, (*durationpb.Duration).GetNanos)

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{first}}, func(c *holdfasttest.Cluster) {
		ask(c, 0, addFirst, "small", 1)
		ask(c, 0, addFirst, "large", 100)
		c.Replace(0, next)
		ask(c, 0, addNext, "small", 1)
		if got := ask(c, 0, addNext, "large", 100); got != 2 {
			c.Errorf("got %d large readings, want 2", got)
		}
	})
}

type reset struct{}

func newResettableMeters(knowsReset bool) (sharding.Entity, sharding.Method[bool, int]) {
	typ := persistence.NewType("meter", func(n int, _ any) int { return n + 1 })
	persistence.Event[read](typ, "read")
	if knowsReset {
		persistence.Event[reset](typ, "reset")
	}
	return typ, persistence.Handle(typ, "add", func(_ int, resets bool) ([]any, error) {
		if resets {
			return []any{reset{}}, nil
		}
		return []any{read{1}}, nil
	}, func(n int) int { return n })
}

func TestUnreadableEventsAfterRollback(t *testing.T) {
	first, addFirst := newResettableMeters(false)
	next, addNext := newResettableMeters(true)

	for _, stored := range []bool{true, false} {
		run(t, first, func(c *holdfasttest.Cluster) {
			deploy(c, next)
			ask(c, 0, addNext, "a", stored)
			deploy(c, first)
			if got := reports(c, problems.EventsUnreadable); got != stored {
				c.Errorf("got the report %v, want %v", got, stored)
			}

			began := time.Now()
			_, err := addFirst.Ask(c.Context(), c.Node(0), "a", false)
			if unreadable := err != nil && sharding.CodeOf(err) == sharding.Unreadable; unreadable != stored || time.Since(began) > time.Second {
				c.Errorf("got %v after %v", err, time.Since(began))
			}

			deploy(c, next)
			if reports(c, problems.EventsUnreadable) {
				c.Error("the release that knows the event reports it")
			}
		})
	}
}
