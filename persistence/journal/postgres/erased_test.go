//go:build postgres

package postgres_test

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// TestErasedDataLeavesAllTables has a workflow that ends before the person is erased, and one that
// ends afterwards. Once the tables are rewritten as the page about erasing says, no file of them has the
// address either.
func TestErasedDataLeavesAllTables(t *testing.T) {
	const address = "eve.erase.me@example.com"
	schema := freshSchema(t)
	store, db := closing(t, open(t, postgres.Config{Schema: schema})), viewDB(t)
	people := persistence.NewType("person", func(_, mail string) string { return mail })
	people.SnapshotEvery = 2
	as := func(mail string) string { return mail }
	move := persistence.Handle(people, "move", func(_, mail string) ([]string, error) { return []string{mail}, nil }, as)
	read := persistence.Query(people, "read", func(mail string, _ struct{}) (string, error) { return mail, nil })
	erase := persistence.Erase(people, "erase", func(string, struct{}) ([]string, error) { return nil, nil }, as)
	stay := workflow.Signal[int]("stay")
	visits := workflow.New("visit", func(ctx context.Context, w *workflow.Run, waits bool) (int, error) {
		mail, err := read.Ask(ctx, w, "eve", struct{}{})
		if err == nil && waits {
			_, err = stay.Receive(ctx, w, time.Hour)
		}
		return len(mail), err
	})
	node, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "people", Entities: []sharding.Entity{people, visits}, Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
		Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = node.Shutdown(context.Background()) }()

	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range []string{"c1", "c2", "c3"} {
		_, err := move.Ask(sharding.CommandID(t.Context(), id), node, "eve", address)
		must(err)
	}

	_, err = visits.Run(t.Context(), node, "ends", false)
	must(err)
	must(visits.Start(t.Context(), node, "waits", true))
	for len(persistencetest.Find(t, address, store)) < 8 { // 3 events, 3 replies, the snapshot, and the workflow that waits
		time.Sleep(10 * time.Millisecond)
	}
	if len(persistencetest.Find(t, address, db)) < 8 {
		t.Fatal("the tables do not have the address before")
	}

	_, err = erase.Ask(t.Context(), node, "eve", struct{}{})
	must(err)
	must(stay.Send(t.Context(), node, visits, "waits", 1))
	_, err = visits.Wait(t.Context(), node, "waits")
	must(err)
	if left := persistencetest.Find(t, address, store, db); len(left) > 0 {
		t.Errorf("the tables have the address: %q", left)
	}

	for _, table := range []string{"events", "command", "snapshot"} {
		execSQL(t, "VACUUM FULL "+pgx.Identifier{schema, table}.Sanitize())
	}
	execSQL(t, "CHECKPOINT")
	if left := persistencetest.Find(t, address, filepath.Join(server.Data(), "base", "*", "*")); len(left) > 0 {
		t.Errorf("files of the tables have the address: %q", left)
	}
}
