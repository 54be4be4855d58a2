package imports

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/call/invariant"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/seal"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestMain(m *testing.M) {
	invariant.Enable()
	os.Exit(m.Run())
}

type (
	posted struct{ Amount float64 }
	record = persistence.Imported[posted]
)

// past precedes the start of virtual time.
var past = time.Date(1995, 3, 1, 0, 0, 0, 123456789, time.UTC)

type bank struct {
	accounts    *persistence.Type[float64, posted]
	post, erase sharding.Method[float64, float64]
}

func newBank() bank {
	b := bank{accounts: persistence.NewType("account", func(sum float64, e posted) float64 {
		if e.Amount == 13 {
			panic("unlucky")
		}
		return sum + e.Amount
	})}
	decide, reply := func(_, n float64) ([]posted, error) { return []posted{{n}}, nil }, func(sum float64) float64 { return sum }
	b.post, b.erase = persistence.Handle(b.accounts, "post", decide, reply), persistence.Erase(b.accounts, "erase", decide, reply)
	return b
}

func (b bank) run(t *testing.T, f func(c *holdfasttest.Cluster), more ...sharding.Entity) {
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: append(more, b.accounts)}, f)
}

// history returns n records with the amount 1. Two consecutive ones share each time.
func history(id string, n int) (records []record) {
	for i := range n {
		records = append(records, record{ID: id, Seq: uint64(i + 1), Time: past.Add(time.Duration(i/2) * time.Hour), Events: []posted{{1}}})
	}
	return records
}

func all[E any](lists ...[]persistence.Imported[E]) iter.Seq2[persistence.Imported[E], error] {
	return func(yield func(persistence.Imported[E], error) bool) {
		for _, list := range lists {
			for _, r := range list {
				if !yield(r, nil) {
					return
				}
			}
		}
	}
}

func (b bank) wantAdded(c *holdfasttest.Cluster, want int64, lists ...[]record) {
	c.Helper()
	if added, err := persistence.Import(c.Context(), c, b.accounts, all(lists...)); added != want || err != nil {
		c.Fatalf("added %d events, %v, want %d", added, err, want)
	}
}

func (b bank) wantHistory(c *holdfasttest.Cluster, want []record) {
	c.Helper()
	n, id := 0, want[0].ID
	for got, err := range b.accounts.History(c.Context(), c.Journal(), id, 0) {
		if err != nil || n == len(want) || !got.Time.Equal(want[n].Time) || got.Event != want[n].Events[0] {
			c.Fatalf("%s: event %d of %d is %+v, %v", id, n+1, len(want), got, err)
		}
		n++
	}
	if state := faulttest.Must(b.accounts.Load(c.Context(), c.Journal(), id)).State; n != len(want) || state != float64(n) {
		c.Errorf("%s: got %d events and the state %v, want %d", id, n, state, len(want))
	}
}

// An interrupted import resumes, also with further records, and KeepEvents deletes nothing in the meantime.
func TestImportResumes(t *testing.T) {
	b := newBank()
	b.accounts.KeepEvents = time.Hour
	b.run(t, func(c *holdfasttest.Cluster) {
		long, short, broken := history("acme/long", 2500), history("short", 3), errors.New("connection lost")
		added, err := persistence.Import(c.Context(), c, b.accounts, func(yield func(record, error) bool) {
			all(short, long[:1500])(yield)
			yield(record{}, broken)
		})
		if added != 1003 || !errors.Is(err, broken) {
			c.Fatalf("added %d events, %v, want 1003 and the source's error", added, err)
		}

		b.wantAdded(c, 300, short, long[:1300])
		b.wantAdded(c, 1200, short, long)
		b.wantHistory(c, long)
		b.wantHistory(c, short)

		if sum := faulttest.Must(b.post.Ask(c.Context(), c, "short", 10)); sum != 13 {
			c.Errorf("got %v after a command, want 13", sum)
		}
		b.wantAdded(c, 0, short, long)
	})
}

