package statement

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/persistence/journal/dynamodb"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	name = "statements"
	// processes is the number of projection processes, which are distributed over the nodes.
	processes = 4
	// pollTo is the maximum polling interval for events from other nodes.
	pollTo = 500 * time.Millisecond
	// gather is the minimum interval between reads of a slice under load. It produces larger transactions, and
	// leaves more processor time for the accounts.
	gather = 500 * time.Millisecond
	// gatherTable replaces gather on DynamoDB, which bills every read.
	gatherTable = time.Second
)

// Store is a view and the projection that feeds it.
type Store struct {
	bank.View

	// Entity is the projection, which the node must host.
	Entity sharding.Entity

	close func() error
}

// Close closes the view's database; the node must have stopped.
func (s *Store) Close() error { return s.close() }

// Source is the accounts' type.
type Source = projection.Source[bank.Event]

// InMemory returns a view in memory. Positions are in the node's journal.
func InMemory(source Source) *Store {
	v := &Memory{accounts: map[string]*lines{}}
	return &Store{View: v, close: v.Close, Entity: projection.New(projection.Config[bank.Event, projection.NoTx]{
		Name: name, Source: source, View: projection.Idempotent(nil), Handle: v.applyEvent, Processes: 1, PollTo: pollTo,
	})}
}

// InFile returns a view in a SQLite file, which it creates if necessary.
func InFile(ctx context.Context, source Source, path string) (*Store, error) {
	db, err := sqlite.OpenView(ctx, path)
	if err != nil {
		return nil, fmt.Errorf("statement: opening the view: %w", err)
	}
	return inSQL(ctx, source, db, projection.SQLite(db), false)
}

// InPostgreSQL returns a view in the database and schema of a journal's URL.
func InPostgreSQL(ctx context.Context, source Source, location string) (*Store, error) {
	db, err := open.View(location)
	if err != nil {
		return nil, fmt.Errorf("statement: opening the view: %w", err)
	}
	return inSQL(ctx, source, db, projection.PostgreSQL(db), true)
}

// InDynamoDB returns a view in a journal's DynamoDB table. It needs no additional table or permissions.
func InDynamoDB(ctx context.Context, source Source, cfg dynamodb.Config) (*Store, error) {
	store, err := dynamodb.Open(ctx, cfg)
	if err != nil {
		return nil, fmt.Errorf("statement: opening the table of the view: %w", err)
	}
	v := newTable(store)
	return &Store{View: v, close: v.Close, Entity: projection.New(projection.Config[bank.Event, *page]{
		Name: name, Source: source, View: pages{projection.Idempotent(store), v}, Handle: v.applyEvent, Processes: processes, Gather: gatherTable,
	})}, nil
}

func inSQL(ctx context.Context, source Source, db *sql.DB, positions *projection.SQL, numbered bool) (*Store, error) {
	v, err := openSQL(ctx, db, numbered)
	if err != nil {
		_ = db.Close() // the first error is more useful
		return nil, err
	}
	return &Store{View: v, close: v.Close, Entity: projection.New(projection.Config[bank.Event, *sql.Tx]{
		Name: name, Source: source, View: positions, Handle: v.applyEvent, Processes: processes, PollTo: pollTo, Gather: gather,
		Reset: func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "DELETE FROM bank_line")
			return err
		},
	})}, nil
}

// FileBeside returns the path of the view's file, given the path of the journal's file.
func FileBeside(journal string) string {
	for _, ending := range []string{".sqlite", ".db"} {
		if base, ok := strings.CutSuffix(journal, ending); ok {
			return base + "-statements" + ending
		}
	}
	return journal + "-statements"
}
