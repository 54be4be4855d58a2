package privacy_test

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/workflow"
)

// checkReadOnly fails if a read-only management route, function or command changes a store. dump returns the
// store's raw rows. url is empty for a store that only this process can open.
func checkReadOnly(t *testing.T, url string, connect func() journal.Journal, dump func() []string) {
	if testing.Short() {
		t.Skip("builds the holdfast command")
	}
	people := persistence.NewType("person", func(_, p person) person { return p })
	people.Shards = 1
	register := persistence.Handle(people, "register", func(_, p person) ([]person, error) { return []person{p}, nil }, func(person) bool { return true })
	letters := workflow.New("letter", func(context.Context, *workflow.Run, int) (int, error) { return 0, nil })
	letters.Shards = 1
	view := projection.New(projection.Config[person, projection.NoTx]{
		Name: "mailing", Source: people, View: projection.Idempotent(nil),
		Handle: func(context.Context, projection.NoTx, projection.Envelope[person]) error { return nil },
	})
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, quiet := t.Context(), slog.New(slog.DiscardHandler)
	stores := []journal.Journal{connect(), connect()}
	first, stop := start(t, stores[0], quiet, people, letters, view)
	must(register.Ask(ctx, first, eve, person{Email: secret}))
	must(letters.Run(ctx, first, eve, 0))
	waitUntilActive(t, first)
	stop()

	// This node has claimed the person's shard, but has not loaded the person.
	n, stop := start(t, stores[1], quiet, people, letters, view)
	must(register.Ask(ctx, n, "acme/other", person{}))
	// The workflow routes query running entities. Like any first call, the first query claims the entity.
	base := "http://" + n.ManagementAddr()
	for _, path := range []string{"/workflows", "/workflows/letter/acme%2Feve"} {
		managementRequest{method: "GET", url: base + path}.asOperator(t)
	}

	// The node and its store write these rows in the background.
	background := []string{record.RemindersSuffix, record.PositionsSuffix, "%claim/", "claim:", "lease", "meta: marks"}
	rows := func() []string {
		return slices.Sorted(slices.Values(slices.DeleteFunc(dump(), func(row string) bool {
			return slices.ContainsFunc(background, func(name string) bool { return strings.Contains(row, name) })
		})))
	}
	after := rows()
	unchanged := func(what string, read func()) {
		t.Helper()
		before := after
		read()
		after = rows()
		if len(before) == 0 || !slices.Equal(before, after) {
			added := slices.DeleteFunc(slices.Clone(after), func(row string) bool { return slices.Contains(before, row) })
			t.Errorf("%s has changed the store from %d to %d rows, and written %q", what, len(before), len(after), added)
		}
	}
	for _, q := range managementRequests(t, n) {
		if q.readOnly {
			unchanged(q.method+" "+q.url, func() { q.asOperator(t) })
		}
	}

	for _, path := range []string{"/cluster/entity?type=person&id=nobody", "/workflows/letter/nobody", "/workflows/letter/nobody/history"} {
		unchanged(path, func() {
			if status, body := send(t, "GET", base+path, "", "Authorization", "Bearer "+token); status != 404 {
				t.Errorf("%s: got %d %s, want 404", path, status, body)
			}
		})
	}

	unchanged("reading a person without its entity", func() {
		must(people.Load(ctx, n.Journal(), eve))
		must(people.Erased(ctx, n.Journal(), eve))
		for _, err := range people.History(ctx, n.Journal(), eve, 0) {
			must(nil, err)
		}
		persistencetest.Find(t, secret, n.Journal()) //nolint:contextcheck // uses the context of t
	})
	stop()

	if url == "" {
		return
	}

	// An open store would continue to write its marks every minute.
	for _, store := range stores {
		must(nil, store.Close())
	}
	// The other read-only commands use the management routes.
	background = nil
	after = rows()
	program, out := buildtest.Program(t, "cmd/holdfast"), t.TempDir()
	for _, args := range [][]string{
		{"journal", "inspect", url},
		{"journal", "inspect", url, "--type", "person", "--id", eve},
		{"journal", "verify", url},
		{"journal", "export", url, "--force", "--out", filepath.Join(out, "export.jsonl")},
		{"journal", "copy", url, open.FileURL(filepath.Join(out, "copy.db")), "--force"},
		{"journal", "inspect", url, "--type", "person", "--id", eve, "--until", "2200-01-01T00:00:00Z"},
	} {
		unchanged(strings.Join(args, " "), func() {
			if text, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil {
				t.Errorf("%q: %v\n%s", args, err, text)
			}
		})
	}
}

// waitUntilActive waits for the last write of a new view that is not a position.
func waitUntilActive(t *testing.T, n *holdfast.Node) {
	t.Helper()
	waittest.Until(t, "the view is active", func() bool {
		s, err := n.Projections()[0].Status(t.Context())
		return err == nil && s.Active > 0
	})
}

// connector returns a function that opens a store as a new process would.
func connector(t *testing.T, url string) func() journal.Journal {
	return func() journal.Journal {
		store, err := open.Open(t.Context(), url, open.Config{Create: true})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = store.Close() })
		return store
	}
}

// dumpSQL returns the rows of the tables that a query lists, each preceded by the table's name.
func dumpSQL(t *testing.T, db *sql.DB, tables string) (out []string) {
	t.Helper()
	for _, table := range query(t, db, tables) {
		for _, row := range query(t, db, "SELECT * FROM "+table) {
			out = append(out, table+": "+row)
		}
	}
	return out
}

func query(t *testing.T, db *sql.DB, text string) (out []string) {
	t.Helper()
	rows, err := db.QueryContext(t.Context(), text)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close() //nolint:errcheck // Err has the error

	columns, _ := rows.Columns()
	values, into := make([]sql.NullString, len(columns)), make([]any, len(columns))
	for i := range values {
		into[i] = &values[i]
	}

	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			t.Fatal(err)
		}
		var fields []string
		for _, v := range values {
			fields = append(fields, v.String)
		}
		out = append(out, strings.Join(fields, " "))
	}

	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return out
}

// audited is a store in memory that lists its writes.
type audited struct {
	*memory.Store

	mu     sync.Mutex
	writes []string
}

func (a *audited) add(what any) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.writes = append(a.writes, fmt.Sprint(len(a.writes), what))
}

func (a *audited) Claim(ctx context.Context, s journal.Shard, generation, epoch uint64, owner string) (journal.Token, error) {
	a.add(s)
	return a.Store.Claim(ctx, s, generation, epoch, owner)
}

func (a *audited) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	for i := range batch {
		a.add(batch[i].Stream)
	}
	return a.Store.Append(ctx, batch)
}

func TestReadingWritesNothingInMemory(t *testing.T) {
	store := &audited{Store: memory.New()}
	checkReadOnly(t, "", func() journal.Journal { return store }, func() []string {
		store.mu.Lock()
		defer store.mu.Unlock()
		return slices.Clone(store.writes)
	})
}

func TestReadingWritesNothingOnSQLite(t *testing.T) {
	slowtest.Long(t)
	path := filepath.Join(t.TempDir(), "journal.db")
	db, err := sql.Open("sqlite", "file:"+path+"?mode=ro&_pragma=busy_timeout(60000)")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close() //nolint:errcheck // it was only read
	url := open.FileURL(path)
	checkReadOnly(t, url, connector(t, url), func() []string { return dumpSQL(t, db, `SELECT name FROM sqlite_master WHERE type = 'table'`) })
}
