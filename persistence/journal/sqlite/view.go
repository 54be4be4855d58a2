package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"time"

	driver "modernc.org/sqlite"
	lib "modernc.org/sqlite/lib"

	"github.com/holdfast-go/holdfast/internal/wait"
)

// viewConns is more than a view needs, because only one connection writes at a time.
const viewConns = 8

// OpenView opens or creates a SQLite file for the tables of a view. Put the file next to
// the journal, but never use the journal's own file. Multiple processes on one machine can
// open the file concurrently. Close the database after the node has stopped.
//
// The file uses a write-ahead log with synchronous=NORMAL, so a power failure may roll back
// the last transactions. The projection then processes those events again. A transaction
// waits up to 15 s for other transactions.
//
// To remove traces of deleted data, SQLite overwrites that data in the file, and an idle
// projection empties the write-ahead log.
func OpenView(ctx context.Context, path string) (*sql.DB, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, fmt.Errorf("journal/sqlite: the path of a view: %w", err)
	}
	connector, err := driver.NewConnector(dsn(path, append(logPragmas(), busyPragma(Config{}.WithDefaults()), "synchronous(NORMAL)", "secure_delete(ON)")...))
	if err != nil {
		return nil, fmt.Errorf("journal/sqlite: open the view %s: %w", path, err)
	}

	db := sql.OpenDB(viewConnector{connector})
	db.SetMaxOpenConns(viewConns)
	db.SetMaxIdleConns(viewConns)
	// This mode is stored in the file.
	err = retryWhileBusy(ctx, func(ctx context.Context) error {
		_, err := db.ExecContext(ctx, "PRAGMA journal_mode=WAL")
		return err
	})
	if err != nil {
		_ = db.Close() // the first error matters
		return nil, fileError(path, err)
	}
	return db, nil
}

// retryWhileBusy retries an operation that SQLite fails immediately because of another
// process. The busy timeout does not apply while the log of a new file is being
// created.
func retryWhileBusy(ctx context.Context, do func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, DefaultBusyTimeout)
	defer cancel()
	for {
		err := do(ctx)
		if errorCode(err) != lib.SQLITE_BUSY {
			return err
		}
		if !wait.Sleep(ctx, rand.N(20*time.Millisecond)) {
			return err
		}
	}
}