func TestImportUnderFaults(t *testing.T) {
	b := newBank()
	holdfasttest.Run(t, holdfasttest.Config{Runs: 3, Entities: []sharding.Entity{b.accounts}}, func(c *holdfasttest.Cluster) {
		lists := [][]record{history("long", 1100)}
		for i := range 150 {
			lists = append(lists, history(fmt.Sprint("a", i), 5))
		}
		slow := func(yield func(record, error) bool) {
			all(lists...)(func(r record, err error) bool {
				time.Sleep(10 * time.Millisecond)
				return yield(r, err)
			})
		}
		var imports sync.WaitGroup
		for range 2 { // concurrent imports must agree, too
			imports.Go(func() {
				if _, err := persistence.Import(c.Context(), c, b.accounts, slow); err != nil {
					c.Error(err)
				}
			})
		}

		c.Hurt(20 * time.Second)
		c.Heal()
		imports.Wait()
		for _, list := range lists {
			b.wantHistory(c, list)
		}
	})
}

// A rejected entity keeps its events, and does not affect the next one.
func TestImportRejectsEntity(t *testing.T) {
	changed := func(id string, f func(second *record)) []record {
		list := history(id, 2)
		f(&list[1])
		return list
	}
	b := newBank()
	b.run(t, func(c *holdfasttest.Cluster) {
		ctx := c.Context()
		b.wantAdded(c, 7, history("value", 2), history("time", 2), history("erased", 2), history("diverged", 1))
		faulttest.Must(b.post.Ask(ctx, c, "live", 1))
		faulttest.Must(b.post.Ask(ctx, c, "diverged", 1))
		faulttest.Must(b.erase.Ask(ctx, c, "erased", 0))

		for i, tt := range []struct {
			records []record
			want    string
		}{
			{history("live", 3), "other-events"},
			{history("diverged", 3), "its event 2"},
			{history("erased", 5), "other-events"},
			{changed("value", func(r *record) { r.Events = []posted{{2}} }), "its event 2"},
			{changed("time", func(r *record) { r.Time = r.Time.Add(1) }), "its event 2"},
			{changed("panic", func(r *record) { r.Events = []posted{{13}} }), "makes Apply panic"},
			{changed("codec", func(r *record) { r.Events = []posted{{math.NaN()}} }), "NaN"},
			{changed("no-time", func(r *record) { r.Time = time.Time{} }), "Time must be"},
			{changed("future", func(r *record) { r.Time = time.Now().Add(time.Hour) }), "in the future"},
			{changed("twice", func(r *record) { r.Seq = 1 }), "sort the records"},
			{changed("late-start", func(r *record) { r.Start = true }), "only the first"},
			{changed("gap", func(r *record) { r.Seq = 3 }), "it follows record 1"},
			{[]record{{ID: "old-start", Seq: 10, Time: past, Start: true}, {ID: "old-start", Seq: 21, Time: past}}, "it follows record 10"},
			{history("truncated", 3)[1:], "earlier records are missing"},
			{history("nul\x00", 1), "U+0000"},
		} {
			id := tt.records[0].ID
			before, _ := b.accounts.Load(ctx, c.Journal(), id)
			added, err := persistence.Import(ctx, c, b.accounts, all(tt.records, history(fmt.Sprint("next", i), 1)))
			if added != 1 || err == nil || !strings.Contains(err.Error(), tt.want) || !strings.Contains(err.Error(), fmt.Sprintf("%q", id)) {
				c.Errorf("%q: added %d events, %v, want 1 and %q", id, added, err, tt.want)
			}
			if other := errors.Is(err, persistence.ErrOtherEvents); other != (before.Seq > 0) {
				c.Errorf("%q has %d events, but ErrOtherEvents is %v", id, before.Seq, other)
			}
			if after, _ := b.accounts.Load(ctx, c.Journal(), id); after != before {
				c.Errorf("%q: got %+v, want %+v", id, after, before)
			}
		}
	})
}

