package imports

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// fromSnapshot returns the records of history(id, n) after the source has deleted the events up to start.
func fromSnapshot(id string, start, n int) []record {
	list := history(id, n)[start-1:]
	list[0].Start, list[0].Events = true, []posted{{float64(start)}}
	return list
}

func replacing(list []record) []record {
	list[0].Replace = true
	return list
}

func (b bank) wantSum(c *holdfasttest.Cluster, id string, want float64) {
	c.Helper()
	if got := faulttest.Must(b.accounts.Load(c.Context(), c.Journal(), id)).State; got != want {
		c.Errorf("%s: got the sum %v, want %v", id, got, want)
	}
}

func (b bank) wantOtherEvents(c *holdfasttest.Cluster, list []record) {
	c.Helper()
	before := faulttest.Must(b.accounts.Load(c.Context(), c.Journal(), list[0].ID))
	if _, err := persistence.Import(c.Context(), c, b.accounts, all(list)); !errors.Is(err, persistence.ErrOtherEvents) {
		c.Errorf("%s from record %d: got %v, want ErrOtherEvents", list[0].ID, list[0].Seq, err)
	}
	b.wantSum(c, list[0].ID, before.State)
}

func TestImportFromLaterSnapshot(t *testing.T) {
	b := newBank()
	b.run(t, func(c *holdfasttest.Cluster) {
		b.wantAdded(c, 8, history("a", 8))
		b.wantAdded(c, 6, fromSnapshot("a", 20, 25))
		b.wantAdded(c, 2, fromSnapshot("a", 20, 27))
		b.wantSum(c, "a", 27)

		b.wantAdded(c, 2479, fromSnapshot("a", 22, 2500))
		b.wantAdded(c, 0, fromSnapshot("a", 22, 2500))
		b.wantOtherEvents(c, fromSnapshot("a", 20, 2600))
		b.wantOtherEvents(c, history("a", 2600))

		if sum := faulttest.Must(b.post.Ask(c.Context(), c, "a", 1)); sum != 2501 {
			c.Errorf("got %v after a command, want 2501", sum)
		}
		b.wantAdded(c, 0, fromSnapshot("a", 22, 2500))
	})
}

func TestImportReplacesUnderFaults(t *testing.T) {
	b := newBank()
	holdfasttest.Run(t, holdfasttest.Config{Runs: 3, Entities: []sharding.Entity{b.accounts}}, func(c *holdfasttest.Cluster) {
		var imports sync.WaitGroup
		for i := range 10 {
			imports.Go(func() {
				for start := 20; start <= 400; start += 20 {
					time.Sleep(time.Second)
					if _, err := persistence.Import(c.Context(), c, b.accounts, all(fromSnapshot(fmt.Sprint("a", i), start, start+5))); err != nil {
						c.Error(err)
					}
				}
			})
		}

		c.Hurt(20 * time.Second)
		c.Heal()
		imports.Wait()
		for i := range 10 {
			b.wantSum(c, fmt.Sprint("a", i), 405)
		}
	})
}

func TestImportReplacesWrongHistory(t *testing.T) {
	b := newBank()
	b.run(t, func(c *holdfasttest.Cluster) {
		wrong := history("a", 3)
		wrong[1].Events = []posted{{100}}
		b.wantAdded(c, 3, wrong)
		b.wantOtherEvents(c, history("a", 3))
		b.wantAdded(c, 3, replacing(history("a", 3)))
		b.wantHistory(c, history("a", 3))

		for range 2 {
			b.wantAdded(c, 0, []record{{ID: "a", Seq: 1, Time: past, Replace: true}})
			b.wantSum(c, "a", 0)
		}
		b.wantAdded(c, 2, history("a", 2))
		b.wantHistory(c, history("a", 2))
	})
}

// No import overwrites the work of a command, even of one that has only deleted events.
func TestImportKeepsChangedHistory(t *testing.T) {
	b := newBank()
	none, reply := func(_, _ float64) ([]posted, error) { return nil, nil }, func(sum float64) float64 { return sum }
	commands := map[string]sharding.Method[float64, float64]{
		"post": b.post, "erase": b.erase,
		"wipe": persistence.Erase(b.accounts, "wipe", none, reply), "renew": persistence.Renew(b.accounts, "renew", none, reply),
	}
	b.run(t, func(c *holdfasttest.Cluster) {
		for id, command := range commands {
			b.wantAdded(c, 2, history(id, 2))
			faulttest.Must(command.Ask(c.Context(), c, id, 5))
			b.wantOtherEvents(c, fromSnapshot(id, 20, 25))
			b.wantOtherEvents(c, replacing(history(id, 5)))
		}

		b.wantAdded(c, 0, []record{{ID: "emptied", Seq: 1, Time: past, Replace: true}})
		b.wantAdded(c, 2, history("emptied", 2))
		b.wantAdded(c, 0, []record{{ID: "emptied", Seq: 1, Time: past, Replace: true}})
		faulttest.Must(commands["wipe"].Ask(c.Context(), c, "emptied", 0))
		b.wantOtherEvents(c, history("emptied", 2))
	})
}

