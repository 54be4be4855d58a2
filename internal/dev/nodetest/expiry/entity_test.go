package expiry_test

import (
	"context"
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// An entity expires within an hour after it is due. Events postpone that, but queries do not.
func TestExpiryTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, store, ids := newShop(idle, notOrdered), memory.New(), neighbors("acme/cart", 3)
		abandoned, active, ordered := ids[0], ids[1], ids[2]
		var effects atomic.Int64
		persistence.Effect(s.Type, func(_ context.Context, r persistence.Result[cart], _ []change) {
			if r.State.Expired {
				effects.Add(1)
			}
		})
		n := start(t, store, s)
		for range 250 { // includes snapshots
			s.add(t, n, abandoned, active)
		}

		ask(t, s.change, n, ordered, change{Order: true})
		pass(idle - time.Minute)
		ask(t, s.read, n, abandoned, struct{}{})
		s.add(t, n, active)
		s.want(t, store, false, ids...)
		pass(time.Hour)
		s.want(t, store, true, abandoned)
		s.want(t, store, false, active, ordered)
		pass(idle)
		s.want(t, store, true, active)
		s.want(t, store, false, ordered)
		if p := n.progress(); p.Deleted != 2 || p.Total != 2 || p.Obstacle != "" || p.Lag > time.Hour || effects.Load() != 2 {
			t.Errorf("got %+v and %d effects, want 2 expired entities and no delay", p, effects.Load())
		}
		if report, err := archive.Verify(t.Context(), store); err != nil || len(report.Problems) > 0 {
			t.Errorf("Verify: got %+v, %v", report.Problems, err)
		}
	})
}

func TestTypeWithoutExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, store := plainShop(), newHooked()
		store.onTail = func(journal.Offset) { t.Error("a slice was read") }
		seed(t, store, time.Now().Add(-400*day), "old")
		start(t, store, s)
		pass(time.Hour)
		s.want(t, store, false, "old")
	})
}

func TestCommandOvertakesExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s *shop
		var n atomic.Pointer[node]
		var raced atomic.Bool
		s, store := newShop(idle, func(cart) bool { // the first call is the sweep's last check
			if !raced.Swap(true) {
				s.add(t, n.Load(), "a")
			}
			return true
		}), memory.New()
		n.Store(start(t, store, s))
		s.add(t, n.Load(), "a")
		pass(idle + time.Hour)
		if got := ask(t, s.read, n.Load(), "a", struct{}{}); !raced.Load() || got.Items != 2 {
			t.Errorf("got %+v, want 2 items", got)
		}
	})
}

// A repeated or late call deletes nothing newer, and the owner does not trust the sweep's clock.
func TestLateExpiryCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, store := newShop(idle, notOrdered), memory.New()
		n, def := start(t, store, s), s.CallDefinition().Methods["holdfast.expire"]
		send := func(seq int, at time.Time) (any, error) {
			q, err := def.DecodeRequest(fmt.Appendf(nil, `{"seq":%d,"time":%q}`, seq, at.Format(time.RFC3339)))
			check(t, err)
			return n.RouteAsk(t.Context(), "cart", "a", def, q)
		}
		written := time.Now()
		s.add(t, n, "a")
		if _, err := send(1, written); err == nil {
			t.Error("an early call has succeeded")
		}

		pass(idle + time.Hour)
		s.want(t, store, true, "a")
		ask(t, s.change, n, "a", change{Add: 5, Order: true})
		for seq := range 4 {
			if expired, err := send(seq, written); expired != false || err != nil {
				t.Errorf("event %d: got %v, %v, want false", seq, expired, err)
			}
		}

		if got := ask(t, s.read, n, "a", struct{}{}); got.Items != 5 {
			t.Errorf("got %+v, want 5 items", got)
		}
	})
}

func TestRetryAfterExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, store := newShop(time.Hour, nil), memory.New()
		n, ctx := start(t, store, s), sharding.CommandID(t.Context(), "add-1")
		first := shardtest.MustAsk(ctx, t, s.change, n, "a", change{Add: 3})
		pass(2 * time.Hour)
		if got := shardtest.MustAsk(ctx, t, s.change, n, "a", change{Add: 3}); got != first {
			t.Errorf("got %+v, want the recorded reply %+v", got, first)
		}
		s.want(t, store, true, "a")
	})
}

