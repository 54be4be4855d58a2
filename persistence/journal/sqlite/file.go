package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"modernc.org/sqlite"
	lib "modernc.org/sqlite/lib"
)

// By default SQLite's locks on a file belong to the process, and the kernel releases all of them when any
// part of the program closes the file, for example after copying it. The next process that reads the file,
// such as the command sqlite3, then believes that it is the last one, and deletes the log to which this
// process still writes. Locks that belong to the open file do not have this problem. The process must choose
// them before its first lock. On systems without such locks, only openFiles helps.
func init() { //nolint:gochecknoinits // a program may open other SQLite files before its journal
	_, _ = sqlite.OFDLocking(true) // refused on systems that do not have them
}

// openFiles has the journals that this process has open.
var openFiles files //nolint:gochecknoglobals // global like SQLite's locks

// files maps all names of a file to one. SQLite names the log after the file, so with two names one file
// would have two logs.
type files struct {
	mu   sync.Mutex
	open []*file
}

// file is an open file. users counts the stores that have it open.
type file struct {
	path  string
	info  fs.FileInfo
	users int
}

// enter returns the file with this path. inspectFile opens and closes the file, so it is called only for a file
// that is not open yet. The caller must call leave.
func (f *files) enter(path string) (*file, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}

	if info, err := os.Stat(path); err == nil {
		for _, known := range f.open {
			if os.SameFile(info, known.info) {
				known.users++
				return known, nil
			}
		}
	}

	info, err := inspectFile(path)
	if err != nil {
		return nil, err
	}
	entered := &file{path: path, info: info, users: 1}
	f.open = append(f.open, entered)
	return entered, nil
}

// leave is called after a user of the file has closed all its connections.
func (f *files) leave(x *file) {
	f.mu.Lock()
	defer f.mu.Unlock()
	x.users--
	if x.users == 0 {
		f.open = slices.DeleteFunc(f.open, func(have *file) bool { return have == x })
	}
}

// errOtherName: with two names, one file would have two logs.
var errOtherName = errors.New("another process has the file open under another name: use the same path in all processes, without hard links, and mount the directory instead of the file")

// checkNames refuses a file that another process has open under another name. The file is locked then, and
// there is no log beside this name. A process that uses this name has a log here. If a process only reads the
// file for a moment, checkNames waits.
func checkNames(ctx context.Context, path string) error {
	if _, err := os.Stat(path + "-wal"); err == nil {
		return nil
	}
	db, err := sql.Open("sqlite", dsn(path, "busy_timeout(1000)", "locking_mode(EXCLUSIVE)"))
	if err != nil {
		return fileError(path, err)
	}
	var tables int
	err = db.QueryRowContext(ctx, "SELECT count(*) FROM sqlite_schema").Scan(&tables)
	_ = db.Close() // it has written nothing
	if errorCode(err) == lib.SQLITE_BUSY {
		return unavailableError("open "+path, errOtherName)
	}
	return nil // readSchemaVersion reports other problems
}
