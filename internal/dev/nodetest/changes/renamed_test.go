package changes_test

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	_ "github.com/holdfast-go/holdfast/persistence/journal/sqlite" // the driver
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

func newCounters[E any](name string) (*persistence.Type[int, E], sharding.Method[E, int]) {
	typ := persistence.NewType(name, func(n int, _ E) int { return n + 1 })
	typ.Shards = 4
	return typ, persistence.Handle(typ, "count", func(_ int, e E) ([]E, error) { return []E{e}, nil }, func(n int) int { return n })
}

// unlisted hides the optional interfaces of a store. DynamoDB cannot list its types quickly either.
type unlisted struct{ journal.Journal }

func TestRenamedTypeDoesNotStart(t *testing.T) {
	type (
		visit struct{ Page, Referrer string }
		sale  struct{ Cents int }
	)
	visits, count := newCounters[visit]("visits")
	views, _ := newCounters[visit]("views")
	kept, countKept := newCounters[visit]("views")
	kept.Formerly = "visits"
	sales, _ := newCounters[sale]("sales")

	for _, lists := range []bool{true, false} {
		inWorld(t, func(w *world) {
			if !lists {
				w.store = unlisted{w.store}
			}
			w.deploy(release(visits), func(ctx context.Context, n *holdfast.Node) { must(count.Ask(ctx, n, "a", visit{})) })

			var err error
			for range 2 { // a restart does not help
				err = w.try(release(views), nil)
				if holdfast.ExitCode(err) != 13 || !strings.Contains(err.Error(), `set Formerly to "visits"`) {
					w.Fatalf("got %v, want the exit code 13 and the remedy", err)
				}
			}

			w.deploy(release(kept), func(ctx context.Context, n *holdfast.Node) {
				if got := must(countKept.Ask(ctx, n, "a", visit{})); got != 2 {
					w.Errorf("with Formerly: got %d, want 2", got)
				}
			})
			w.deploy(release(sales), nil)

			confirmed := release(views)
			_, confirmation, _ := strings.Cut(err.Error(), "HOLDFAST_ACCEPT_CHANGES=")
			confirmed.AcceptChanges = []string{confirmation}
			w.deploy(confirmed, nil)
			w.deploy(release(views), nil)
		})
	}
}

func TestChangedViews(t *testing.T) {
	type visit struct{ Page string }
	visits, count := newCounters[visit]("visits")
	file := filepath.Join(t.TempDir(), "views.db")

	inWorld(t, func(w *world) {
		db := must(sql.Open("sqlite", file))
		defer func() { check(db.Close()) }()
		pages := func(version int, columns string) sharding.Entity {
			return projection.New(projection.Config[visit, *sql.Tx]{
				Name: "pages", Version: version, Source: visits, View: projection.SQLite(db),
				Schema: []string{fmt.Sprintf("CREATE TABLE pages%d (%s)", version, columns)},
				Handle: func(context.Context, *sql.Tx, projection.Envelope[visit]) error { return nil },
			})
		}
		build := func(ctx context.Context, n *holdfast.Node) {
			must(count.Ask(ctx, n, "a", visit{}))
			time.Sleep(20 * time.Second)
		}

		first, edited, second := pages(1, "a TEXT"), pages(1, "a TEXT, b TEXT"), pages(2, "a TEXT, b TEXT")
		w.deploy(release(visits, first), build)
		for want, view := range map[string]sharding.Entity{"": first, "pages/startup/Schema": edited} {
			if got, out := w.failures(w.Context(), release(visits, view), holdfast.CheckOptions{}); got != want {
				w.Errorf("got the failures %q, want %q:\n%s", got, want, out)
			}
		}

		if err := w.try(release(visits, second), nil); holdfast.ExitCode(err) != 13 || !strings.Contains(err.Error(), "miss rows") {
			w.Errorf("without the active version: got %v, want the exit code 13", err)
		}
		w.deploy(release(visits, first, second), build)
		w.deploy(release(visits, second), nil)
	})
}