func TestImportStopsAfterManyRejections(t *testing.T) {
	b := newBank()
	b.run(t, func(c *holdfasttest.Cluster) {
		_, err := persistence.Import(c.Context(), c, b.accounts, func(yield func(record, error) bool) {
			for i := 0; ; i++ {
				if !yield(record{ID: fmt.Sprint(i), Seq: 2, Time: past}, nil) {
					return
				}
			}
		})
		if err == nil || !strings.Contains(err.Error(), "stopped after 100") {
			c.Errorf("got %v, want a stop", err)
		}
		if n := strings.Count(fmt.Sprint(err), "sort the records"); n != 1 {
			c.Errorf("the error has the remedy %d times, want 1: %v", n, err)
		}
	})
}

func TestImportStartingState(t *testing.T) {
	b, states := newBank(), persistence.NewState[int]("gauge")
	read := persistence.Query(states, "read", func(n int, _ struct{}) (int, error) { return n, nil })
	b.run(t, func(c *holdfasttest.Cluster) {
		b.wantAdded(c, 3, []record{
			{ID: "a", Seq: 500, Time: past, Events: []posted{{70}}, Start: true},
			{ID: "a", Seq: 501, Time: past},
			{ID: "a", Seq: 502, Time: past.Add(time.Hour), Events: []posted{{1}, {2}}},
		})
		for at, want := range map[time.Time]float64{past: 70, time.Now(): 73} {
			if got := faulttest.Must(persistence.StateAt(c.Context(), b.accounts, c.Journal(), "a", at)).State; got != want {
				c.Errorf("at %v: got %v, want %v", at, got, want)
			}
		}

		for _, want := range []int64{1, 0} {
			added, err := persistence.Import(c.Context(), c, states, all([]persistence.Imported[int]{{ID: "g", Seq: 9, Time: past, Events: []int{4}}}))
			if got := faulttest.Must(read.Ask(c.Context(), c, "g", struct{}{})); added != want || err != nil || got != 4 {
				c.Errorf("added %d, %v, and read %d, want %d and 4", added, err, got, want)
			}
		}
	}, states)
}

// A repeated conversion seals the same bytes, even in another process, until the key is rotated.
func TestImportSealedValues(t *testing.T) {
	const mail = "eve@example.com"
	type registered struct{ Mail seal.Sealed }
	people := persistence.NewType("person", func(_, e registered) registered { return e })
	persistence.Query(people, "read", func(r registered, _ struct{}) (registered, error) { return r, nil })

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{people}}, func(c *holdfasttest.Cluster) {
		ctx, keyStore := c.Context(), seal.InJournal(memory.New())
		importEve := func() (int64, error) {
			sealed := faulttest.Must(seal.Seal(ctx, seal.New(keyStore, seal.Config{}), "eve", mail))
			return persistence.Import(ctx, c, people, all([]persistence.Imported[registered]{
				{ID: "eve", Seq: 1, Time: past, Events: []registered{{sealed}}},
			}))
		}
		for _, want := range []int64{1, 0} {
			if added, err := importEve(); added != want || err != nil {
				c.Fatalf("added %d events, %v, want %d", added, err, want)
			}
		}

		keys, stored := seal.New(keyStore, seal.Config{}), faulttest.Must(people.Load(ctx, c.Journal(), "eve")).State
		if got, err := seal.Open[string](ctx, keys, stored.Mail); got != mail {
			c.Errorf("opened %q, %v, want %q", got, err, mail)
		}
		if found := persistencetest.Find(c, mail, c.Journal()); len(found) > 0 {
			c.Errorf("the journal has the plaintext in %v", found)
		}

		if err := keys.Rotate(ctx, "eve"); err != nil {
			c.Fatal(err)
		}
		if added, err := importEve(); added != 0 || !errors.Is(err, persistence.ErrOtherEvents) {
			c.Errorf("added %d events after a rotation, %v, want ErrOtherEvents", added, err)
		}
	})
}

func (b bank) counting(name string, start projection.Start, n *atomic.Int64) sharding.Entity {
	return projection.React(name, b.accounts, start, func(context.Context, sharding.Router, projection.Envelope[posted]) error {
		n.Add(1)
		return nil
	})
}

