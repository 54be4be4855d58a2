package projection_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/internal/handling"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// A new version that skips events because of records without a view must not replace the active one. A version that
// has caught up finds such records after a redelivery, which is harmless.
func TestUnownedRecords(t *testing.T) {
	for _, c := range []struct {
		skips  uint64
		defect projection.Defect
		active int
	}{{1, "old-records", 1}, {2, "", 2}} {
		l, db := memoryRig(t)
		l.deposit("a", 1)
		view := projection.SQLite(db)
		if _, err := view.Switch(t.Context(), "totals", 1); err != nil {
			t.Fatal(err)
		}

		cfg := fast(projection.Config[Deposited, *sql.Tx]{
			Version: 2, View: view,
			Handle: func(ctx context.Context, _ *sql.Tx, e projection.Envelope[Deposited]) error {
				if got := handling.Of(ctx).Name; got != "totals/v2" {
					t.Errorf("the handler runs for %q, want totals/v2", got)
				}
				handling.Of(ctx).SkippedUnowned.Store(e.Seq == c.skips)
				return nil
			},
		})
		cfg.Source = l.typ
		logged := &records{}
		b := bind(t, cfg, l.store, persistence.BindOptions{Logger: logged.logger()})
		start(t, b, process(0, 1, 1))
		logged.await(t, "projection has caught up")
		l.deposit("a", 1)
		if s := awaitEvents(t, b, process(0, 1, 1), 2); s.Defect != c.defect || s.Active != c.active {
			t.Errorf("%+v: got defect %q and active version %d", c, s.Defect, s.Active)
		}
	}
}
