package nodetest_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// purse is an account that can be told to save by itself.
type (
	purse  struct{ Total, Planned int }
	change struct{ By, Plan int }
)

type purses struct {
	*persistence.Type[purse, change]
	add, plan sharding.Method[int, int]
}

func newPurses(fired chan<- string) purses {
	t := persistence.NewType("purse", func(p purse, c change) purse { return purse{p.Total + c.By, p.Planned + c.Plan} })
	total := func(p purse) int { return p.Total }
	persistence.Remind(t, func(p purse) []persistence.Reminder {
		if p.Planned == 0 {
			return nil
		}
		return []persistence.Reminder{{Name: "save", Due: time.Unix(int64(p.Planned), 0)}}
	}, func(_ context.Context, r persistence.Result[purse], _ persistence.Reminder) ([]change, error) {
		fired <- r.ID
		return []change{{By: 1000, Plan: -r.State.Planned}}, nil
	})
	return purses{
		Type: t,
		add:  persistence.Handle(t, "add", func(_ purse, n int) ([]change, error) { return []change{{By: n}}, nil }, total),
		plan: persistence.Handle(t, "plan", func(_ purse, at int) ([]change, error) { return []change{{Plan: at}}, nil }, total),
	}
}

// A running store is backed up, goes on, is lost and replaced by the backup.
func TestRestoredBackupServesAllData(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		dir := t.TempDir()
		path, backup := filepath.Join(dir, "journal.db"), filepath.Join(dir, "backup.db")
		view, err := sqlite.OpenView(t.Context(), filepath.Join(dir, "view.db"))
		if err != nil {
			t.Fatal(err)
		}

		t.Cleanup(func() { _ = view.Close() })
		if _, err := view.ExecContext(t.Context(), "CREATE TABLE total (id TEXT PRIMARY KEY, total INTEGER)"); err != nil {
			t.Fatal(err)
		}
		fired := make(chan string, 10)
		begin := func() (*sqlite.Store, *holdfast.Node, purses) {
			t.Helper()
			store, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
			if err != nil {
				t.Fatal(err)
			}

			p := newPurses(fired)
			totals := projection.New(projection.Config[change, *sql.Tx]{
				Name: "totals", Source: p.Type, View: projection.SQLite(view), PollTo: 50 * time.Millisecond,
				Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[change]) error {
					_, err := tx.ExecContext(ctx, "INSERT INTO total VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET total = total + excluded.total", e.Entity, e.Event.By)
					return err
				},
			})

			n, err := holdfast.Start(l.On(within(t, 30*time.Second)), holdfast.Config{
				Cluster: "bank", Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
				Entities: []sharding.Entity{p.Type, totals}, DrainIdle: time.Millisecond, Logger: testLogger("bank"),
			})
			if err != nil {
				t.Fatal(err)
			}
			return store, n, p
		}
		ask := func(n *holdfast.Node, m sharding.Method[int, int], id, command string, v, want int) {
			t.Helper()
			if got, err := m.Ask(sharding.CommandID(within(t, 20*time.Second), command), n, id, v); err != nil || got != want {
				t.Fatalf("%s of %s: got %d, %v, want %d", command, id, got, err, want)
			}
		}
		wantView := func(id string, want int) {
			t.Helper()
			waittest.Until(t, fmt.Sprintf("the view has %d for %s", want, id), func() bool {
				got := -1
				if err := view.QueryRowContext(t.Context(), "SELECT total FROM total WHERE id = ?", id).Scan(&got); err != nil && !errors.Is(err, sql.ErrNoRows) {
					t.Fatal(err)
				}
				return got == want
			})
		}

		store, n, p := begin()
		ask(n, p.add, "a", "before", 1, 1)
		ask(n, p.plan, "saver", "plan", int(time.Now().Add(5*time.Second).Unix()), 0)
		db, err := sql.Open("sqlite", "file:"+path)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := db.ExecContext(t.Context(), "VACUUM INTO ?", backup); err != nil { // as sqlite3's .backup, of a cluster that runs
			t.Fatal(err)
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}

		for i := range 20 {
			ask(n, p.add, "lost", "after-"+string(rune('a'+i)), 1, i+1)
		}
		ask(n, p.add, "a", "after", 10, 11)
		wantView("lost", 20)
		wantView("a", 11)
		if err := errors.Join(n.Shutdown(within(t, 30*time.Second)), store.Close()); err != nil {
			t.Fatal(err)
		}

		for _, f := range []string{path + "-wal", path + "-shm"} {
			if err := os.Remove(f); err != nil && !errors.Is(err, os.ErrNotExist) {
				t.Fatal(err)
			}
		}

		if err := os.Rename(backup, path); err != nil {
			t.Fatal(err)
		}
		restored, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
		if err != nil {
			t.Fatal(err)
		}
		if changed, err := archive.Restored(t.Context(), restored); err != nil || len(changed) != 1 {
			t.Fatalf("got %+v, %v, want the voters of the backup gone", changed, err)
		}
		if err := restored.Close(); err != nil {
			t.Fatal(err)
		}

		for len(fired) > 0 { // what the lost history did
			<-fired
		}

		store, n, p = begin()
		ask(n, p.add, "a", "before", 1, 1) // it has run
		ask(n, p.add, "a", "after", 10, 11)
		ask(n, p.add, "new", "new", 5, 5)
		wantView("new", 5)
		wantView("a", 21) // what was lost still shows
		if id := <-fired; id != "saver" {
			t.Errorf("got a reminder of %s, want that of saver", id)
		}

		status, err := n.Projections()[0].Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		said := false
		for _, s := range status.Slices {
			said = said || !s.Restored.IsZero()
		}
		if !said {
			t.Error("the view does not say that its journal was restored")
		}
		if err := errors.Join(n.Shutdown(within(t, 30*time.Second)), store.Close()); err != nil {
			t.Fatal(err)
		}
	})
}
