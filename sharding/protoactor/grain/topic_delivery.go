package grain

import (
	"errors"
	"strings"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"

	"github.com/holdfast-go/holdfast/sharding/protoactor/internal/link"
)

// startPubSub starts the node's deliveries. A topic sends each batch to the delivery actor at the address of its
// subscribers. That actor serves all topics in turn, so batches for grains are diverted to a queue for each topic.
func (n *node) startPubSub() {
	n.cluster.PubSub.Start()
	n.queues = newQueues(n)

	registry := n.system.ProcessRegistry
	registry.Add(n.queues, queuesName)
	discard := newDiscardPID()
	registry.RegisterAddressResolver(func(pid *actor.PID) (actor.Process, bool) { return trap(func() {}), discard.Equal(pid) })

	if n.grains.ActivationPIDs {
		process, _ := registry.GetLocal(cluster.PubSubDeliveryName)
		registry.Remove(n.system.NewLocalPID(cluster.PubSubDeliveryName))
		registry.Add(activationDelivery{process, n.queues}, cluster.PubSubDeliveryName)
	}
}

// newDiscardPID returns a sender whose replies every node ignores.
func newDiscardPID() *actor.PID { return actor.NewPID(link.EntityAddress, cluster.PubSubDeliveryName) }

// deliverToGrains is the sender middleware of all topics. It passes the batches for grains to the topic's queue.
func deliverToGrains(next actor.SenderFunc) actor.SenderFunc {
	return func(ctx actor.SenderContext, to *actor.PID, envelope *actor.MessageEnvelope) {
		if batch, ok := envelope.Message.(*cluster.DeliverBatchRequest); ok && to.GetAddress() == link.EntityAddress {
			nodeOf(ctx.ActorSystem()).queues.addBatch(queueKey{topic: batch.Topic}, batch)
			return
		}
		next(ctx, to, envelope)
	}
}

// activationDelivery wraps the delivery actor, and diverts the subscribers that are activations of grains.
type activationDelivery struct {
	actor.Process

	queues *queues
}

// SendUserMessage implements actor.Process.
func (d activationDelivery) SendUserMessage(pid *actor.PID, message any) {
	if batch, ok := actor.UnwrapEnvelopeMessage(message).(*cluster.DeliverBatchRequest); ok {
		var activations, others cluster.Subscribers
		for _, s := range batch.Subscribers.GetSubscribers() {
			if link.IsActivation(s.GetPid()) {
				activations.Subscribers = append(activations.Subscribers, s)
			} else {
				others.Subscribers = append(others.Subscribers, s)
			}
		}

		if len(activations.GetSubscribers()) > 0 {
			diverted := &cluster.DeliverBatchRequest{Topic: batch.Topic, PubSubBatch: batch.PubSubBatch, Subscribers: &activations}
			d.queues.addBatch(queueKey{topic: batch.Topic, pinned: true}, diverted)
		}
		batch.Subscribers = &others
	}

	d.Process.SendUserMessage(pid, message)
}

// deliverBatch sends a batch to its subscribers and waits for them. It reports failures to the topic, which logs them
// and removes the PIDs that have stopped.
func (qs *queues) deliverBatch(batch *cluster.DeliverBatchRequest) {
	message, subscribers := &cluster.PubSubAutoRespondBatch{Envelopes: batch.PubSubBatch.Envelopes}, batch.Subscribers.GetSubscribers()
	reports := make(chan *cluster.SubscriberDeliveryReport, len(subscribers))
	for _, s := range subscribers {
		go func() {
			reports <- &cluster.SubscriberDeliveryReport{Subscriber: s, Status: qs.deliverToSubscriber(s, message)}
		}()
	}

	failed := &cluster.NotifyAboutFailingSubscribersRequest{}
	for range subscribers {
		if r := <-reports; r.GetStatus() != cluster.DeliveryStatus_Delivered {
			failed.InvalidDeliveries = append(failed.InvalidDeliveries, r)
		}
	}

	if len(failed.GetInvalidDeliveries()) > 0 && qs.lifetime.Err() == nil {
		qs.root.RequestWithCustomSender(qs.node.grains.kinds[cluster.TopicActorKind].PID(batch.Topic), failed, newDiscardPID())
	}
}

// deliverToSubscriber sends a batch to one grain. The node's topics take turns, so that requests to the grain do not
// wait behind all of them.
func (qs *queues) deliverToSubscriber(s *cluster.SubscriberIdentity, message *cluster.PubSubAutoRespondBatch) cluster.DeliveryStatus {
	n, pid := qs.node, s.GetPid()
	if k := n.grains.kinds[s.GetClusterIdentity().GetKind()]; k != nil {
		pid = k.PID(s.GetClusterIdentity().GetIdentity())
	}

	name, _, _ := strings.Cut(pid.GetId(), "#") // without the serial number of an activation
	defer qs.takeTurn(name)()

	process, exists := n.system.ProcessRegistry.Get(pid)
	if !exists || qs.lifetime.Err() != nil {
		return cluster.DeliveryStatus_SubscriberNoLongerReachable
	}

	// Both the reply and the termination of an activation complete the future. Otherwise an activation that stops with
	// the batch in its mailbox would stall the queue until the timeout.
	future := actor.NewFuture(n.system, n.cluster.Config.PubSubConfig.SubscriberTimeout)
	if link.IsActivation(pid) {
		process.SendSystemMessage(pid, &actor.Watch{Watcher: future.PID()})
		defer process.SendSystemMessage(pid, &actor.Unwatch{Watcher: future.PID()})
	}

	qs.root.RequestWithCustomSender(pid, message, future.PID())

	switch err := future.Wait(); {
	case err == nil: // if the activation has stopped, the next batch reports it
		return cluster.DeliveryStatus_Delivered
	case errors.Is(err, actor.ErrDeadLetter):
		return cluster.DeliveryStatus_SubscriberNoLongerReachable
	default:
		return cluster.DeliveryStatus_Timeout
	}
}

// takeTurn waits for the node's earlier deliveries to a grain. Later ones wait until done is called.
func (qs *queues) takeTurn(name string) (done func()) {
	mine := make(chan struct{})
	qs.mu.Lock()
	previous := qs.turns[name]
	qs.turns[name] = mine
	qs.mu.Unlock()

	if previous != nil {
		<-previous
	}

	return func() {
		close(mine)

		qs.mu.Lock()
		defer qs.mu.Unlock()
		if qs.turns[name] == mine {
			delete(qs.turns, name)
		}
	}
}
