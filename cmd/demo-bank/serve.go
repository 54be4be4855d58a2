package main

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/owners"
)

// viewTimeout limits the time to open the view of the statements.
const viewTimeout = 30 * time.Second

// setUp adds the bank to a node's configuration.
func (c *serveFlags) setUp(ctx context.Context, env *app.Env) error {
	ctx, cancel := context.WithTimeout(ctx, viewTimeout)
	defer cancel()
	b, err := c.newBank(ctx, env)
	if err != nil {
		return err
	}

	env.Defer(b.close)
	cfg := env.Config
	cfg.Entities = b.entities
	cfg.Management.Routes = b.management
	if c.Owners != "" {
		for i, e := range cfg.Entities {
			cfg.Entities[i] = owners.Watched(e, c.Owners)
		}
	}
	cfg.HTTP.Handler = b.handler
	return nil
}
