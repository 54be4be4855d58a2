package room_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/room"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
)

// A repeated line is stored and published once.
func TestSayWithStrictRetries(t *testing.T) {
	var published atomic.Int64
	rooms := room.NewRooms(func(_ context.Context, _ string, lines []room.Line) { published.Add(int64(len(lines))) })

	cfg := holdfasttest.Config{Nodes: 1, Runs: 1, StrictRetries: true, Entities: []sharding.Entity{rooms.Type}}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		published.Store(0)
		client := room.Client{Rooms: rooms, Router: c}
		for _, key := range []string{"1", "1", "2"} {
			if _, err := client.Say(c.Context(), "lobby", room.Say{Name: "anna", Text: "hello", Key: key}); err != nil {
				c.Fatal(err)
			}
		}

		if page, err := client.Since(c.Context(), "lobby", 0); err != nil || len(page.Lines) != 2 || published.Load() != 2 {
			c.Errorf("got %+v, %v and %d published lines, want 2 lines", page, err, published.Load())
		}
	})
}
