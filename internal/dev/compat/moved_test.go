//go:build system || compat || record

package compat

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// saver is an account that can be told to save by itself.
type (
	saver struct{ Total, Planned int }
	saved struct{ By, Plan int }
)

type savers struct {
	*persistence.Type[saver, saved]
	add, plan sharding.Method[int, int]
}

// newSavers tells fired of each reminder. None fires before may is closed.
func newSavers(fired chan<- string, may <-chan struct{}) savers {
	t := persistence.NewType("saver", func(s saver, e saved) saver { return saver{s.Total + e.By, s.Planned + e.Plan} })
	total := func(s saver) int { return s.Total }
	persistence.Remind(t, func(s saver) []persistence.Reminder {
		if s.Planned == 0 {
			return nil
		}
		return []persistence.Reminder{{Name: "save", Due: time.Unix(int64(s.Planned), 0)}}
	}, func(ctx context.Context, r persistence.Result[saver], _ persistence.Reminder) ([]saved, error) {
		select {
		case <-may:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		fired <- r.ID
		return []saved{{By: 1000, Plan: -r.State.Planned}}, nil
	})
	return savers{
		Type: t,
		add:  persistence.Handle(t, "add", func(_ saver, n int) ([]saved, error) { return []saved{{By: n}}, nil }, total),
		plan: persistence.Handle(t, "plan", func(_ saver, at int) ([]saved, error) { return []saved{{Plan: at}}, nil }, total),
	}
}

// moving is a service whose journal is replaced while its view stays.
type moving struct {
	t     *testing.T
	view  *sql.DB
	fired chan string
	// backedUp is closed once there is a backup. A reminder that is due earlier must not be
	// over in it, however long it takes.
	backedUp chan struct{}

	savers
	node  *holdfast.Node
	store open.Store
}

func (m *moving) start(cluster, url string) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), waittest.Limit(m.t))
	defer cancel()
	var err error
	if m.store, err = open.Open(ctx, url, open.Config{Create: true}); err != nil {
		m.t.Fatal(err)
	}

	m.savers = newSavers(m.fired, m.backedUp)
	totals := projection.New(projection.Config[saved, *sql.Tx]{
		Name: "totals", Source: m.Type, View: projection.SQLite(m.view), PollTo: 50 * time.Millisecond,
		Schema: []string{"CREATE TABLE total (id TEXT PRIMARY KEY, total INTEGER)"},
		Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[saved]) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO total VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET total = total + excluded.total", e.Entity, e.Event.By)
			return err
		},
	})
	ports := porttest.Ports(m.t, 2)
	m.node, err = holdfast.Start(ctx, holdfast.Config{
		Cluster: cluster, Journal: m.store, Host: "127.0.0.1", ClusterPort: ports[0], ManagementPort: ports[1],
		Entities: []sharding.Entity{m.Type, totals}, DrainIdle: time.Millisecond,
		Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
	})
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *moving) stop() {
	m.t.Helper()
	if err := errors.Join(m.node.Shutdown(context.WithoutCancel(m.t.Context())), m.store.Close()); err != nil {
		m.t.Fatal(err)
	}
}

// ask sends a command with an id.
func (m *moving) ask(method sharding.Method[int, int], id, command string, v, want int) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), waittest.Limit(m.t))
	defer cancel()
	if got, err := method.Ask(sharding.CommandID(ctx, command), m.node, id, v); err != nil || got != want {
		m.t.Fatalf("%s of %s: got %d, %v, want %d", command, id, got, err, want)
	}
}

func (m *moving) wantView(id string, want int) {
	m.t.Helper()
	waittest.Until(m.t, "the view of "+id, func() bool {
		got := -1
		err := m.view.QueryRowContext(m.t.Context(), "SELECT total FROM total WHERE id = ?", id).Scan(&got)
		if err != nil && !errors.Is(err, sql.ErrNoRows) {
			m.t.Fatal(err)
		}
		return got == want
	})
}

