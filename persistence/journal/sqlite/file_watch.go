package sqlite

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// A fileWatch detects that an open journal or its write-ahead log has been deleted or replaced. SQLite would keep
// committing to the unlinked file, whose data disappears with the process.
type fileWatch struct {
	journal, log fs.FileInfo // nil until the file has been seen
	err          error       // permanent once it is set
}

// check returns an error if the files at path are not the ones that earlier calls have seen.
func (w *fileWatch) check(path string) error {
	w.compare(path, &w.journal)
	w.compare(path+"-wal", &w.log)
	return w.err
}

func (w *fileWatch) compare(path string, known *fs.FileInfo) {
	switch info, err := os.Stat(path); {
	case *known == nil:
		*known = info
	case errors.Is(err, fs.ErrNotExist), err == nil && !os.SameFile(info, *known):
		w.err = fmt.Errorf("%s was deleted or replaced while it was open: restore the journal, and restart the node", path)
	}
}

// forgetLog must be called before the writer's connection is closed, because the last connection deletes the log.
func (w *fileWatch) forgetLog(path string) {
	_ = w.check(path) // the next write reports it
	w.log = nil
}
