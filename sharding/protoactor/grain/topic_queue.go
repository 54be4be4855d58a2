package grain

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"

	"github.com/holdfast-go/holdfast/sharding/protoactor/internal/link"
)

// A queue causes a warning if it has at least minBacklog publications, and has grown in growthPeriods consecutive
// periods of growthPeriod.
const (
	minBacklog    = 100
	growthPeriods = 3
	growthPeriod  = 10 * time.Second
)

// queues holds the publications that wait on one node for grains. Like Proto.Actor's mailboxes, the queues have no
// limit, because a batching producer stops permanently after a failed Publish.
type queues struct {
	node   *node
	topics link.Kind
	root   *actor.RootContext
	// lifetime is canceled by stop when the node stops.
	lifetime context.Context //nolint:containedctx // it governs the goroutines of the queues
	stop     context.CancelFunc

	mu     sync.Mutex
	latest map[queueKey]*queue
	// draining holds the queues that are not empty. Each of them has a goroutine.
	draining map[*queue]struct{}
	// turns has, for each grain with a delivery in progress, a channel that the last waiting delivery closes.
	turns map[string]chan struct{}
}

type queueKey struct {
	topic string
	// pinned is set for the queue of the subscribers that are activations on this node; see Grains.ActivationPIDs.
	// Moves of the topic do not affect it. Other queues belong to an activation of the topic on this node.
	pinned bool
}

// queue holds the batches of one topic, which are delivered one at a time. It is guarded by queues.mu.
type queue struct {
	queueKey

	// batches starts with the batch that is being delivered.
	batches []*cluster.DeliverBatchRequest
	// publications is the number of messages in batches.
	publications int
	growth       growth
	// searched is closed once the queue has found its predecessors.
	searched chan struct{}
	// marker is set if the queue has outlived its topic's activation. It is an actor that stops when the queue is empty.
	marker *actor.PID
}

func newQueues(n *node) *queues {
	qs := &queues{
		node: n, topics: n.kinds[cluster.TopicActorKind], root: actor.NewRootContext(n.system, nil),
		latest: map[queueKey]*queue{}, draining: map[*queue]struct{}{}, turns: map[string]chan struct{}{},
	}
	qs.lifetime, qs.stop = context.WithCancel(context.Background())
	return qs
}

// addBatch queues a batch for delivery, without waiting for its subscribers.
func (qs *queues) addBatch(key queueKey, batch *cluster.DeliverBatchRequest) {
	size := len(batch.PubSubBatch.Envelopes)
	qs.topics.AddUnsent(size)

	qs.mu.Lock()
	q, previous := qs.latest[key], (*actor.PID)(nil)
	if q != nil {
		previous = q.marker
	}

	isNew := q == nil || previous != nil
	if isNew {
		q = &queue{queueKey: key, searched: make(chan struct{})}
		qs.latest[key] = q
	}

	if len(q.batches) == 0 {
		qs.draining[q] = struct{}{}
		go func() {
			if isNew && !key.pinned {
				qs.awaitPredecessors(q, previous)
			}
			qs.drainQueue(q)
		}()
	}

	q.batches = append(q.batches, batch)
	q.publications += size
	backlog, grows := q.publications, q.growth.recordLength(time.Now(), q.publications)
	qs.mu.Unlock()

	if grows {
		qs.node.system.Logger().Warn("the backlog of a topic keeps growing", slog.String("topic", key.topic), slog.Int("publications", backlog),
			slog.String("remedy", "publish less often, or speed up the slowest subscriber"))
	}
}

// drainQueue delivers batches until q is empty or the node has stopped.
func (qs *queues) drainQueue(q *queue) {
	qs.mu.Lock()
	defer qs.mu.Unlock()

	for len(q.batches) > 0 && qs.lifetime.Err() == nil {
		batch := q.batches[0]
		qs.mu.Unlock()
		qs.deliverBatch(batch)
		qs.mu.Lock()

		q.batches[0], q.batches = nil, q.batches[1:]
		q.publications -= len(batch.PubSubBatch.Envelopes)
		qs.topics.AddUnsent(-len(batch.PubSubBatch.Envelopes))
	}

	q.batches, q.growth = nil, growth{}
	delete(qs.draining, q)

	// The queue of a running topic stays, so that it looks for predecessors only once.
	if (q.pinned || q.marker != nil) && qs.latest[q.queueKey] == q {
		delete(qs.latest, q.queueKey)
	}
	if q.marker != nil {
		qs.root.Stop(q.marker)
	}
}

// dropBacklogs stops all deliveries, and logs the publications that are left. It is called when the node stops.
func (qs *queues) dropBacklogs(ctx context.Context) {
	dropped := map[string]int{}
	qs.mu.Lock()
	for q := range qs.draining {
		dropped[q.topic] += q.publications
	}
	qs.stop()
	qs.mu.Unlock()

	for name, count := range dropped {
		qs.node.system.Logger().WarnContext(ctx, "confirmed publications are dropped, because the node has stopped before delivering them",
			slog.String("topic", name), slog.Int("publications", count))
	}
}

// growth distinguishes a backlog that keeps growing from a burst.
type growth struct {
	// length is the length of the queue at the time sampled.
	length  int
	sampled time.Time
	// periods is the number of consecutive periods in which the queue has grown.
	periods int
	// reported is the length at the latest warning.
	reported int
}

// recordLength reports whether a warning is due. It repeats a warning only after the length has doubled.
func (g *growth) recordLength(now time.Time, length int) (warn bool) {
	if now.Sub(g.sampled) < growthPeriod {
		return false
	}

	g.periods++
	if g.sampled.IsZero() || length <= g.length {
		g.periods = 0
	}
	g.sampled, g.length = now, length

	if g.periods < growthPeriods || length < max(minBacklog, 2*g.reported) {
		return false
	}
	g.reported = length
	return true
}
