package app_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// An import leaves its views complete, also if it has replaced a history, and does not start next to a running node.
func TestImportCommand(t *testing.T) {
	slowtest.Skip(t)
	counters := persistence.NewType("counter", func(sum, n int) int { return sum + n })
	counters.Role = "counting"
	persistence.Query(counters, "get", func(sum int, _ struct{}) (int, error) { return sum, nil })

	var flags struct {
		Snapshot int `arg:"--snapshot"`
	}
	var failure error
	importSnapshot := func(ctx context.Context, node *holdfast.Node, _ io.Writer) error {
		_, err := persistence.Import(ctx, node, counters, func(yield func(persistence.Imported[int], error) bool) {
			n := flags.Snapshot
			yield(persistence.Imported[int]{ID: "a", Seq: uint64(n), Time: time.Unix(1, 0), Events: []int{n}, Start: true}, nil)
		})
		return errors.Join(err, failure)
	}
	p := app.Program{
		Config:   holdfast.Config{Cluster: "shop"},
		Commands: []app.Command{{Name: "import", Flags: &flags, Import: importSnapshot}},
		Setup: func(ctx context.Context, env *app.Env) error {
			_, view, err := env.OpenView(ctx)
			env.Config.Entities = []sharding.Entity{counters, projection.New(projection.Config[int, *sql.Tx]{
				Name: "added", Source: counters, View: view, Schema: []string{`CREATE TABLE added (n BIGINT)`},
				Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[int]) error {
					_, err := tx.ExecContext(ctx, `INSERT INTO added VALUES ($1)`, e.Event)
					return err
				},
				Reset: func(ctx context.Context, tx *sql.Tx) error {
					_, err := tx.ExecContext(ctx, `DELETE FROM added`)
					return err
				},
			})}
			return err
		},
	}

	ctx, file := t.Context(), filepath.Join(t.TempDir(), "journal")
	run := func(snapshot int) (code int, output string) {
		var stderr strings.Builder
		code = p.Run(ctx, []string{"import", "--store", open.FileURL(file), "--snapshot", fmt.Sprint(snapshot)}, t.Output(), &stderr)
		return code, stderr.String()
	}
	for _, snapshot := range []int{10, 30, 35} {
		// If an import fails after it has replaced a history, the next one has nothing to add, but must rebuild the view.
		if snapshot == 35 {
			failure = errors.New("the source is unavailable")
			if code, output := run(snapshot); code != 1 || !strings.Contains(output, "repeat the import") {
				t.Fatalf("got the exit code %d and %q, want the advice to repeat the import", code, output)
			}
			failure = nil
		}

		if code, output := run(snapshot); code != 0 {
			t.Fatalf("got the exit code %d: %s", code, output)
		}
		var sum int
		db := faulttest.Must(sqlite.OpenView(ctx, file+".views"))
		if err := db.QueryRowContext(ctx, `SELECT sum(n) FROM added`).Scan(&sum); err != nil || sum != snapshot {
			t.Errorf("the view has the sum %d, %v, want %d", sum, err, snapshot)
		}
		_ = db.Close()
	}

	store := faulttest.Must(open.Open(ctx, open.FileURL(file), open.Config{}))
	defer func() { _ = store.Close() }()
	node := faulttest.Must(holdfast.Start(ctx, holdfast.Config{
		Cluster: "shop", Entities: []sharding.Entity{counters}, Roles: []string{"counting"}, Journal: store, ClusterPort: -1, ManagementPort: -1,
	}))
	defer func() { _ = node.Shutdown(context.WithoutCancel(ctx)) }()
	if code, output := run(40); code != 1 || !strings.Contains(output, "stop all its nodes") {
		t.Errorf("got the exit code %d and %q, want the advice to stop the service", code, output)
	}
	if past := fmt.Sprint(node.Problems(ctx).Past); strings.Contains(past, "were down") {
		t.Errorf("got the incidents %s, want no outage after an import", past)
	}
}