func TestImportDoesNotRepeatThePast(t *testing.T) {
	var fromNow, fromStart, effects atomic.Int64
	b := newBank()
	persistence.Effect(b.accounts, func(context.Context, persistence.Result[float64], []posted) { effects.Add(1) })
	b.run(t, func(c *holdfasttest.Cluster) {
		time.Sleep(time.Minute)
		b.wantAdded(c, 5, history("old", 5))

		recent := []record{{ID: "recent", Seq: 1, Time: time.Now().Add(-time.Second), Events: []posted{{1}}}}
		if added, err := persistence.Import(c.Context(), c, b.accounts, all(recent)); added != 0 || !strings.Contains(fmt.Sprint(err), `reaction "mail"`) {
			c.Errorf("added %d events after the reaction's start, %v, want a rejection", added, err)
		}

		faulttest.Must(b.post.Ask(c.Context(), c, "old", 1))
		time.Sleep(time.Minute)
		if fromNow.Load() != 1 || effects.Load() != 1 || fromStart.Load() != 6 {
			c.Errorf("got %d calls with FromNow, %d effects and %d calls with From, want 1, 1 and 6", fromNow.Load(), effects.Load(), fromStart.Load())
		}
	}, b.counting("mail", projection.FromNow(), &fromNow), b.counting("audit", projection.From(time.Time{}), &fromStart))
}

// A reminder is pending whenever the sum is 1000, which is also where the first batch of a long history ends.
func TestImportWithRemindersNeedsHold(t *testing.T) {
	var fired, reacted atomic.Int64
	b := newBank()
	persistence.Remind(b.accounts, func(sum float64) []persistence.Reminder {
		if sum != 1000 {
			return nil
		}
		return []persistence.Reminder{{Name: "overdue", Due: past}}
	}, func(context.Context, persistence.Result[float64], persistence.Reminder) ([]posted, error) {
		fired.Add(1)
		return []posted{{0.5}}, nil
	})
	b.accounts.SkipReminderScan = true

	entities := []sharding.Entity{b.accounts, b.counting("mail", projection.FromNow(), &reacted)}
	b.run(t, func(c *holdfasttest.Cluster) {
		if added, err := persistence.Import(c.Context(), c, b.accounts, all(history("a", 1))); added != 0 || !strings.Contains(fmt.Sprint(err), "journal hold") {
			c.Errorf("added %d events, %v, want a rejection", added, err)
		}
	})

	var store *memory.Store
	holdfasttest.Run(t, holdfasttest.Config{
		Runs: 1, Nodes: 1, Entities: entities, Configure: func(_ int, cfg *holdfast.Config) { cfg.Journal = store },
		Setup: func(ctx context.Context, _ *holdfasttest.Env) error {
			store = memory.New()
			return archive.Hold(ctx, store)
		},
	}, func(c *holdfasttest.Cluster) {
		b.wantAdded(c, 2000, history("passing", 1000), history("pending", 1000))
		time.Sleep(time.Minute)
		later := append(history("passing", 1000), record{ID: "passing", Seq: 1001, Time: time.Now().Add(-time.Second), Events: []posted{{1}}})
		b.wantAdded(c, 1, later)

		faulttest.Must(archive.Resume(c.Context(), store))
		c.Replace(0)
		time.Sleep(time.Minute)
		for id, want := range map[string]float64{"passing": 1001, "pending": 1000.5} {
			if got := faulttest.Must(b.accounts.Load(c.Context(), store, id)).State; got != want {
				c.Errorf("%s: got %v, want %v", id, got, want)
			}
		}
		if fired.Load() != 1 || reacted.Load() != 1 {
			c.Errorf("got %d firings and %d reactions, want 1 of each", fired.Load(), reacted.Load())
		}
	})
}

func TestImportWithExpiryNeedsHold(t *testing.T) {
	b := newBank()
	persistence.Expire(b.accounts, persistence.Expiry[float64, posted]{After: time.Hour, Last: []posted{{}}})
	b.run(t, func(c *holdfasttest.Cluster) {
		if added, err := persistence.Import(c.Context(), c, b.accounts, all(history("a", 1))); added != 0 || !strings.Contains(fmt.Sprint(err), "journal hold") {
			c.Errorf("added %d events, %v, want a rejection", added, err)
		}
	})
}
