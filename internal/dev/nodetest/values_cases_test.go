package nodetest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/valuetest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

func startWithTypes(t *testing.T, l *memnet.LAN, n int, store *memory.Store, types ...sharding.Entity) []*holdfast.Node {
	t.Helper()
	return startClusterWith(t, l, n, newBank(), store, func(c *holdfast.Config) { c.Entities = types })
}

type limitError struct {
	Limit int
	cause error
}

func (e *limitError) Error() string { return fmt.Sprint("over ", e.Limit, ": ", e.cause) }
func (e *limitError) Unwrap() error { return e.cause }

func TestErrorsAndLimitsOnEveryNode(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		errFull, errBroken := sharding.Reject("full"), errors.New("scale is broken")
		lifts := persistence.NewState[json.RawMessage]("lift")
		fail := persistence.Query(lifts, "fail", func(_ json.RawMessage, reject bool) (int, error) {
			if reject {
				return 0, &limitError{8, errFull}
			}
			return 0, &limitError{8, errBroken}
		})
		set := persistence.Update(lifts, "set", func(_, next json.RawMessage) (json.RawMessage, error) {
			return json.RawMessage("[" + string(next) + "]"), nil
		}, func(s json.RawMessage) string { return strings.Repeat("x", len(s)*len(s)/100) })
		store := memory.New()
		for i, n := range startWithTypes(t, l, 3, store, lifts) {
			ctx := within(t, time.Minute)
			for reject, want := range map[bool]error{true: errFull, false: errBroken} {
				_, err := fail.Ask(ctx, n, "a", reject)
				if _, typed := errors.AsType[*limitError](err); typed || !errors.Is(err, want) || errors.Is(err, context.Canceled) {
					t.Errorf("node %d: got %#v, want an error that matches only %q and has no custom type", i, err, want)
				}
			}

			nested := func(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }
			for _, tt := range []struct {
				name, request string
				want          sharding.Code
			}{
				{"deep request", nested(10_000), sharding.Malformed},
				{"deep state", nested(9900), sharding.Malformed},
				{"large request", `"` + strings.Repeat("x", sharding.MaxPayload) + `"`, sharding.TooLarge},
				{"large reply", `"` + strings.Repeat("x", 20_000) + `"`, sharding.TooLarge},
			} {
				if _, err := set.Ask(ctx, n, "a", json.RawMessage(tt.request)); sharding.CodeOf(err) != tt.want {
					t.Errorf("node %d, %s: got %.200v, want code %s", i, tt.name, err, tt.want)
				}
			}
		}

		if r, err := lifts.Load(t.Context(), store, "a"); r.Seq != 0 || err != nil {
			t.Errorf("got revision %d, %v; want nothing stored", r.Seq, err)
		}
	})
}

// Commands run alone and in batches. Each rejection has modified the state in place.
func TestRejectionLeavesNoChange(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		type counts = map[string]int
		shelves := persistence.NewType("shelf", func(s counts, item string) counts {
			if s == nil {
				s = counts{}
			}
			s[item]++
			return s
		})
		shelves.SnapshotEvery = 7
		put := persistence.Handle(shelves, "put", func(s counts, item string) ([]string, error) {
			switch item {
			case "piano":
				s[item]++
				return nil, sharding.Reject("too-heavy")
			case "sofa":
				return nil, sharding.Reject("too-wide")
			}
			return []string{item}, nil
		}, func(s counts) counts { return s })
		store := memory.New()
		n, ctx := startWithTypes(t, l, 1, store, shelves)[0], within(t, time.Minute)
		must(t, put, ctx, n, "a", "book")
		var callers sync.WaitGroup
		for range 8 {
			callers.Go(func() {
				for i := range 30 {
					item := []string{"sofa", "book", "piano"}[i%3]
					got, err := put.Ask(ctx, n, "a", item)
					if (item == "book" && (err != nil || len(got) != 1)) || (item != "book" && sharding.CodeOf(err) != sharding.Rejected) {
						t.Errorf("%s: got %v, %v", item, got, err)
					}
				}
			})
		}

		callers.Wait()
		if r, err := shelves.Load(ctx, store, "a"); len(r.State) != 1 || r.State["book"] != 81 || err != nil {
			t.Errorf("got %v, %v; want 81 books", r.State, err)
		}
	})
}

// Apply reuses the slice that the event refers to. The reply, the effect and the
// journal must all see the event as the command returned it.
func TestEventSharesMemoryWithState(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		type event struct{ Added, Shipped []string }
		depots := persistence.NewType("depot", func(s []string, e event) []string {
			if len(e.Shipped) > 0 {
				clear(s)
				clear(e.Shipped)
				s = s[:0]
			}
			return append(s, e.Added...)
		})
		var seen []string
		persistence.Effect(depots, func(_ context.Context, _ persistence.Result[[]string], events []event) { seen = events[0].Shipped })
		ship := persistence.HandleDone(depots, "ship", func(_ context.Context, r persistence.Result[[]string], added []string) ([]event, error) {
			return []event{{Shipped: r.State}, {Added: added}}, nil
		}, func(d persistence.Done[[]string, event, []string]) []string { return d.Events[0].Shipped })
		store := memory.New()
		n, ctx := startWithTypes(t, l, 1, store, depots)[0], within(t, time.Minute)
		must(t, ship, ctx, n, "d", []string{"a", "b"})
		reply, err := ship.Ask(ctx, n, "d", []string{"c"})
		for rec, errRead := range depots.History(ctx, store, "d", 2) {
			if got := fmt.Sprint(reply, seen, rec.Event.Shipped, err, errRead); got != "[a b] [a b] [a b] <nil> <nil>" {
				t.Errorf("got reply, effect, journal and errors %s, want [a b] three times", got)
			}
			return
		}
		t.Error("the event was not stored")
	})
}

func TestLossySnapshotIsSkipped(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		notes := persistence.NewType("note", func(_ valuetest.Stamped, text string) valuetest.Stamped { return valuetest.Stamped{Note: text} })
		notes.SnapshotEvery = 1
		write := persistence.Handle(notes, "write", func(_ valuetest.Stamped, text string) ([]string, error) { return []string{text}, nil },
			func(valuetest.Stamped) bool { return true })
		var log bytes.Buffer
		store := memory.New()
		n := startClusterWith(t, l, 1, newBank(), store, func(c *holdfast.Config) {
			c.Entities, c.Logger = []sharding.Entity{notes}, slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		})[0]
		must(t, write, within(t, time.Minute), n, "a", "milk")
		if err := n.Shutdown(within(t, time.Minute)); err != nil {
			t.Fatal(err)
		}
		if r, err := notes.Load(t.Context(), store, "a"); r.State.Note != "milk" || err != nil {
			t.Errorf("got %q, %v; want milk", r.State.Note, err)
		}
		if !strings.Contains(log.String(), "embeds time.Time") || !strings.Contains(log.String(), "field Note") {
			t.Errorf("got the log %s, want warnings about the type and the snapshot", &log)
		}
	})
}
