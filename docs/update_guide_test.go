package docs_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// This file has the code that how-to/workflows.md and how-to/operate-a-cluster.md quote.

type customerState struct{ Plan, Country string }

var (
	customers = persistence.NewState[customerState]("customer")
	register  = persistence.Update(customers, "register",
		func(_, q customerState) (customerState, error) { return q, nil },
		func(customerState) struct{} { return struct{}{} })
)

// export writes one line of JSON for each customer that has no country.
func export(ctx context.Context, storeURL string, out io.Writer) (err error) {
	store, err := open.ForReading(ctx, storeURL)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()

	for page := (journal.IDPage{}); ; {
		page, err = journal.ListIDs(ctx, store, customers.Name(), "", page.Next, 100)
		if err != nil {
			return err
		}

		for _, id := range page.IDs {
			customer, err := customers.Load(ctx, store, id)
			if err != nil {
				return fmt.Errorf("customer %s: %w", id, err)
			}
			if customer.State.Country != "" {
				continue
			}
			if err := json.NewEncoder(out).Encode(map[string]any{"id": id, "state": customer.State}); err != nil {
				return err
			}
		}

		if page.Next == "" {
			return nil
		}
	}
}

// The export reads more than one page while a node has the store open.
func TestExportWhileNodeRuns(t *testing.T) {
	slowtest.Skip(t)
	url := open.FileURL(filepath.Join(t.TempDir(), "shop.db"))
	store := faulttest.Must(open.Open(t.Context(), url, open.Config{Create: true}))
	node := faulttest.Must(holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "shop", Entities: []sharding.Entity{customers}, Journal: store, Logger: slog.New(slog.DiscardHandler),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, DrainIdle: time.Millisecond,
		Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
	}))
	t.Cleanup(func() {
		if err := errors.Join(node.Shutdown(context.Background()), store.Close()); err != nil {
			t.Error(err)
		}
	})

	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()
	var want strings.Builder
	for i := range 110 {
		id, state := fmt.Sprintf("o%03d", i), customerState{"pro", "DE"}
		if i%3 == 0 {
			state.Country = ""
			fmt.Fprintf(&want, `{"id":%q,"state":{"Plan":"pro","Country":""}}`+"\n", id)
		}
		faulttest.Must(register.Ask(ctx, node, id, state))
	}

	var got strings.Builder
	if err := export(ctx, url, &got); err != nil || got.String() != want.String() {
		t.Errorf("got %v and:\n%s\nwant:\n%s", err, &got, &want)
	}
}

// A workflow that is in its first round during the update runs the new step in the two other rounds.
func TestUpdateGuideAddsStepToLoop(t *testing.T) {
	slowtest.Skip(t)
	mailboxes := persistence.NewState[string]("mailbox")
	notify := persistence.Update(mailboxes, "notify",
		func(rounds string, round int) (string, error) { return fmt.Sprint(rounds, round), nil },
		func(rounds string) string { return rounds })

	before := workflow.New("dunning", func(ctx context.Context, w *workflow.Run, _ string) (int, error) {
		for range 3 {
			if err := w.Sleep(ctx, time.Hour); err != nil {
				return 0, err
			}
		}
		return 0, nil
	})
	after := workflow.New("dunning", func(ctx context.Context, w *workflow.Run, customer string) (int, error) {
		for round := range 3 {
			if w.Changed(fmt.Sprint("notify-", round)) {
				if _, err := notify.Ask(ctx, w, customer, round); err != nil {
					return 0, err
				}
			}
			if err := w.Sleep(ctx, time.Hour); err != nil {
				return 0, err
			}
		}
		return 0, nil
	})

	holdfasttest.Run(t, strictConfig(mailboxes, before), func(c *holdfasttest.Cluster) {
		if err := before.Start(c.Context(), c.Node(0), "d1", "alice"); err != nil {
			c.Fatal(err)
		}
		time.Sleep(time.Minute)
		c.Replace(0, mailboxes, after)

		time.Sleep(2 * time.Hour)
		if got := faulttest.Must(mailboxes.Load(c.Context(), c.Journal(), "alice")).State; got != "12" {
			c.Errorf("got the rounds %q, want 12", got)
		}
	})
}

// After an update, a stored entity's reminder fires at its new time, without a call.
func TestUpdateGuideMovesReminders(t *testing.T) {
	slowtest.Skip(t)
	type trial struct{ Began, Ended time.Time }
	release := func(length time.Duration) (*persistence.Type[trial, trial], sharding.Method[time.Time, bool]) {
		trials := persistence.NewState[trial]("trial")
		persistence.Remind(trials, func(s trial) []persistence.Reminder {
			if s.Began.IsZero() || !s.Ended.IsZero() {
				return nil
			}
			return []persistence.Reminder{{Name: "end", Due: s.Began.Add(length)}}
		}, func(_ context.Context, r persistence.Result[trial], _ persistence.Reminder) ([]trial, error) {
			return []trial{{r.State.Began, r.Now}}, nil
		})
		begin := func(_ trial, at time.Time) (trial, error) { return trial{Began: at}, nil }
		return trials, persistence.Update(trials, "begin", begin, func(trial) bool { return true })
	}

	for _, length := range []time.Duration{5 * time.Minute, 15 * time.Minute} {
		before, begin := release(10 * time.Minute)
		after, _ := release(length)
		holdfasttest.Run(t, strictConfig(before), func(c *holdfasttest.Cluster) {
			faulttest.Must(begin.Ask(c.Context(), c.Node(0), "a", time.Now()))
			c.Replace(0, after)
			time.Sleep(16 * time.Minute)

			s := faulttest.Must(after.Load(c.Context(), c.Journal(), "a")).State
			if got := s.Ended.Sub(s.Began).Truncate(time.Minute); got != length {
				c.Errorf("the trial has lasted %v, want %v", got, length)
			}
		})
	}
}

func TestUpdateGuidesQuoteTestedCode(t *testing.T) {
	squeeze := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	source := squeeze(string(faulttest.Must(os.ReadFile("update_guide_test.go"))))
	for page, marker := range map[string]string{"workflows.md": "w.Changed(", "operate-a-cluster.md": "func export"} {
		blocks, _ := fences(t, "how-to/"+page, "go")
		i := slices.IndexFunc(blocks, func(b string) bool { return strings.Contains(b, marker) })
		if i < 0 || !strings.Contains(source, squeeze(blocks[i])) {
			t.Errorf("%s does not quote the tested code with %q", page, marker)
		}
	}
}
