package projection_test

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// Vote is an event of a poll, which is an entity.
type Vote struct{ Party string }

// A table counts the votes of all polls.
func Example() {
	polls := persistence.NewType("poll", func(votes int, _ Vote) int { return votes + 1 })
	vote := persistence.Handle(polls, "vote", func(_ int, v Vote) ([]Vote, error) { return []Vote{v}, nil }, func(votes int) int { return votes })

	ctx := context.Background()
	dir, err := os.MkdirTemp("", "votes")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer os.RemoveAll(dir) //nolint:errcheck // of an example

	db, err := sqlite.OpenView(ctx, filepath.Join(dir, "view.db"))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer db.Close() //nolint:errcheck // of an example

	counts := projection.New(projection.Config[Vote, *sql.Tx]{
		Name: "votes", Source: polls, View: projection.SQLite(db),
		Schema: []string{`CREATE TABLE votes (party TEXT PRIMARY KEY, n INTEGER)`},
		Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[Vote]) error {
			_, err := tx.ExecContext(ctx, `INSERT INTO votes VALUES (?, 1) ON CONFLICT (party) DO UPDATE SET n = n + 1`, e.Event.Party)
			return err
		},
	})
	node, err := holdfast.Start(ctx, holdfast.Config{
		Cluster: "election", Entities: []sharding.Entity{polls, counts}, Journal: memory.New(),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		fmt.Println(err)
		return
	}

	for i, party := range []string{"cats", "dogs", "cats"} {
		if _, err := vote.Ask(ctx, node, fmt.Sprint("station-", i), Vote{party}); err != nil {
			fmt.Println(err)
		}
	}

	for n := 0; n < 2; time.Sleep(time.Millisecond) { // a view follows: it has the votes a moment later
		_ = db.QueryRowContext(ctx, `SELECT n FROM votes WHERE party = 'cats'`).Scan(&n)
	}
	fmt.Println("cats have two votes")
	fmt.Println(node.Shutdown(ctx))
	// Output:
	// cats have two votes
	// <nil>
}
