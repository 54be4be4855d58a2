package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/sharding"
)

// importCmd is the command "import". It starts a node of its own, so the service's nodes must be stopped.
type importCmd struct {
	From  string `arg:"--from,required" help:"URL of Pekko's PostgreSQL database."`
	Store string `arg:"--store,required,env:HOLDFAST_STORE" help:"URL of the new journal."`
}

func (c *importCmd) run(ctx context.Context, stdout io.Writer) (err error) {
	source, err := open.View(c.From)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, source.Close()) }()

	store, err := open.Open(ctx, c.Store, open.Config{Create: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()

	node, err := holdfast.Start(ctx, holdfast.Config{
		Cluster: cluster, Entities: []sharding.Entity{accounts}, Journal: store, ClusterPort: -1, ManagementPort: -1,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, node.Shutdown(context.WithoutCancel(ctx))) }()

	began := time.Now()
	added, err := persistence.Import(ctx, node, accounts, readPekko(ctx, source))
	_, printErr := fmt.Fprintf(stdout, "added %d events in %v\n", added, time.Since(began).Round(time.Millisecond))
	return errors.Join(err, printErr)
}
