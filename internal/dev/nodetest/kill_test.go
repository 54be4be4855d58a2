package nodetest_test

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
)

// After Kill, clients see a broken connection, as after SIGKILL, and never the close frame of a graceful shutdown.
func TestKilledNodeSendsNoCloseFrame(t *testing.T) {
	slowtest.Skip(t)
	rooms := sharding.NewType[int]("room")
	scene := sharding.Query(rooms, "scene", func(int, struct{}) ([]api.Numbered[int], error) { return nil, nil })
	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n).Public()
		api.Socket(m, "GET /rooms/{id}", api.SocketConfig[struct{}, int, int]{Send: scene})
		return m
	}
	var closed, graceful atomic.Int64
	holdfasttest.Run(t, holdfasttest.Config{Runs: slowtest.Size(1, 10), Entities: []sharding.Entity{rooms}, Handler: routes}, func(c *holdfasttest.Cluster) {
		ctx, cancel := context.WithCancel(c.Context())
		defer cancel()
		for i := range 30 {
			conn, _, err := websocket.Dial(ctx, fmt.Sprint("ws://localhost/rooms/", i), &websocket.DialOptions{HTTPClient: c.Client()}) //nolint:bodyclose // the connection owns it
			if err != nil {
				c.Fatal(err)
			}
			c.Go(func(context.Context) {
				defer conn.CloseNow() //nolint:errcheck // it is usually broken
				if _, _, err := conn.Read(ctx); ctx.Err() == nil {
					closed.Add(1)
					if websocket.CloseStatus(err) != -1 {
						graceful.Add(1)
					}
				}
			})
		}

		time.Sleep(time.Second)
		c.Kill(1)
		time.Sleep(time.Second)
	})
	if graceful.Load() > 0 || closed.Load() == 0 {
		t.Errorf("got a close frame on %d of %d broken sockets, want on none", graceful.Load(), closed.Load())
	}
}
