package sqlite

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	lib "modernc.org/sqlite/lib"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

var errReadOnly = fmt.Errorf("%w: %w: the store was opened read-only", journal.ErrUnavailable, journal.ErrRefused)

// OpenReadOnly opens an existing journal without changing it. Nodes may be using the file. Writes fail with
// journal.ErrRefused, and the caller must close the store. If the caller may not write to the file, and a first node
// starts while the store is open, Backup, ReadClaim and Close fail.
//
// OpenReadOnly returns [fs.ErrNotExist] if there is no journal, and [errors.ErrUnsupported] if the file would have to
// be migrated first. open.ForReading can read such a file through a copy.
func OpenReadOnly(ctx context.Context, cfg Config) (*Store, error) {
	cfg = cfg.WithDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	path, err := filepath.EvalSymlinks(cfg.Path)
	if err == nil {
		cfg.Path, err = filepath.Abs(path)
	}
	if err != nil {
		return nil, fmt.Errorf("journal/sqlite: %w: name the file of a journal", err)
	}
	if _, err := os.Stat(cfg.Path + "-wal"); err == nil {
		return openReadOnly(ctx, cfg, "&mode=ro") // otherwise the last connection would move the log into the file
	}

	// No process uses the file. A normal connection stays correct if one starts, and removes its empty log afterwards.
	if f, err := os.OpenFile(cfg.Path, os.O_RDWR, 0); err == nil {
		_ = f.Close() // nothing was written
		if err := checkNames(ctx, cfg.Path); err != nil {
			return nil, err
		}
		s, err := openReadOnly(ctx, cfg, "")
		if errorCode(err) != lib.SQLITE_CANTOPEN && errorCode(err) != lib.SQLITE_READONLY {
			return s, err
		}
	}
	return openUnlocked(ctx, cfg) // the file or its directory is read-only
}

var errChanged = errors.New("another process has started to use the file, so the data that was read may be inconsistent: try again")

// openUnlocked opens a file that has no log. SQLite then takes no locks, so the store has to detect a process that
// has more permissions and writes to the file.
func openUnlocked(ctx context.Context, cfg Config) (*Store, error) {
	info, err := os.Stat(cfg.Path)
	if err != nil {
		return nil, fileError(cfg.Path, err)
	}
	if hasConnections(cfg.Path) {
		return nil, unavailableError("open "+cfg.Path, errOtherName)
	}
	s, err := openReadOnly(ctx, cfg, "&mode=ro&immutable=1")
	if err == nil {
		s.unlocked = info
	}
	return s, err
}

// checkUnchanged returns an error if the store reads without locks, and its file may have been written.
func (s *Store) checkUnchanged() error {
	if s.unlocked == nil {
		return nil
	}
	_, logErr := os.Stat(s.cfg.Path + "-wal")
	now, err := os.Stat(s.cfg.Path)
	if err != nil {
		return fileError(s.cfg.Path, err)
	}
	if logErr == nil || hasConnections(s.cfg.Path) || now.Size() != s.unlocked.Size() || !now.ModTime().Equal(s.unlocked.ModTime()) {
		return unavailableError("read "+s.cfg.Path, errChanged)
	}
	return nil
}

func openReadOnly(ctx context.Context, cfg Config, access string) (*Store, error) {
	s := &Store{
		cfg: cfg, access: access, read: &readStmts{}, tailSpan: defaultTailSpan, stretches: &stretches{size: defaultStretch},
		writer: &writer{readOnly: true, stopping: make(chan struct{})},
	}
	db, err := s.openReaders(1)
	if err != nil {
		return nil, fileError(cfg.Path, err)
	}

	version, err := readSchemaVersion(ctx, db, cfg.Path)
	_ = db.Close() // it has written nothing
	switch {
	case errorCode(err) == lib.SQLITE_NOTADB:
		return nil, fmt.Errorf("%w: %s is not a SQLite database", ErrForeign, cfg.Path)
	case err != nil:
		return nil, err
	case version == 0:
		return nil, fmt.Errorf("journal/sqlite: %s has no journal: %w", cfg.Path, fs.ErrNotExist)
	case version < schemaVersion:
		return nil, fmt.Errorf("journal/sqlite: reading version %d of %s without migrating it: %w", version, cfg.Path, errors.ErrUnsupported)
	}

	if err := s.connectReaders(ctx); err != nil {
		return nil, errors.Join(err, s.disconnect())
	}
	return s, nil
}
