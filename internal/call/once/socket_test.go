package once_test

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/coder/websocket"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/sharding"
)

// socketProgram runs the function for a message with an ID. Each attempt uses a new connection.
func socketProgram(_ *cell, f function) program {
	return program{
		handler: func(n *holdfast.Node) http.Handler {
			m := api.New(n).Public()
			m.Logger, m.Timeout = slog.New(slog.DiscardHandler), 5*time.Second
			api.Socket(m, "GET /tills/{id}", api.SocketConfig[struct{}, string, string]{
				MessageID: func(name string) string { return name },
				Receive: func(ctx context.Context, r sharding.Router, _ string, _ struct{}, name string) (*string, error) {
					return &name, f(ctx, &run{name: name, r: r})
				},
			})
			return m
		},
		invoke: func(ctx context.Context, _ *holdfast.Node, web *http.Client, name string) error {
			conn, _, err := websocket.Dial(ctx, "ws://localhost/tills/1", &websocket.DialOptions{HTTPClient: web}) //nolint:bodyclose // Dial does
			if err != nil {
				return err
			}
			defer conn.CloseNow() //nolint:errcheck // the outcome is known
			if err = conn.Write(ctx, websocket.MessageText, []byte(name)); err == nil {
				_, _, err = conn.Read(ctx)
			}
			return err
		},
	}
}
