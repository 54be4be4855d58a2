package bench

import (
	"context"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
)

// document is a state with a large text and a counter.
type document struct {
	Text  string
	Edits int
}

// edited replaces the text of a document unless it is empty.
type edited struct{ Text string }

func (d document) apply(e edited) document {
	d.Edits++
	if e.Text != "" {
		d.Text = e.Text
	}
	return d
}

// BenchmarkLargeState compares a small change of a 100 kB entity in SQLite as a durable state, which is rewritten
// completely, and as an event.
func BenchmarkLargeState(b *testing.B) {
	store, err := sqlite.Open(b.Context(), sqlite.Config{Path: filepath.Join(b.TempDir(), "journal.db")})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = store.Close() })
	edits := func(d document) int { return d.Edits }
	states, events := persistence.NewState[document]("state"), persistence.NewType("events", document.apply)
	update := persistence.Handle(states, "edit", func(d document, e edited) ([]document, error) { return []document{d.apply(e)}, nil }, edits)
	edit := persistence.Handle(events, "edit", func(_ document, e edited) ([]edited, error) { return []edited{e}, nil }, edits)
	node, err := holdfast.Start(b.Context(), holdfast.Config{
		Cluster: "bench", Entities: []sharding.Entity{states, events}, Journal: store,
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, DrainIdle: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		b.Fatal(err)
	}

	b.Cleanup(func() { _ = node.Shutdown(context.Background()) })
	side := func(name string, m sharding.Method[edited, int]) turns.Side {
		if _, err := m.Ask(b.Context(), node, "a", edited{strings.Repeat("x", 100_000)}); err != nil {
			b.Fatal(err)
		}
		return turns.Side{Name: name, Run: func(d time.Duration) float64 {
			return turns.Callers(b, 1, d, func(int, int) error { _, err := m.Ask(b.Context(), node, "a", edited{}); return err })
		}}
	}
	sides := []turns.Side{side("durable state", update), side("events", edit)}
	for b.Loop() {
		b.ReportMetric(turns.Compare(b, turns.Pace{Rounds: 5, Turn: 500 * time.Millisecond}, sides...).Ratio[1], "events-by-state")
	}
	b.ReportMetric(0, "ns/op") // meaningless: an iteration is a whole comparison
}
