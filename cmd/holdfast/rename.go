package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

type renameClusterCmd struct {
	Old   string `arg:"" help:"Previous name of the cluster."`
	New   string `arg:"" help:"New name of the cluster."`
	Store string `arg:"" help:"sqlite:///path, postgres://user@host/database or dynamodb://table?region=..."`
	Force bool   `help:"Proceed even if the store lists voters. Use only if they are gone or the store is a copy."`
}

// Run implements the command.
func (c *renameClusterCmd) Run(e *environment) error {
	// Accept the store as the first argument, too, as the other commands have it.
	if open.Check(c.Store) != nil && open.Check(c.Old) == nil {
		c.Store, c.Old, c.New = c.Old, c.New, c.Store
	}
	if c.Old == c.New {
		return usagef("both names are %q", c.Old)
	}
	if c.Old == "" || c.New == "" {
		return usagef("both the old and the new cluster name are required")
	}

	return withStore(e, c.Store, false, func(s open.Store) error {
		types, err := archive.RenameCluster(e.ctx, s, c.Old, c.New, archive.Options{Force: c.Force})
		if errors.Is(err, archive.ErrNoCluster) {
			return usagef("%v", err)
		}
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(e.stdout, "cluster %s is %s now%s\n", c.Old, c.New, withTypes(types))
		return err
	})
}

// withTypes returns the entity types as the end of a sentence.
func withTypes(types []string) string {
	if len(types) == 0 {
		return ""
	}
	return ", with the entity types " + strings.Join(types, ", ")
}
