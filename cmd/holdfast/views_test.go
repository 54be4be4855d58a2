package main

import (
	"context"
	"database/sql"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

type placed struct{ Amount int }

func TestViewsCommandsOnRunningNode(t *testing.T) {
	slowtest.Skip(t)
	db, err := sqlite.OpenView(t.Context(), filepath.Join(t.TempDir(), "view.db"))
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = db.Close() })
	orders := persistence.NewType("order", func(n int, e placed) int { return n + e.Amount })
	place := persistence.Handle(orders, "place", func(_, n int) ([]placed, error) { return []placed{{n}}, nil }, func(n int) int { return n })
	var resets atomic.Int64
	cfg := projection.Config[placed, *sql.Tx]{
		Name: "open/orders", Source: orders, View: projection.SQLite(db), RetryTo: 50 * time.Millisecond,
		Handle: func(context.Context, *sql.Tx, projection.Envelope[placed]) error { return nil },
	}
	one := projection.New(cfg)
	cfg.Version, cfg.Reset = 2, func(context.Context, *sql.Tx) error { resets.Add(1); return nil }
	cfg.Handle = func(context.Context, *sql.Tx, projection.Envelope[placed]) error { return errors.New("no such column") }
	node, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "shop", Entities: []sharding.Entity{orders, one, projection.New(cfg)}, Journal: memory.New(),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, DrainIdle: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
		Management: holdfast.Management{Tokens: []string{testToken}},
		Timing:     patienttest.Timing(), Shutdown: patienttest.Shutdown(),
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = node.Shutdown(context.Background()) })
	t.Setenv("HOLDFAST_URL", node.ManagementAddr())
	t.Setenv("HOLDFAST_TOKEN", testToken)
	listed := func(want string) {
		t.Helper()
		last := ""
		waittest.Until(t, want, func() bool {
			_, out, errOut := play("views", "list")
			out += errOut
			if out != last {
				t.Log(out)
				last = out
			}
			return strings.Contains(strings.Join(strings.Fields(out), " "), want)
		})
	}
	try := func(code int, want string, args ...string) {
		t.Helper()
		if got, out, errOut := play(append([]string{"views"}, args...)...); got != code || !strings.Contains(out+errOut, want) {
			t.Errorf("%v: got exit code %d and %s%s, want %d and %q", args, got, out, errOut, code, want)
		}
	}
	listed("open/orders/v2 order yes 0 0s 0 running")
	if _, err := place.Ask(t.Context(), node, "it's 1", 1); err != nil {
		t.Fatal(err)
	}

	listed(`holdfast views skip open/orders/v2 'it'\''s 1' 1`)
	try(exitUsage, "choose one of: open/orders/v1, open/orders/v2", "skip", "open/orders", "it's 1", "1")
	try(exitUsage, "has no view", "rebuild", "orders")
	try(exitFailure, "not stuck", "skip", "open/orders/v2", "it's 1", "2")
	try(0, "Done", "skip", "open/orders/v2", "it's 1", "1")
	listed("open/orders/v2 order yes 0 0s 1 running")

	try(0, "Done: open/orders/v1 is the active version", "activate", "open/orders/v1")
	try(exitFailure, "Config.Reset", "rebuild", "open/orders/v1")
	try(0, "Planned", "rebuild", "open/orders/v2", "--dry-run")
	try(0, "Done", "rebuild", "open/orders/v2")
	listed("building, stuck")
	try(exitFailure, "still being built", "activate", "open/orders/v2")
	if got := resets.Load(); got != 1 {
		t.Errorf("got %d calls of Reset, want 1", got)
	}

	t.Setenv("HOLDFAST_TOKEN", "")
	try(exitFailure, "not allowed", "activate", "open/orders/v1")

	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+node.ManagementAddr()+"/metrics", nil)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close() //nolint:errcheck // it is only read

	metrics, _ := io.ReadAll(resp.Body)
	if want := `holdfast_view_lag_seconds{holdfast_view="open/orders",holdfast_view_version="1"`; !strings.Contains(string(metrics), want) {
		t.Errorf("the metrics lack %s", want)
	}
}

func TestViewStateShowsProgress(t *testing.T) {
	got := viewState(&httpapi.ProjectionStatus{Defect: "gaps", Building: &httpapi.ProjectionProgress{Handled: 250, Total: 1000, RemainingMs: 90_400}})
	if want := "building, 25% of about 1000 events, 1m30s left, incomplete (gaps)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A held reaction makes no progress, and must not look like a view that is being built.
func TestViewListingOmitsReactions(t *testing.T) {
	got := viewListing([]httpapi.ProjectionStatus{{Name: "mail", Reaction: true, Building: &httpapi.ProjectionProgress{Total: 1000}}})
	if strings.Contains(got, "building") || !strings.Contains(got, "mail is a reaction") {
		t.Errorf("got %q, want only a note", got)
	}
}

// After a restore, valid events conflict with the rows of lost ones. Skipping them would lose more data.
func TestViewNotesRecommendRebuildFirst(t *testing.T) {
	got := viewNotes(&httpapi.ProjectionStatus{
		Name: "lines", Version: 1, Defect: "ahead-of-backup",
		Slices: []httpapi.ProjectionSlice{{Stuck: "duplicate key", StuckEntity: "a", StuckSeq: 2}},
	})
	before, _, ok := strings.Cut(got, "holdfast views skip")
	if !ok || !strings.Contains(before, "holdfast views rebuild lines/v1") || !strings.Contains(before, "before you skip") {
		t.Errorf("got %q, want the rebuild and a warning before the skip", got)
	}
}
