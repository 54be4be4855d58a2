//go:build !holdfast_nosqlite

package open

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
)

func sqliteOpener(text string) (opener, error) {
	return func(ctx context.Context, c Config) (Store, error) {
		path, _ := File(text)
		if _, err := os.Stat(path); err != nil && !c.Create {
			return nil, fmt.Errorf("journal/open: %w: name the file of a journal", err)
		}
		return storeOrNil(sqlite.Open(ctx, sqlite.Config{Path: path, Retention: c.Retention, Logger: c.Logger}))
	}, nil
}

// readFile opens a journal without changing it.
func readFile(ctx context.Context, path string) (Store, error) {
	s, err := sqlite.OpenReadOnly(ctx, sqlite.Config{Path: path, Retention: keepRecords})
	if errors.Is(err, errors.ErrUnsupported) {
		return openCopy(ctx, path)
	}
	return storeOrNil(s, err)
}

// temporaryCopy is a SQLite journal in its own directory.
type temporaryCopy struct {
	*sqlite.Store

	dir string
}

// Close closes the copy and deletes it.
func (c temporaryCopy) Close() error { return errors.Join(c.Store.Close(), os.RemoveAll(c.dir)) }

// openCopy opens a copy of a journal, because opening the original could migrate it.
func openCopy(ctx context.Context, path string) (Store, error) {
	dir, err := os.MkdirTemp("", "holdfast-copy-")
	if err != nil {
		return nil, fmt.Errorf("journal/open: %s has an old layout, so it is read through a copy in TMPDIR: %w", path, err)
	}
	c, to := temporaryCopy{dir: dir}, filepath.Join(dir, "journal.sqlite")
	if err = copyFile(ctx, path, to); err == nil {
		c.Store, err = sqlite.Open(ctx, sqlite.Config{Path: to, Retention: keepRecords})
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("journal/open: reading a copy of %s in TMPDIR: %w", path, err), os.RemoveAll(dir))
	}
	return c, nil
}

// copyFile copies a database through a connection that cannot write to it.
func copyFile(ctx context.Context, from, to string) error {
	from, err := filepath.EvalSymlinks(from)
	if err == nil {
		from, err = filepath.Abs(from)
	}
	if err != nil {
		return err
	}

	source := url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(from), "/"), RawQuery: "mode=ro&_pragma=busy_timeout(15000)"}
	before, err := os.Stat(from)
	if err != nil {
		return err
	}

	_, err = os.Stat(from + "-wal")
	unlocked := errors.Is(err, fs.ErrNotExist)
	if unlocked {
		source.RawQuery += "&immutable=1" // no process uses the file, and its directory may be read-only
	}

	db, err := sql.Open("sqlite", source.String())
	if err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, "VACUUM INTO ?", to)
	if after, statErr := os.Stat(from); unlocked && statErr == nil && !after.ModTime().Equal(before.ModTime()) {
		err = errors.New("another process has changed the file: try again")
	}
	return errors.Join(err, db.Close())
}
