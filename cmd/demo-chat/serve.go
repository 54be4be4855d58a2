package main

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/gateway"
	"github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/sharding"
)

// setUp adds the chat to a node's configuration.
func (c *serveFlags) setUp(ctx context.Context, env *app.Env) error {
	cfg := env.Config
	g, err := gateway.New(c.gatewayConfig(cfg))
	if err != nil {
		return err
	}

	cfg.Entities = []sharding.Entity{g.Rooms()}
	cfg.Sockets = c.socketsConfig()
	cfg.HTTP.Handler = func(n *holdfast.Node) http.Handler {
		// Close the gateway after the sockets have been drained, and before the rooms are handed off.
		_, err := n.CoordinatedShutdown().AddTask(coordinatedshutdown.ServiceStop, "end the chat's sockets", 0, g.Close)
		if err != nil {
			cfg.Logger.ErrorContext(ctx, "open chats will be cut at shutdown", slog.Any("error", err))
		}
		return g.Start(n)
	}
	return nil
}
