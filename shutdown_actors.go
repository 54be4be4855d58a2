package holdfast

import (
	"context"
	"log/slog"

	cs "github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
)

// outboxHolder is implemented by protoactor.Type, whose messages may wait on a node after their sender has stopped.
type outboxHolder interface {
	Unsent(r sharding.Router) int
}

// planOutboxes adds the task that waits for such messages. evacuated is closed when the node's shards have moved.
func (n *Node) planOutboxes(add func(phase, name string, run func(context.Context) error), evacuated <-chan struct{}) {
	var holders []outboxHolder
	for _, t := range n.entities.given {
		if h, ok := t.(outboxHolder); ok {
			holders = append(holders, h)
		}
	}
	if len(holders) == 0 {
		return
	}
	unsent := func() (sum int) {
		for _, h := range holders {
			sum += h.Unsent(n.Regions)
		}
		return sum
	}
	add(cs.BeforeServiceUnbind, "deliver the messages of actors", func(ctx context.Context) error {
		select {
		case <-evacuated:
		case <-ctx.Done():
		}
		for unsent() > 0 {
			if n.Err() != nil || !n.othersRemain() || n.steps.expired() || !wait.Sleep(ctx, stepsTick) {
				n.cfg.Logger.WarnContext(ctx, "shutdown continues, so messages between actors may be lost", slog.Int("unsent", unsent()))
				break
			}
		}
		return nil
	})
}
