package expiry_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/workflow"
)

func newJobs(keep time.Duration) *workflow.Type[int, int] {
	jobs := workflow.New("job", func(_ context.Context, _ *workflow.Run, n int) (int, error) { return n, nil })
	jobs.KeepEnded, jobs.Shards = keep, shards
	return jobs
}

func runJobs(t *testing.T, jobs *workflow.Type[int, int], n *node, ids ...string) {
	t.Helper()
	for _, id := range ids {
		_, err := jobs.Run(t.Context(), n, id, 0)
		check(t, err)
	}
}

func wantJobs(t *testing.T, store journal.Streams, deleted bool, ids ...string) {
	t.Helper()
	for _, id := range ids {
		if events := len(history(t, store, "job", id)); (events == 0) != deleted {
			t.Fatalf("workflow %s has %d events, want deleted = %v", id, events, deleted)
		}
	}
}

// shifted is a store whose offsets have been reused or renumbered: an offset from before the change is past all events.
type shifted struct{ *memory.Store }

const shiftedPrefix = "new:"

func (s shifted) Tail(ctx context.Context, slice journal.Slice, after journal.Offset, limit int) (journal.TailPage, error) {
	if after != "" && !isShifted(after) {
		return journal.TailPage{Next: after}, nil
	}
	page, err := s.Store.Tail(ctx, slice, after[min(len(after), len(shiftedPrefix)):], limit)
	page.Next = shiftedPrefix + page.Next
	return page, err
}

func isShifted(o journal.Offset) bool { return strings.HasPrefix(string(o), shiftedPrefix) }

// renumbered detects the outdated offsets.
type renumbered struct{ shifted }

func (renumbered) Relocate(_ context.Context, _ journal.Slice, _ string, _ uint64, at journal.Offset) (journal.Offset, bool, error) {
	return at, isShifted(at), nil
}

// After a move, the young streams precede the old ones, because an import sorts them by ID.
func TestPositionAfterChangeOfJournal(t *testing.T) {
	for name, change := range map[string]func(t *testing.T, s *memory.Store) journal.Journal{
		"move": func(t *testing.T, s *memory.Store) journal.Journal {
			t.Helper()
			target := memory.New()
			_, err := archive.Move(t.Context(), s, target, archive.MoveOptions{})
			check(t, err)
			return target
		},
		"restore": func(t *testing.T, s *memory.Store) journal.Journal {
			t.Helper()
			_, err := archive.Restored(t.Context(), s)
			check(t, err)
			return shifted{s}
		},
		"renumbering": func(_ *testing.T, s *memory.Store) journal.Journal { return renumbered{shifted{s}} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const keep = 10 * day
				s, jobs, source := newShop(keep, nil), newJobs(keep), memory.New()
				first, old, young := neighbors("c", 5), neighbors("b", 5), neighbors("a", 40)
				for _, ids := range [][]string{first, old, young, nil} {
					n := start(t, source, s, jobs)
					s.add(t, n, ids...)
					runJobs(t, jobs, n, ids...)
					pass(10 * time.Minute)
					n.End()
					pass(4 * day)
				}

				s.want(t, source, true, first...)
				store := change(t, source)
				run := func(d time.Duration, expired bool, ids []string) {
					n := start(t, store, s, jobs)
					pass(d)
					n.End()
					s.want(t, store, expired, ids...)
					wantJobs(t, store, expired, ids...)
				}
				run(10*time.Minute, true, old)
				pass(2*day - 2*time.Hour)
				run(time.Hour, false, young)
				pass(2 * time.Hour)
				run(10*time.Minute, true, young)
			})
		})
	}
}

// rowless is a custom store with no optional interfaces, which cannot store the positions.
type rowless struct{ journal.Journal }

func (rowless) SwapClaim(context.Context, string, uint64, journal.Claim) (journal.Claim, bool, error) {
	return journal.Claim{}, false, errors.ErrUnsupported
}

func TestStoreRejectsPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, jobs, store := newShop(idle, nil), newJobs(time.Minute), rowless{memory.New()}
		n := start(t, store, s, jobs)
		for _, id := range neighbors("a", 2) {
			s.add(t, n, id)
			runJobs(t, jobs, n, id)
			pass(idle + 2*time.Hour)
			s.want(t, store, true, id)
			wantJobs(t, store, true, id)
		}
	})
}

