//go:build pekko

package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// The real Pekko service writes the journal. The command "import" copies it, and a new node then serves the accounts.
func TestImportFromRunningPekko(t *testing.T) {
	ctx, server := t.Context(), faulttest.Must(pgtest.Start("fsync=off"))
	defer func() { _ = server.Remove() }()
	reportFile := filepath.Join(t.TempDir(), "report.json")
	for _, args := range [][]string{
		{"mvn", "-q", "-B", "compile", "dependency:copy-dependencies"},
		{"java", "-cp", "target/classes:target/dependency/*", "Bank", "40", "1500", reportFile},
	} {
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Dir, cmd.Env = "pekko", append(os.Environ(), server.Env()...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", args[0], err, out)
		}
	}

	url := "postgres://holdfast@" + server.Addr() + "/postgres?sslmode=disable"
	if err := (&importCmd{From: url, Store: url}).run(ctx, t.Output()); err != nil {
		t.Fatal(err)
	}

	store := faulttest.Must(open.Open(ctx, url, open.Config{}))
	defer func() { _ = store.Close() }()
	db = faulttest.Must(open.View(url))
	defer func() { _ = db.Close() }()
	statements := newStatements(projection.PostgreSQL(db))
	node := faulttest.Must(holdfast.Start(ctx, holdfast.Config{
		Cluster: cluster, Entities: []sharding.Entity{accounts, transfers, statements}, Journal: store, ClusterPort: -1, ManagementPort: -1,
	}))
	defer func() { _ = node.Shutdown(context.WithoutCancel(ctx)) }()

	reports := readReports(reportFile)
	if len(reports) != 40 {
		t.Fatalf("Pekko has reported %d accounts, want 40", len(reports))
	}
	for id, want := range reports {
		if err := statements.Await(ctx, node, id); err != nil {
			t.Fatal(err)
		}
		want.compare(t, id, faulttest.Must(balance.Ask(ctx, node, id, struct{}{})), faulttest.Must(statement(ctx, node, id, struct{}{})))
	}
}
