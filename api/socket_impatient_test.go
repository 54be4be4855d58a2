package api_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// Clients send several messages without waiting, give up and reconnect during outages. No message takes effect later
// than Mux.Timeout after it was sent, or after a newer one.
func TestImpatientClients(t *testing.T) {
	slowtest.Skip(t)
	simulateImpatientClients(t, 1)
}

type timedMessage struct {
	ID   string
	Sent time.Time
}

func simulateImpatientClients(t *testing.T, seed uint64) {
	const clients, limit = 12, sharding.DefaultTimeout + 50*time.Millisecond // includes the network's latency
	var stored, abandoned atomic.Int32
	doors := persistence.NewType("door", func(_, m timedMessage) timedMessage { return m })
	doors.Shards = 6
	set := persistence.Handle(doors, "set", func(last, m timedMessage) ([]timedMessage, error) {
		if age := time.Since(m.Sent); age > limit || (m.Sent.Before(last.Sent) && m.ID == "") { // a repeated ID is discarded later
			t.Errorf("seed %d: a message is handled after %v, and follows one that is %v old", seed, age, time.Since(last.Sent))
		}
		return []timedMessage{m}, nil
	}, func(timedMessage) bool { return true })
	routes := func(n *holdfast.Node) http.Handler {
		m := quietMux(n)
		api.Socket(m, "GET /doors/{id}", api.SocketConfig[int, timedMessage, bool]{
			MessageID: func(in timedMessage) string { return in.ID },
			Receive: func(ctx context.Context, r sharding.Router, id string, _ int, in timedMessage) (*bool, error) {
				ok, err := set.Ask(ctx, r, id, in)
				if ok {
					stored.Add(1)
				}
				if ok && time.Since(in.Sent) > limit {
					t.Errorf("seed %d: a command has outlived the context of its message", seed)
				}
				return &ok, err
			},
		})
		return m
	}
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Seed: seed, Entities: []sharding.Entity{doors}, Handler: routes}, func(c *holdfasttest.Cluster) {
		var stop atomic.Bool
		var running sync.WaitGroup
		for door := range clients {
			running.Go(func() {
				for random := rand.New(rand.NewPCG(seed, uint64(door))); !stop.Load(); {
					if !sendImpatiently(c, door, random) {
						abandoned.Add(1)
						time.Sleep(limit)
					}
				}
			})
		}

		random := rand.New(rand.NewPCG(seed, clients))
		for round := range 3 {
			time.Sleep(time.Duration(1+random.IntN(8)) * time.Second)
			d := time.Duration(6+random.IntN(20)) * time.Second
			switch {
			case round == 0:
				d = 20 * time.Second
				c.StoreDown(d)
			case random.IntN(3) == 0:
				c.Kill(random.IntN(3))
			case random.IntN(2) == 0:
				c.Overload(3, d)
			default:
				c.StoreDown(d)
			}
			time.Sleep(d)
			c.Heal()
		}

		time.Sleep(2 * limit)
		stop.Store(true)
		running.Wait()
	})
	if stored.Load() == 0 || abandoned.Load() == 0 {
		t.Errorf("seed %d: got %d stored messages and %d abandoned connections, want some of each", seed, stored.Load(), abandoned.Load())
	}
}

// sendImpatiently sends a few messages on a new connection, and reports whether all replies have arrived in time.
func sendImpatiently(c *holdfasttest.Cluster, door int, random *rand.Rand) bool {
	ctx, cancel := context.WithTimeout(c.Context(), time.Duration(8+random.IntN(10))*time.Second)
	defer cancel()
	conn, _, err := websocket.Dial(ctx, fmt.Sprint("ws://localhost/doors/", door), &websocket.DialOptions{HTTPClient: c.Client()}) //nolint:bodyclose // Dial does
	if err != nil {
		return false
	}
	defer conn.CloseNow() //nolint:errcheck // it may be closed already

	n := 1 + random.IntN(4)
	for i := 0; i < n && err == nil; i++ {
		m := timedMessage{Sent: <-time.After(time.Duration(random.IntN(2000)) * time.Millisecond)}
		if door%2 == 0 {
			m.ID = fmt.Sprint(random.Uint64())
		}
		err = wsjson.Write(ctx, conn, m)
	}

	for i := 0; i < n && err == nil; i++ {
		_, _, err = conn.Read(ctx)
	}
	return err == nil
}
