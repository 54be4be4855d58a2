package unhealthy

import (
	"context"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/call/invariant"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestMain(m *testing.M) {
	invariant.Enable()
	os.Exit(m.Run())
}

const (
	rooms  = 90
	shards = 30
	// settleTime is enough to rebalance the shards.
	settleTime = 15 * time.Second
)

// hotel is a cluster whose in-memory rooms start with one guest each.
type hotel struct {
	*holdfasttest.Cluster

	enter sharding.Method[int, int]
	// poll never replies.
	poll sharding.Method[int, int]
}

func runHotel(t *testing.T, cfg holdfasttest.Config, test func(h hotel)) {
	t.Helper()
	slowtest.Skip(t)

	room := sharding.NewType[int]("room")
	room.Handoff, room.PassivateAfter, room.Shards = sharding.HandoffTransfer, -1, shards
	enter := sharding.Handle(room, "enter", func(guests *int, n int) (int, error) { *guests += n; return *guests, nil })
	poll := sharding.Query(room, "poll", func(int, int) (int, error) { return 0, sharding.Later(func(func(any, error)) {}) })

	cfg.Runs, cfg.Entities = 1, []sharding.Entity{room}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		time.Sleep(settleTime)
		h := hotel{c, enter, poll}
		h.addGuests(c.Node(0), 1)
		test(h)
	})
}

// addGuests adds n guests to each room, and returns the number of all guests.
func (h hotel) addGuests(through *holdfast.Node, n int) (total int) {
	for id := range rooms {
		guests, err := h.enter.Ask(h.Context(), through, strconv.Itoa(id), n)
		if err != nil {
			h.Fatal(err)
		}
		total += guests
	}
	return total
}

// countRooms returns the number of rooms that a node owns.
func countRooms(node *holdfast.Node) (n int) {
	for id := range rooms {
		if node.Owner("room", strconv.Itoa(id)) == node.Self().ID {
			n++
		}
	}
	return n
}

// logFunc is a log handler for the level Info. Unlike the standard handlers it has no lock, so it can block in
// virtual time.
type logFunc func(r slog.Record)

func (logFunc) Enabled(_ context.Context, l slog.Level) bool    { return l >= slog.LevelInfo }
func (f logFunc) Handle(_ context.Context, r slog.Record) error { f(r); return nil }
func (f logFunc) WithAttrs([]slog.Attr) slog.Handler            { return f }
func (f logFunc) WithGroup(string) slog.Handler                 { return f }

// countMessages returns a configuration in which node 0 counts the log messages that contain text.
func countMessages(text string, count *atomic.Int32) holdfasttest.Config {
	return holdfasttest.Config{Configure: func(node int, cfg *holdfast.Config) {
		cfg.Logger = slog.New(logFunc(func(r slog.Record) {
			if node == 0 && strings.Contains(r.Message, text) {
				count.Add(1)
			}
		}))
	}}
}

// A node that fails repeatedly gets its share of the shards back each time, but only its first failure costs states.
func TestRepeatedFailuresOfOneNode(t *testing.T) {
	for name, fail := range map[string]func(h hotel){
		"stall": func(h hotel) { h.Pause(2, 4*time.Second) },
		"crash": func(h hotel) { h.Kill(2) },
	} {
		t.Run(name, func(t *testing.T) {
			runHotel(t, holdfasttest.Config{}, func(h hotel) {
				want := rooms - countRooms(h.Node(2))
				for range 3 {
					fail(h)
					time.Sleep(20 * time.Second)
					if got := h.Node(2).Running(); got != shards/3 {
						h.Errorf("got %d shards on the returning node, want %d", got, shards/3)
					}
				}

				if got := h.addGuests(h.Node(0), 0); got != want {
					h.Errorf("got %d states, want %d", got, want)
				}
			})
		})
	}
}

// The survivor forms a new generation, in which it keeps its own states.
func TestCrashInClusterOfTwo(t *testing.T) {
	var warnings atomic.Int32
	cfg := countMessages("has lost its state", &warnings)
	cfg.Nodes = 2

	runHotel(t, cfg, func(h hotel) {
		survivor := h.Node(0)
		own := countRooms(survivor)

		h.Kill(1)
		time.Sleep(30 * time.Second)

		lost := survivor.Stats()["room"].StatesLost
		if left := h.addGuests(survivor, 0); left != own || lost["revoked"] != 0 || warnings.Load() != 0 {
			h.Errorf("got %d states, the losses %v and %d warnings, want %d states and no loss", left, lost, warnings.Load(), own)
		}
	})
}

// Nodes can leave and join while logs are blocked, and no state is lost.
func TestBlockedLogs(t *testing.T) {
	for name, nodes := range map[string]int{"leader": 1, "all": 3} {
		t.Run(name, func(t *testing.T) {
			var blockedUntil atomic.Pointer[chan struct{}]
			configure := func(node int, cfg *holdfast.Config) {
				cfg.Logger = slog.New(logFunc(func(slog.Record) {
					if open := blockedUntil.Load(); open != nil && node < nodes {
						<-*open
					}
				}))
			}

			runHotel(t, holdfasttest.Config{Configure: configure}, func(h hotel) {
				open := make(chan struct{})
				blockedUntil.Store(&open)
				defer close(open)
				defer blockedUntil.Store(nil)

				healthy := []*holdfast.Node{h.Node(0), h.Node(1)}
				h.Replace(2)
				time.Sleep(30 * time.Second)

				for _, node := range healthy {
					if got := h.addGuests(node, 0); got != rooms {
						h.Errorf("got %d states, want %d", got, rooms)
					}
				}
			})
		})
	}
}