func TestImportChangedState(t *testing.T) {
	gauges := persistence.NewState[int]("gauge")
	set := persistence.Update(gauges, "set", func(_, n int) (int, error) { return n, nil }, func(n int) int { return n })
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{gauges}}, func(c *holdfasttest.Cluster) {
		check := func(revision uint64, value int, wantErr string, want int) {
			c.Helper()
			_, err := persistence.Import(c.Context(), c, gauges, all([]persistence.Imported[int]{
				{ID: "g", Seq: revision, Time: past.Add(time.Duration(revision)), Events: []int{value}},
			}))
			got := faulttest.Must(gauges.Load(c.Context(), c.Journal(), "g")).State
			if got != want || (err == nil) != (wantErr == "") || !strings.Contains(fmt.Sprint(err), wantErr) {
				c.Errorf("revision %d: got %d, %v, want %d, %q", revision, got, err, want, wantErr)
			}
		}
		check(1, 10, "", 10)
		check(3, 30, "", 30)
		check(3, 30, "", 30)
		check(3, 31, "other-events: its event 2 has another value", 30)
		check(2, 20, "other-events: it was imported from record 3", 30)
		check(4, 40, "", 40)

		faulttest.Must(set.Ask(c.Context(), c, "g", 7))
		check(9, 90, "other-events: it cannot be replaced, because a command has changed it", 7)
	})
}

// A view gets a defect from a replaced history, but not from a continued one.
func TestImportInvalidatesView(t *testing.T) {
	b := newBank()
	cfg := holdfasttest.Config{Runs: 1, Setup: func(_ context.Context, env *holdfasttest.Env) error {
		env.Config.Entities = []sharding.Entity{b.accounts, projection.New(projection.Config[posted, projection.NoTx]{
			Name: "sums", Source: b.accounts, View: projection.Idempotent(memory.New()),
			Handle: func(context.Context, projection.NoTx, projection.Envelope[posted]) error { return nil },
		})}
		return nil
	}}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		for _, tt := range []struct {
			records []record
			want    projection.Defect
		}{{history("a", 2), ""}, {history("a", 4), ""}, {fromSnapshot("a", 20, 25), "replaced"}} {
			faulttest.Must(persistence.Import(c.Context(), c, b.accounts, all(tt.records)))
			time.Sleep(time.Minute)
			status := faulttest.Must(c.Node(0).Projections()[0].Status(c.Context()))
			if behind, _, _ := status.Behind(); status.Defect != tt.want || behind > 0 {
				c.Errorf("got the defect %q and %d unhandled events, want %q and none", status.Defect, behind, tt.want)
			}
		}
	})
}

// Every slice of a view fails during an outage, but the log gets only a few lines.
func TestStoreOutageLogsFewLines(t *testing.T) {
	b := newBank()
	var log strings.Builder // the handler serializes its writes
	cfg := holdfasttest.Config{Runs: 1, Nodes: 1, Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	cfg.Entities = []sharding.Entity{b.accounts, projection.New(projection.Config[posted, projection.NoTx]{
		Name: "sums", Source: b.accounts, View: projection.Idempotent(memory.New()),
		Handle: func(context.Context, projection.NoTx, projection.Envelope[posted]) error { return nil },
	})}

	var records []record
	for i := range 500 {
		records = append(records, history(fmt.Sprint("a", i), 2)...)
	}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		b.wantAdded(c, 500, records[:500])
		c.StoreDown(10 * time.Second)
		b.wantAdded(c, 500, records[500:])
	})

	if text := log.String(); strings.Count(text, "\n") > 20 || !strings.Contains(text, "projection failed") {
		t.Errorf("got this log, want the view's failure in at most 20 lines:\n%s", text)
	}
}

func TestReplaceWithReactionNeedsHold(t *testing.T) {
	b := newBank()
	b.run(t, func(c *holdfasttest.Cluster) {
		b.wantAdded(c, 2, history("a", 2))
		_, err := persistence.Import(c.Context(), c, b.accounts, all(fromSnapshot("a", 20, 25)))
		if !strings.Contains(fmt.Sprint(err), "journal hold") {
			c.Errorf("got %v, want a rejection", err)
		}
		b.wantSum(c, "a", 2)
	}, b.counting("audit", projection.From(time.Time{}), new(atomic.Int64)))
}

func TestImportOfOversizedInput(t *testing.T) {
	type noted struct{ Text string }
	notes, huge := persistence.NewType("note", func(n int, _ noted) int { return n + 1 }), strings.Repeat("x", 50<<20)
	persistence.Query(notes, "count", func(n int, _ struct{}) (int, error) { return n, nil })

	for want, rec := range map[string]persistence.Imported[noted]{
		"its ID must have at most": {ID: huge, Seq: 1, Time: past, Events: []noted{{}}},
		"event may have at most":   {ID: "a", Seq: 1, Time: past, Events: []noted{{huge}}},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := persistence.Import(t.Context(), nil, notes, all([]persistence.Imported[noted]{rec}))
		runtime.ReadMemStats(&after)
		if text := fmt.Sprint(err); !strings.Contains(text, want) || len(text) > 1000 {
			t.Errorf("got %.1100s, want a short error with %q", text, want)
		}
		if n := after.TotalAlloc - before.TotalAlloc; n > 5<<20 {
			t.Errorf("%s: allocated %d bytes", want, n)
		}
	}
}
