package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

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
		if err := b.Backup(e.ctx, c.File); errors.Is(err, fs.ErrExist) {
			return usagef("%s exists: choose another file", c.File)
		} else if err != nil {
			return err
		}
		_, err := fmt.Fprintf(e.stdout, "%s contains every write that was acknowledged before the backup started\n", c.File)
		return err
	})
}
