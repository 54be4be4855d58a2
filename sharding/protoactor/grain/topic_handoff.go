package grain

import (
	"context"
	"crypto/rand"
	"log/slog"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// A topic moves without waiting for its subscribers, because one of them may be waiting to publish to it. Its queue
// stays behind. To keep the order, the queue of the next activation waits until all earlier ones are empty.

const (
	// queuesName is the name of a node's queues in the process registry.
	queuesName = "$topic-queues"
	// findTimeout is how long a new queue waits for the other members to report earlier ones.
	findTimeout = time.Second
	// flushTimeout is how long a stopping topic delays the node's shutdown for deliveries to ordinary actors.
	flushTimeout = 4 * time.Second
)

// closeQueue detaches the queue from a topic that is stopping.
func (qs *queues) closeQueue(name string) {
	key := queueKey{topic: name}
	qs.mu.Lock()
	q := qs.latest[key]
	qs.mu.Unlock()
	if q == nil {
		return
	}

	// A queue becomes visible only after its own search, so two queues can never wait for each other.
	<-q.searched

	qs.mu.Lock()
	defer qs.mu.Unlock()
	switch {
	case qs.latest[key] != q || q.marker != nil:
	case len(q.batches) == 0:
		delete(qs.latest, key)
	default:
		q.marker = qs.root.Spawn(actor.PropsFromFunc(func(actor.Context) {}))
	}
}

// flushActors delays the shutdown until the ordinary actors on this node have received
// the messages of a topic that is stopping.
func (qs *queues) flushActors(name string) {
	system := qs.node.system
	flushed := qs.root.RequestFuture(system.NewLocalPID(cluster.PubSubDeliveryName), &actor.Touch{}, flushTimeout)
	await := func() {
		if flushed.Wait() != nil && qs.node.link.Members()[system.Address()].Status != member.Up {
			system.Logger().Warn("topic stops before its node has delivered all messages", slog.String("topic", name))
		}
	}

	// If the topic can move, the shutdown waits in its place. The shutdown of the last node would not.
	for _, m := range qs.listOtherHosts() {
		if m.Status == member.Up {
			qs.topics.AddUnsent(1)
			go func() {
				defer qs.topics.AddUnsent(-1)
				await()
			}()
			return
		}
	}
	await()
}

// listOtherHosts returns the other members that can host topics.
func (qs *queues) listOtherHosts() (hosts []member.Member) {
	for address, m := range qs.node.link.Members() {
		if typ, ok := m.Type(cluster.TopicActorKind); ok && !typ.Calls && address != qs.node.system.Address() {
			hosts = append(hosts, m)
		}
	}
	return hosts
}

// awaitPredecessors waits for the queues of the topic's earlier activations. local is the marker of the one on this
// node, or nil. A member that does not reply counts as having none.
func (qs *queues) awaitPredecessors(q *queue, local *actor.PID) {
	hosts := qs.listOtherHosts()
	markers := make([]*actor.PID, len(hosts)+1)
	markers[len(hosts)] = local

	var requests sync.WaitGroup
	for i, m := range hosts {
		requests.Go(func() {
			reply, _ := qs.root.RequestFuture(actor.NewPID(m.Addr, queuesName), wrapperspb.Bytes([]byte(q.topic)), findTimeout).Result()
			name, _ := reply.(*wrapperspb.StringValue)
			markers[i] = actor.NewPID(m.Addr, name.GetValue())
		})
	}

	requests.Wait()
	close(q.searched)

	for _, marker := range markers {
		if marker.GetId() != "" {
			qs.awaitMarker(marker)
		}
	}
}

// awaitMarker returns when a marker has stopped or lost its node, or when this node has stopped. The subscriber timeout
// ensures that the marker's queue makes progress.
func (qs *queues) awaitMarker(marker *actor.PID) {
	registry := qs.node.system.ProcessRegistry
	ctx, cancel := context.WithCancel(qs.lifetime)
	defer cancel()

	watcher, _ := registry.Add(trap(cancel), queuesName+"/"+rand.Text())
	defer registry.Remove(watcher)

	process, _ := registry.Get(marker)
	process.SendSystemMessage(marker, &actor.Watch{Watcher: watcher})
	<-ctx.Done()
}

// SendUserMessage implements actor.Process. It replies to the name of a topic with the name of its marker, or "".
func (qs *queues) SendUserMessage(_ *actor.PID, message any) {
	_, message, sender := actor.UnwrapEnvelope(message)
	name, ok := message.(*wrapperspb.BytesValue)
	if !ok || sender == nil {
		return
	}

	var marker *actor.PID
	qs.mu.Lock()
	if q := qs.latest[queueKey{topic: string(name.GetValue())}]; q != nil {
		marker = q.marker
	}
	qs.mu.Unlock()

	go qs.root.Send(sender, wrapperspb.String(marker.GetId())) // sending may block
}

// SendSystemMessage implements actor.Process.
func (*queues) SendSystemMessage(*actor.PID, any) {}

// Stop implements actor.Process.
func (*queues) Stop(*actor.PID) {}
