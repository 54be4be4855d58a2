package app

import (
	"context"
	"database/sql"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// Env gives Program.Setup access to the configuration and the store. It must not be used after Setup has returned.
type Env struct {
	// Config is the configuration with which the node will start. The command-line flags
	// have already been applied, and the fields Journal, Logger and HTTP are set. Setup
	// may modify Config.
	Config *holdfast.Config
	// Store is the URL of the journal. It is empty if the journal is in memory or was
	// provided by the program. The URL may contain a password, so do not log it.
	Store string

	ownJournal bool
	// checked is the URL of the store that check-store reads. It is empty for other commands.
	checked  string
	deferred []func() error
}

// Defer registers a cleanup function, which is called after the node has stopped or has
// failed to start. Cleanup functions run in reverse order of registration, before the
// journal is closed. If one returns an error, the program exits with a failure.
//
// Cleanup is skipped if the program exits because the node hangs, or because a second
// signal interrupts the shutdown.
func (e *Env) Defer(f func() error) { e.deferred = append(e.deferred, f) }

// close calls the deferred functions.
func (e *Env) close() error {
	var errs []error
	for _, f := range slices.Backward(e.deferred) {
		errs = append(errs, f())
	}
	return errors.Join(errs...)
}

// OpenView opens the SQL database for the program's views. Use db for queries, and pass
// view to projection.New. Each call opens a new connection pool, which is closed
// automatically after the node has stopped.
//
// The database depends on the store:
//
//   - With PostgreSQL, views use the journal's database.
//   - With SQLite, views use a separate file, named like the journal's file with ".views"
//     appended.
//   - With an in-memory journal, views use a temporary file.
//
// For other stores, OpenView returns an error. For DynamoDB, use package
// persistence/projection/dynamoview with the URL in Env.Store.
func (e *Env) OpenView(ctx context.Context) (db *sql.DB, view *projection.SQL, err error) {
	path, isFile := open.File(e.Store)
	if e.Store == "" && !e.ownJournal {
		dir, err := os.MkdirTemp("", "holdfast-views-")
		if err != nil {
			return nil, nil, err
		}
		e.Defer(func() error { return os.RemoveAll(dir) })
		path, isFile = filepath.Join(dir, inMemory), true
	}

	dialect := projection.SQLite
	switch {
	case isFile:
		db, err = openSQLiteView(ctx, path+".views")
	case strings.HasPrefix(open.Name(e.Store), "postgres"):
		dialect = projection.PostgreSQL
		db, err = open.View(e.Store)
	default:
		err = Usagef("the program has SQL views, so --store must be a postgres:// or sqlite:// URL")
	}
	if err != nil {
		return nil, nil, err
	}
	e.Defer(db.Close)

	view = dialect(db)
	if e.checked != "" {
		err = e.connectCheckedView(view)
	}
	return db, view, err
}

// connectCheckedView lets check-store read the active versions from the deployed views, which Setup does not get.
func (e *Env) connectCheckedView(view *projection.SQL) (err error) {
	var db *sql.DB
	dialect := projection.SQLite
	switch path, isFile := open.File(e.checked); {
	case isFile:
		db, err = sql.Open("sqlite", "file:"+url.PathEscape(path+".views")+"?mode=ro&_pragma=busy_timeout(15000)")
	case strings.HasPrefix(open.Name(e.checked), "postgres"):
		dialect = projection.PostgreSQL
		db, err = open.View(e.checked)
	default:
		return nil // such a store has no SQL views
	}
	if err != nil {
		return err
	}

	e.Defer(db.Close)
	view.StandIn(dialect(db))
	return nil
}
