package sqlite

import (
	"context"
	"errors"
	"fmt"

	"modernc.org/sqlite"
	lib "modernc.org/sqlite/lib"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// ErrForeign is returned if the file is not a journal. The file was not changed. Choose
// another path or move the file.
var ErrForeign = errors.New("journal/sqlite: file is not a journal")

// ErrDamaged is returned if the file is truncated or corrupt. Restore it from a backup.
var ErrDamaged = errors.New("journal/sqlite: file is damaged")

// ErrNewerSchema is returned if the file was written by a newer version of this
// library. Update the program.
var ErrNewerSchema = errors.New("journal/sqlite: file has a newer schema")

// errorCode returns the primary SQLite result code in err, 0 for none.
func errorCode(err error) int {
	if e, ok := errors.AsType[*sqlite.Error](err); ok {
		return e.Code() & 0xff
	}
	return 0
}

// unavailableError is the error for a failure after which certainly nothing was written.
func unavailableError(what string, err error) error {
	switch errorCode(err) {
	case lib.SQLITE_READONLY, lib.SQLITE_PERM, lib.SQLITE_CANTOPEN:
		err = fmt.Errorf("%w: %w: correct the permissions of the file and of its directory", journal.ErrRefused, err)
	}
	return fmt.Errorf("%w: %s: %w", journal.ErrUnavailable, what, explainTempDir(err))
}

// explainTempDir adds the remedy if SQLite has found no directory for its temporary files, which large statements
// need. SQLite's own message is only "disk I/O error".
func explainTempDir(err error) error {
	if e, ok := errors.AsType[*sqlite.Error](err); ok && e.Code() == lib.SQLITE_IOERR_GETTEMPPATH {
		return fmt.Errorf("%w: SQLite needs a temporary file: set TMPDIR to a writable directory", err)
	}
	return err
}

// notWritten reports whether a failed COMMIT has certainly written nothing, because SQLite refused before it
// wrote the frame that commits the transaction. After an I/O error that frame may be on the disk.
func notWritten(err error) bool {
	switch errorCode(err) {
	case lib.SQLITE_BUSY, lib.SQLITE_LOCKED, lib.SQLITE_FULL:
		return true
	}
	return false
}

// isCorrupt reports whether the cause is a damaged page of the file, not the statement.
func isCorrupt(err error) bool {
	switch errorCode(err) {
	case lib.SQLITE_CORRUPT, lib.SQLITE_NOTADB:
		return true
	}
	return false
}

// readError is the error for a failed query.
func readError(ctx context.Context, what string, err error) error {
	if cause := ctx.Err(); cause != nil {
		return unavailableError(what, cause)
	}
	return unavailableError(what, err)
}