func TestStuckProjection(t *testing.T) {
	for _, kind := range []string{"view", "reaction"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, store, ids := newShop(2*time.Minute, nil), memory.New(), neighbors("cart", 2)
				var repaired atomic.Bool
				var seen sync.Map
				create := map[string]func(string, func(projection.Envelope[change]) error) *projection.Projection[change, projection.NoTx]{"view": s.view, "reaction": s.reaction}[kind]
				n := start(t, store, s, create("mail", func(e projection.Envelope[change]) error {
					if e.Entity == ids[0] && !repaired.Load() {
						return errPlanned
					}
					seen.Store(fmt.Sprint(e.Entity, e.Seq), true)
					return nil
				}))
				s.add(t, n, ids[0], ids[1], ids[0], "elsewhere")
				pass(6 * time.Minute)
				s.want(t, store, false, ids[0])
				s.want(t, store, true, "elsewhere")
				if p := n.progress(); !strings.Contains(p.Obstacle, kind+` "mail"`) || p.Lag < 3*time.Minute || p.Since.IsZero() {
					t.Errorf("got %+v, want the %s as the obstacle", p, kind)
				}

				repaired.Store(true)
				pass(2 * time.Minute)
				s.want(t, store, true, ids...)
				for _, event := range []string{ids[0] + "1", ids[0] + "2", ids[0] + "3", ids[1] + "1", ids[1] + "2"} {
					if _, ok := seen.Load(event); !ok {
						t.Errorf("the %s has missed %s", kind, event)
					}
				}

				if p := n.progress(); p.Obstacle != "" || !p.Since.IsZero() {
					t.Errorf("got %+v, want no obstacle", p)
				}
			})
		})
	}
}

func TestPendingReminder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, store := newShop(idle, nil).withReminders(), memory.New()
		ask(t, s.change, start(t, store, s), "a", change{RemindAt: time.Now().Add(3 * idle).Unix()})
		pass(4*idle - time.Hour)
		s.want(t, store, false, "a")
		if len(history(t, store, "cart", "a")) != 2 {
			t.Fatal("the reminder has not fired")
		}
		pass(2 * time.Hour)
		s.want(t, store, true, "a")
	})
}

// session is a durable state, and giftSession is its type in a later release.
type (
	session     struct{ User string }
	giftSession struct {
		User string
		Gift bool
	}
)

func newSessions[S any](x *persistence.Expiry[S, S], durable bool) (*persistence.Type[S, S], sharding.Method[S, bool]) {
	typ := persistence.NewType("session", func(_, next S) S { return next })
	if durable {
		typ = persistence.NewState[S]("session")
	}
	typ.Shards = shards
	if x != nil {
		persistence.Expire(typ, *x)
	}
	return typ, persistence.Handle(typ, "set", func(_, next S) ([]S, error) { return []S{next}, nil }, func(S) bool { return true })
}

// After a rollback, an entity with fields of the newer release is kept until that release returns.
func TestUnknownFields(t *testing.T) {
	for _, durable := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			store := memory.New()
			newer, set := newSessions(&persistence.Expiry[giftSession, giftSession]{After: idle, Last: []giftSession{{}}}, durable)
			older, _ := newSessions(&persistence.Expiry[session, session]{After: idle, Last: []session{{}}}, durable)
			n := start(t, store, newer)
			ask(t, set, n, "a", giftSession{"anna", true})
			n.End()
			n = start(t, store, older)
			pass(2 * idle)
			if r, err := newer.Load(t.Context(), store, "a"); err != nil || !r.State.Gift || n.progress().Postponed != 1 || !strings.Contains(n.progress().Cause, "Gift") {
				t.Errorf("durable = %v: got %+v, %v and %+v, want a postponed entity", durable, r.State, err, n.progress())
			}

			n.End()
			n = start(t, store, newer)
			pass(time.Hour)
			if r, err := newer.Load(t.Context(), store, "a"); err != nil || r.State.User != "" || n.progress().Postponed != 0 {
				t.Errorf("durable = %v: got %+v, %v and %+v, want an expired entity", durable, r.State, err, n.progress())
			}
		})
	}
}

func TestExpiredEntityIsNotRewritten(t *testing.T) {
	for name, test := range map[string]struct {
		durable bool
		last    []session
		// seq is the final number of an entity with one event, and events is its number of stored events.
		seq, events int
	}{
		"two events":    {false, []session{{"x"}, {"y"}}, 3, 2},
		"zero state":    {true, nil, 2, 1},
		"another state": {true, []session{{"x"}}, 2, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := memory.New()
				typ, set := newSessions(&persistence.Expiry[session, session]{After: idle, Last: test.last}, test.durable)
				n := start(t, store, typ)
				ask(t, set, n, "a", session{"anna"})
				pass(5 * idle)
				r, err := typ.Load(t.Context(), store, "a")
				if events := len(history(t, store, "session", "a")); err != nil || r.State.User == "anna" || r.Seq != uint64(test.seq) || events != test.events || n.progress().Deleted != 1 {
					t.Errorf("got %+v, %v, %d events and %d expiries; want number %d, %d events and one expiry", r, err, events, n.progress().Deleted, test.seq, test.events)
				}
			})
		})
	}
}

// With KeepEvents, the remaining event may equal Last although the snapshot still has data.
func TestSnapshotBehindLastEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, store := newShop(idle, nil), memory.New()
		s.KeepEvents, s.SnapshotEvery = time.Minute, 1
		n := start(t, store, s)
		s.add(t, n, "a")
		pass(time.Hour)
		ask(t, s.change, n, "a", change{Expired: true})
		pass(idle + time.Hour)
		if got := ask(t, s.read, n, "a", struct{}{}); got.Items != 0 {
			t.Errorf("got %+v, want no items", got)
		}
	})
}