// wantReminder waits for the reminder of an entity. A reminder fires at least once, so repeats of the previous one
// are ignored.
func (m *moving) wantReminder(want, previous string) {
	m.t.Helper()
	id := <-m.fired
	for id == previous {
		id = <-m.fired
	}
	if id != want {
		m.t.Errorf("got a reminder of %s, want one of %s", id, want)
	}
}

// restoredRenamedAndMoved backs a journal up while it is in use, loses it, goes on with
// the backup, gives the cluster another name, and moves to a file. backup copies the
// store as the tools of its database do, and returns the copy's URL.
func restoredRenamedAndMoved(t *testing.T, url string, backup func() string) {
	t.Helper()
	dir := t.TempDir()
	view, err := sqlite.OpenView(t.Context(), filepath.Join(dir, "view.db"))
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = view.Close() })
	m := &moving{t: t, view: view, fired: make(chan string, 10), backedUp: make(chan struct{})}
	plan := int(time.Now().Add(time.Hour).Unix())

	m.start("bank", url)
	m.ask(m.add, "a", "before", 1, 1)
	m.ask(m.plan, "later", "plan", plan, 0)
	m.ask(m.plan, "soon", "plan", int(time.Now().Add(time.Second).Unix()), 0)
	restored := backup()
	close(m.backedUp)
	m.ask(m.add, "a", "after", 10, 11)
	m.ask(m.add, "lost", "lost", 20, 20)
	m.wantView("lost", 20)
	m.wantView("a", 11)
	m.wantReminder("soon", "")
	m.stop()
	for len(m.fired) > 0 { // a repeated firing must not count as the one after the restore
		m.wantReminder("soon", "")
	}

	operate(t, "journal", "restored", restored)
	operate(t, "journal", "resume", restored)
	m.start("bank", restored)
	m.ask(m.add, "a", "before", 1, 1) // it has run
	m.ask(m.add, "a", "after", 10, 11)
	m.ask(m.add, "new", "new", 5, 5)
	m.wantView("new", 5)
	m.wantView("a", 21) // what was lost still shows
	m.wantReminder("soon", "")
	status, err := m.node.Projections()[0].Status(t.Context())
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

	m.stop()

	operate(t, "journal", "rename-cluster", "bank", "house", restored)
	m.start("house", restored)
	m.ask(m.add, "a", "after", 10, 11)
	m.ask(m.add, "a", "renamed", 1, 12)
	m.wantView("a", 22)
	m.ask(m.plan, "later", "sooner", int(time.Now().Unix())-plan, 0)
	m.wantReminder("later", "soon")
	m.ask(m.plan, "moved", "plan", int(time.Now().Add(2*time.Second).Unix()), 0)
	m.stop()

	file := "sqlite://" + filepath.Join(dir, "moved.db")
	operate(t, "journal", "copy", restored, file)
	operate(t, "journal", "resume", file)
	if m.view, err = sqlite.OpenView(t.Context(), filepath.Join(dir, "anew.db")); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = m.view.Close() }()

	m.start("house", file)
	m.ask(m.add, "a", "renamed", 1, 12)
	m.ask(m.add, "a", "moved", 1, 13)
	m.wantView("a", 13) // and nothing of what was lost
	m.wantView("new", 5)
	for id := ""; id != "moved"; { // it may have come before the copy
		id = <-m.fired
	}
	m.stop()
}

func TestRestoreRenameAndMoveInFile(t *testing.T) {
	slowtest.Skip(t)
	dir := t.TempDir()
	url, restored := "sqlite://"+filepath.Join(dir, "journal.db"), "sqlite://"+filepath.Join(dir, "restored.db")
	restoredRenamedAndMoved(t, url, func() string {
		db, err := sql.Open("sqlite", "file:"+strings.TrimPrefix(url, "sqlite://"))
		if err != nil {
			t.Fatal(err)
		}
		_, err = db.ExecContext(t.Context(), "VACUUM INTO ?", strings.TrimPrefix(restored, "sqlite://")) // as sqlite3's .backup
		if err := errors.Join(err, db.Close()); err != nil {
			t.Fatal(err)
		}
		return restored
	})
}
