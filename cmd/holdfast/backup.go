package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

type backupCmd struct {
	Store string `arg:"" help:"sqlite:///path"`
	File  string `arg:"" help:"File to create; it must not exist."`
}

// backer is a store that can copy itself to a file.
type backer interface {
	Backup(ctx context.Context, to string) error
}

// Run implements the command.
func (c *backupCmd) Run(e *environment) error {
	return withReadOnlyStore(e, c.Store, func(s open.Store) error {
		b, ok := s.(backer)
		if !ok {
			return usagef("%s is not a file: use the database's own backups, or stop the cluster and use 'holdfast journal export'", open.Name(c.Store))
		}
		if _, err := os.Lstat(c.File); err == nil {
			return usagef("%s exists: choose another file", c.File)
		}
		if err := writeHeldBackup(e.ctx, b, c.File); err != nil {
			return err
		}

		_, err := fmt.Fprintf(e.stdout, "%s contains every write that was acknowledged before the backup started\n%s\n", c.File, backupIsHeld)
		return err
	})
}

const backupIsHeld = "the backup's work is held: to use it, run 'holdfast journal restored', and later 'holdfast journal resume'"

// writeHeldBackup creates a backup whose work is held. The file gets its final name only when it has that mark.
func writeHeldBackup(ctx context.Context, from backer, file string) (err error) {
	dir, err := os.MkdirTemp(filepath.Dir(file), filepath.Base(file)+".part") // also for the store's auxiliary files
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	part := filepath.Join(dir, "journal.db")
	if err := from.Backup(ctx, part); err != nil {
		return err
	}
	s, err := open.Open(ctx, open.FileURL(part), open.Config{Retention: keepRecords})
	if err != nil {
		return err
	}
	if err := errors.Join(archive.HoldNew(ctx, s), s.Close()); err != nil {
		return err
	}
	return os.Rename(part, file)
}
