package app_test

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// With --setup, the program's views use a temporary file, but the active version comes from the deployed database.
func TestCheckStoreFindsMissingActiveView(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a journal.sqlite")
	store, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // it is empty

	check := func(versions ...int) string {
		p := app.Program{Config: holdfast.Config{Cluster: "shop"}, Setup: func(ctx context.Context, env *app.Env) error {
			_, view, err := env.OpenView(ctx)
			carts := persistence.NewType("cart", func(sum, n int) int { return sum + n })
			env.Config.Entities = []sharding.Entity{carts}
			for _, v := range versions {
				env.Config.Entities = append(env.Config.Entities, projection.New(projection.Config[int, *sql.Tx]{
					Name: "totals", Version: v, Source: carts, View: view,
					Schema: []string{fmt.Sprintf("CREATE TABLE totals%d (n INTEGER)", v)},
					Handle: func(context.Context, *sql.Tx, projection.Envelope[int]) error { return nil },
				}))
			}
			return err
		}}
		var out strings.Builder
		p.Run(t.Context(), []string{"check-store", "--setup", "--store=sqlite://" + filepath.ToSlash(path)}, &out, &out)
		return out.String()
	}

	const passed, failed = "Failures: 0.", "FAIL totals/startup/Version"
	if got := check(2); !strings.Contains(got, passed) {
		t.Errorf("without deployed views: got %q, want %q", got, passed)
	}
	if files, _ := filepath.Glob(path + ".views*"); len(files) > 0 {
		t.Errorf("got %q, want no new files", files)
	}

	db, err := sqlite.OpenView(t.Context(), path+".views")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close() //nolint:errcheck // the test has finished
	if _, err := projection.SQLite(db).Switch(t.Context(), "totals", 1); err != nil {
		t.Fatal(err)
	}

	if got := check(2); !strings.Contains(got, failed) {
		t.Errorf("without the active version: got %q, want %q", got, failed)
	}
	if got := check(1, 2); !strings.Contains(got, passed) {
		t.Errorf("with both versions: got %q, want %q", got, passed)
	}

	if _, err := db.ExecContext(t.Context(), "ALTER TABLE holdfast_projection_active RENAME COLUMN version TO unreadable"); err != nil {
		t.Fatal(err)
	}
	if got, want := check(2), "totals/unchecked/Version"; !strings.Contains(got, want) {
		t.Errorf("with an unreadable table: got %q, want %q", got, want)
	}
}