func TestRestartCost(t *testing.T) {
	slowtest.Long(t)
	cost := func(count int) (operations int64) {
		synctest.Test(t, func(t *testing.T) {
			s, jobs, store := newShop(idle, nil), newJobs(idle), newHooked()
			var restarted atomic.Bool
			store.onTail = func(after journal.Offset) {
				if after == "" && restarted.Load() {
					t.Error("a slice was read from its start")
				}
			}
			store.onRead = func(st journal.Stream) error {
				if (st.Type == "cart" || st.Type == "job") && restarted.Load() {
					t.Errorf("%s/%s was read again", st.Type, st.ID)
				}
				return nil
			}
			seed(t, store, time.Now(), names("cart", count)...)
			n := start(t, store, s, jobs)
			runJobs(t, jobs, n, names("job", 500)...)
			for range 2 { // the second sweep passes the last events
				n.End()
				pass(2 * idle)
				n = start(t, store, s, jobs)
				pass(10 * time.Minute)
			}

			if got := n.progress().Total; got != uint64(count) {
				t.Fatalf("got %d expired entities, want %d", got, count)
			}
			wantJobs(t, store, true, names("job", 500)...)
			n.End()
			restarted.Store(true)
			store.operations.Store(0)
			n = start(t, store, s)
			pass(time.Hour)
			operations = store.operations.Load()
			if n.progress().Total != uint64(count) {
				t.Errorf("got a total of %d after the restart, want %d", n.progress().Total, count)
			}

			n.End()
			start(t, store, jobs)
			pass(time.Hour)
		})
		return operations
	}
	large := 10_000
	if testing.Short() {
		large = 2000
	}
	if few, many := cost(500), cost(large); few != many {
		t.Errorf("a restart takes %d reads after 500 expiries, and %d after %d", few, many, large)
	}
}

// The first sweep limits its rate, and starts only the entities that expire, for a moment.
func TestFirstSweepSparesActiveEntities(t *testing.T) {
	slowtest.Skip(t)
	synctest.Test(t, func(t *testing.T) {
		const active, old, room = 50, 3000, 20
		s, store := newShop(idle, notOrdered), newHooked()
		s.Passivation.MaxEntities, s.PassivateAfter = active+room, day
		var evicted, reading atomic.Int64
		persistence.OnStop(s.Type, func(_ context.Context, r persistence.Result[cart]) {
			if !r.State.Expired {
				evicted.Add(1)
			}
		})
		store.onRead = func(journal.Stream) error {
			defer reading.Add(-1)
			if n := reading.Add(1); n > room {
				t.Errorf("got %d concurrent reads", n)
			}
			pass(time.Millisecond)
			return nil
		}
		seed(t, store, time.Now().Add(-2*idle), names("old", old)...)
		n := start(t, store, s)
		s.add(t, n, names("active", active)...)
		for seconds, before := 0, uint64(0); before < old; seconds++ {
			pass(time.Second)
			now := n.progress().Deleted
			if now-before > 520 || seconds > 600 {
				t.Fatalf("got %d expiries in second %d, and %d in total", now-before, seconds, now)
			}
			before = now
		}

		if evicted.Load() > 0 {
			t.Errorf("%d active entities were evicted", evicted.Load())
		}
	})
}

// On a slow store, the sweep pauses for longer, so that it stays idle most of the time.
func TestPauseOnSlowStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const latency, count = 100 * time.Millisecond, 160
		store := newHooked()
		seed(t, store, time.Now().Add(-2*idle), neighbors("old", count)...)
		var busy atomic.Int64
		store.onAppend = func(*journal.Append) error {
			busy.Add(1)
			defer busy.Add(-1)
			pass(latency)
			return nil
		}
		n := start(t, store, newShop(idle, nil))
		pass(5 * time.Minute)
		samples := map[bool]int{}
		for ; n.progress().Deleted < count && samples[false] < 10_000; pass(7 * time.Millisecond) {
			samples[busy.Load() > 0]++
		}
		if samples[true] == 0 || samples[true] > samples[false]/2 {
			t.Errorf("the sweep was busy in %d samples and idle in %d, want busy in at most a third", samples[true], samples[false])
		}
	})
}
