package moves

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/logtest"
	"github.com/holdfast-go/holdfast/sharding"
)

// A state stays behind if its entity has called Lifetime, unless the type asks for the transfer.
func TestMoveAfterLifetime(t *testing.T) {
	for handoff, want := range map[sharding.Handoff]int{"": 1, sharding.HandoffTransfer: 2} {
		feeds := sharding.NewType[int]("feed")
		feeds.Handoff, feeds.Shards = handoff, 4
		count := sharding.HandleContext(feeds, "count", func(ctx context.Context, id string, n *int, _ struct{}) (int, error) {
			if id == "subscriber" {
				_ = sharding.Lifetime(ctx)
			}
			*n++
			return *n, nil
		})

		holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{feeds}}, func(c *holdfasttest.Cluster) {
			ask := func(id string) int {
				n, err := count.Ask(c.Context(), c, id, struct{}{})
				if err != nil {
					c.Fatal(err)
				}
				return n
			}
			ask("subscriber")
			ask("plain")
			for i := range 3 {
				c.Replace(i)
			}
			if subscriber, plain := ask("subscriber"), ask("plain"); subscriber != want || plain != 2 {
				c.Errorf("Handoff %q: got the counts %d and %d, want %d and 2", handoff, subscriber, plain, want)
			}
		})
	}
}

// slowState takes encodeTime to encode, as on a node with little CPU.
type slowState struct{ Text string }

var encodeTime atomic.Int64

func (s slowState) MarshalJSON() ([]byte, error) {
	time.Sleep(time.Duration(encodeTime.Load()))
	return json.Marshal(s.Text)
}

func (s *slowState) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &s.Text) }

// A shutdown's transfer outlasts the limits of a move and of the leader. If the shutdown runs out of time, the log has the
// exact number of lost states.
func TestSlowTransferInShutdown(t *testing.T) {
	const entities = 60
	for name, test := range map[string]struct {
		// stop is how much later than its predecessor each entity stops.
		stop, encode time.Duration
		loses        bool
	}{
		"slow stops":    {stop: 600 * ms},
		"slow encoding": {encode: 600 * ms},
		"too slow":      {encode: 2 * time.Second, loses: true},
	} {
		t.Run(name, func(t *testing.T) {
			notes := sharding.NewType[slowState]("note")
			notes.Handoff, notes.Shards = sharding.HandoffTransfer, 1
			swap := sharding.Handle(notes, "swap", func(s *slowState, size int) (int, error) {
				before := len(s.Text)
				s.Text = strings.Repeat("x", size)
				return before, nil
			})
			var stopped atomic.Int64
			sharding.OnStop(notes, func(context.Context, string, *slowState) {
				if n := stopped.Add(1); n <= entities {
					time.Sleep(time.Duration(n) * test.stop)
				}
			})

			log := new(logtest.Buffer)
			cfg := holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{notes}, Logger: slog.New(slog.NewTextHandler(log, nil))}
			holdfasttest.Run(t, cfg, func(kit *holdfasttest.Cluster) {
				time.Sleep(2 * time.Second) // for the first rebalance
				c := &cluster{Cluster: kit}
				for !c.owns("note", "0") {
					c.owner++
				}
				countEmpty := func(size int) (empty int) {
					for i := range entities {
						before, err := swap.Ask(c.Context(), c.Node((c.owner+1)%3), fmt.Sprint(i), size)
						c.check(err)
						if before == 0 {
							empty++
						}
					}
					return empty
				}

				countEmpty(70_000) // each state fills a message
				encodeTime.Store(int64(test.encode))
				c.stopOwner(c.Context())
				encodeTime.Store(0)

				lost := countEmpty(1)
				reported := strings.Contains(log.String(), fmt.Sprintf("lost_since_start=%d\n", lost))
				if (lost > 0) != test.loses || reported != test.loses {
					c.Errorf("got %d lost states, want a reported loss: %t; log:\n%s", lost, test.loses, log)
				}
			})
		})
	}
}
