// Command seats sells seats of concerts. It is the service whose second release is rolled out
// and taken back: release1.go and release2.go, with the build tag release2, are what differs
// between its releases. Like the shop, release 1 is also built with the latest release of
// Holdfast, so only release2.go may use what is newer.
package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

func main() {
	port := flag.Int("port", 0, "management `port`; the next two are those of the cluster and the service")
	contacts := flag.String("contacts", "", "management `addresses` of nodes that may be there")
	store := flag.String("store", "", "`URL` of the journal")
	view := flag.String("view", "", "`file` of the view")
	pay := flag.String("pay", "", "`URL` of the payment provider")
	flag.Parse()
	if err := run(*port, *contacts, *store, *view, *pay); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(max(1, holdfast.ExitCode(err)))
	}
}

func run(port int, contacts, store, view, pay string) error {
	ctx := context.Background()
	nodes, err := static.Parse(strings.Split(contacts, ",")...)
	if err != nil {
		return err
	}
	db, err := sqlite.OpenView(ctx, view)
	if err != nil {
		return err
	}
	purchases := newPurchases(provider(pay))
	n, err := holdfast.Start(ctx, holdfast.Config{
		Cluster: "seats", AppVersion: release,
		Entities: append([]sharding.Entity{shows, customers, purchases, freeSeats(projection.SQLite(db))}, added()...),
		OpenJournal: func(ctx context.Context) (journal.Journal, error) {
			return open.Wait(ctx, store, open.Config{Create: true})
		},
		Host: "127.0.0.1", ManagementPort: port, ClusterPort: port + 1,
		Discovery: nodes, ProbeInterval: 100 * time.Millisecond,
		Bootstrap: bootstrap.Settings{RequiredContactPoints: 1, StableMargin: time.Second},
		DrainIdle: 100 * time.Millisecond, Logger: slog.New(slog.NewTextHandler(os.Stderr, nil)),
		HTTP: &holdfast.HTTP{Addr: fmt.Sprintf("127.0.0.1:%d", port+2), Handler: func(n *holdfast.Node) http.Handler { return api(n, db, purchases) }},
	})
	if err != nil {
		return err
	}
	return n.ShutdownOnSignals(ctx, os.Exit)
}

func none[S any](S) struct{} { return struct{}{} }

// search returns the free seats of each show, as the view has them.
func search(ctx context.Context, db *sql.DB) (map[string]int, error) {
	rows, err := db.QueryContext(ctx, `SELECT show, free FROM show_free`)
	if err != nil {
		return nil, err
	}
	defer rows.Close() //nolint:errcheck // it was read
	free := map[string]int{}
	for rows.Next() {
		var show string
		var n int
		if err := rows.Scan(&show, &n); err != nil {
			return nil, err
		}
		free[show] = n
	}
	return free, rows.Err()
}

func freeSeats(view *projection.SQL) *projection.Projection[ShowEvent, *sql.Tx] {
	return projection.New(projection.Config[ShowEvent, *sql.Tx]{
		Name: "free-seats", Source: shows, View: view, Handle: enter,
		Schema: []string{`CREATE TABLE show_free (show TEXT PRIMARY KEY, free INTEGER NOT NULL)`},
	})
}

func enter(ctx context.Context, tx *sql.Tx, e projection.Envelope[ShowEvent]) (err error) {
	freed := 0
	switch ev := e.Event.(type) {
	case Opened:
		_, err = tx.ExecContext(ctx, `INSERT INTO show_free (show, free) VALUES ($1, $2)`, e.Entity, ev.Seats)
	case Held:
		freed = -len(ev.Seats)
	case Released:
		freed = len(ev.Seats)
	}
	if freed != 0 {
		_, err = tx.ExecContext(ctx, `UPDATE show_free SET free = free + $1 WHERE show = $2`, freed, e.Entity)
	}
	return err
}
