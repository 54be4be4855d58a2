package nodetest_test

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

type (
	resident struct{ Mail, Notes string }
	moved    struct {
		Mail, Notes string
		Erased      bool
	}
)

// TestErasedPersonIsInNoFile has a node with a journal and a view in files. The address of one
// person goes through events, snapshots, replies, workflows that end before and after the person is
// erased, and the view, between those of others.
func TestErasedPersonIsInNoFile(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	const address = "eve.erase.me@example.com"
	dir := t.TempDir()
	files := func(name string) string { return filepath.Join(dir, name+"*") }
	store, err := sqlite.Open(t.Context(), sqlite.Config{Path: filepath.Join(dir, "journal.db")})
	if err != nil {
		t.Fatal(err)
	}

	views, err := sqlite.OpenView(t.Context(), filepath.Join(dir, "view.db"))
	if err != nil {
		t.Fatal(err)
	}

	people := persistence.NewType("resident", func(_ resident, e moved) resident { return resident{e.Mail, e.Notes} })
	people.SnapshotEvery = 2
	as := func(r resident) resident { return r }
	move := persistence.Handle(people, "move", func(_, r resident) ([]moved, error) { return []moved{{r.Mail, r.Notes, false}}, nil }, as)
	read := persistence.Query(people, "read", func(r resident, _ struct{}) (resident, error) { return r, nil })
	erase := persistence.Erase(people, "erase", func(resident, struct{}) ([]moved, error) { return []moved{{Erased: true}}, nil }, func(resident) struct{} { return struct{}{} })
	stay := workflow.Signal[int]("stay")
	visits := workflow.New("visit", func(ctx context.Context, w *workflow.Run, id string) (int, error) {
		r, err := read.Ask(ctx, w, id, struct{}{})
		if err == nil && strings.HasPrefix(w.ID(), "long") {
			_, err = stay.Receive(ctx, w, time.Hour)
		}
		return len(r.Mail), err
	})
	list := projection.New(projection.Config[moved, *sql.Tx]{
		Name: "addresses", Source: people, View: projection.SQLite(views), PollTo: 50 * time.Millisecond,
		Schema: []string{"CREATE TABLE address (person TEXT PRIMARY KEY, mail TEXT, notes TEXT)"},
		Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[moved]) error {
			if e.Event.Erased {
				_, err := tx.ExecContext(ctx, "DELETE FROM address WHERE person = ?", e.Entity)
				return err
			}
			_, err := tx.ExecContext(ctx, "INSERT OR REPLACE INTO address VALUES (?, ?, ?)", e.Entity, e.Event.Mail, e.Event.Notes)
			return err
		},
	})
	node, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "people", Entities: []sharding.Entity{people, visits, list}, Journal: store,
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
		Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
	})
	if err != nil {
		t.Fatal(err)
	}

	wait := func(what string, is func() bool) {
		t.Helper()
		for end := time.Now().Add(waittest.Limit(t)); !is(); {
			if time.Now().After(end) {
				t.Fatalf("it did not happen: %s", what)
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for round := range 4 {
		for _, who := range []string{"eve", "adam", "carl"} {
			mail := who + ".stays@example.com"
			if who == "eve" {
				mail = address
			}
			// Some need pages of their own, some share one.
			notes := strings.Repeat(mail+" ", 1+(round*67)%300)
			id := sharding.CommandID(t.Context(), fmt.Sprint("c", round))
			_, err := move.Ask(id, node, who, resident{mail, notes})
			must(err)
			_, err = visits.Run(t.Context(), node, fmt.Sprint("short-", who, round), who)
			must(err)
			must(visits.Start(t.Context(), node, fmt.Sprint("long-", who, round), who))
		}
	}

	in := func(place any) int { return len(persistencetest.Find(t, address, place)) }
	wait("the view has the address, and the workflows wait", func() bool { return in(views) == 2 && in(store) > 10 })
	if in(files("journal.db")) == 0 || in(files("view.db")) == 0 {
		t.Fatal("no file has the address before")
	}

	_, err = erase.Ask(t.Context(), node, "eve", struct{}{})
	must(err)
	for round := range 4 { // what waits has the address until it ends
		id := fmt.Sprint("long-eve", round)
		if round%2 == 0 {
			must(visits.Erase(t.Context(), node, id, "eve has left"))
		} else {
			must(stay.Send(t.Context(), node, visits, id, 1))
			_, err := visits.Wait(t.Context(), node, id)
			must(err)
		}
	}

	wait("no entity has the address", func() bool { return in(store) == 0 })
	wait("no file of the journal has it, while the node runs", func() bool { return in(files("journal.db")) == 0 })
	wait("the view has not", func() bool { return in(views) == 0 })
	wait("no file of the view has it, while the node runs", func() bool { return in(files("view.db")) == 0 })
	must(node.Shutdown(t.Context()))
	must(store.Close())
	must(views.Close())
	if left := persistencetest.Find(t, address, files("")); len(left) > 0 {
		t.Errorf("after the end: %q", left)
	}
	if left := persistencetest.Find(t, "adam.stays@example.com", files("")); len(left) != 2 {
		t.Errorf("adam is in %q, want both files", left)
	}
}