// A release without Expire rejects the sweep's calls, and can use the entities that have expired.
func TestOwnerWithoutExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, next, store, ids := plainShop(), newShop(idle, nil), memory.New(), names("cart", 2000)
		old.Shards, next.Shards = 100, 100 // most entities are not in the shard that sweeps them
		seed(t, store, time.Now().Add(-2*idle), ids...)
		w := newWorld(t)
		outdated, updated := join(w, store, nil, old), join(w, store, nil, next)
		w.Place()
		pass(time.Hour)
		if p := updated.progress(); p.Deleted == 0 || p.Postponed == 0 || updated.Stats()["cart"].Buffered > 0 {
			t.Errorf("got %+v, want expired and postponed entities, and no waiting calls", p)
		}

		w.Kill(outdated.Node)
		w.Place()
		pass(time.Hour)
		next.want(t, store, true, ids...)
		updated.End()
		if got := ask(t, old.change, start(t, store, old), ids[0], change{Add: 2}); got.Items != 2 || history(t, store, "cart", ids[0])[1].Seq != 3 {
			t.Errorf("after the rollback: got %+v, want 2 items and event 3", got)
		}
	})
}

func TestInvalidExpiry(t *testing.T) {
	type declaration = persistence.Expiry[float64, float64]
	for want, declare := range map[string][]declaration{
		"After must be positive": {{}},
		"only once":              {{After: day}, {After: day}},
		"at most one state":      {{After: day, Last: []float64{1, 2}}},
		"Last cannot be stored":  {{After: day, Last: []float64{math.NaN()}}},
	} {
		typ, _ := newSessions[float64](nil, true)
		for _, x := range declare {
			persistence.Expire(typ, x)
		}
		if err := typ.BindStore(memory.New(), persistence.BindOptions{}).Definition().Err; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// Any number of bad entities delays no others in their slice, and all expire when they are repaired.
func TestBadEntities(t *testing.T) {
	for _, count := range []int{1, 50} {
		for _, fault := range []string{"unreadable", "panic", "lost response", "future"} {
			t.Run(fmt.Sprint(count, " ", fault), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { testBadEntities(t, fault, count) })
			})
		}
	}
}

func testBadEntities(t *testing.T, fault string, count int) {
	t.Helper()
	store, bad, good := newHooked(), neighbors("bad", count), neighbors("good", 30)
	var repaired atomic.Bool
	fails := func(name, id string) bool { return fault == name && strings.HasPrefix(id, "bad") && !repaired.Load() }
	if fault == "future" {
		seed(t, store, time.Now().Add(4*idle), bad...)
	} else {
		seed(t, store, time.Now(), bad...)
	}

	store.onRead = func(st journal.Stream) error {
		if fails("unreadable", st.ID) {
			return &journal.CorruptError{Stream: st, Seq: 1, What: "event", Err: errPlanned}
		}
		return nil
	}
	store.onAppend = func(a *journal.Append) error {
		if fails("lost response", a.Stream.ID) {
			return journal.ErrUnknown
		}
		return nil
	}
	s := newShop(idle, func(c cart) bool {
		if c.Items == 1 && fails("panic", "bad") {
			panic(errPlanned)
		}
		return true
	})
	n := start(t, store, s)
	s.add(t, n, append(good, good...)...)
	pass(idle + time.Hour)
	s.want(t, store.Store, true, good...)
	s.want(t, store.Store, fault == "lost response", bad...)
	if got := n.progress().Postponed; (fault == "unreadable" || fault == "panic") && got != count {
		t.Errorf("got %d postponed entities, want %d", got, count)
	}

	n.End()
	repaired.Store(true)
	n = start(t, store, s)
	pass(time.Hour)
	if fault == "future" {
		pass(4*idle - 3*time.Hour)
		s.want(t, store, false, bad...)
		pass(2 * time.Hour)
	}

	s.want(t, store, true, bad...)
	if n.progress().Postponed != 0 {
		t.Errorf("got %+v, want nothing postponed", n.progress())
	}
}

// An event that a clock has stamped with a much earlier time does not make its entity look idle.
func TestClockBehind(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s, store, ids, w := newShop(idle, nil), memory.New(), neighbors("cart", 2), newWorld(t)
			var offset atomic.Int64
			n := join(w, store, func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }, s)
			w.Place()
			if restarts { // an earlier event is the only evidence after the restart
				s.add(t, n, ids[0])
			}

			pass(3*idle + time.Second)
			offset.Store(int64(-100 * day))
			s.add(t, n, ids[1])
			offset.Store(0)
			if restarts {
				n.End()
				n = start(t, store, s)
			}

			pass(idle - time.Minute)
			s.want(t, store, false, ids[1])
			if !strings.Contains(n.progress().Obstacle, "clock") {
				t.Errorf("got %+v, want the clock as the obstacle", n.progress())
			}
			pass(time.Hour)
			s.want(t, store, true, ids[1])
		})
	}
}
