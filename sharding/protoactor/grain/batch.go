package grain

import (
	"time"

	"github.com/asynkron/protoactor-go/cluster"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/protoactor/internal/link"
)

const (
	// maxPart limits a part of a batch. It leaves room for the subscribers, which the topic adds.
	maxPart = sharding.MaxPayload / 2
	// framing is the maximum number of bytes that a batch adds to a message.
	framing = 16
)

// publish sends a batch to a topic, if necessary in parts. A batching producer limits only the number of messages,
// and stops after an error.
func (n *node) publish(k link.Kind, topic string, batch *cluster.PubSubBatch, config *cluster.GrainCallConfig) (reply any, err error) {
	deadline := time.Now().Add(config.Timeout)
	for i, part := range splitMessages(batch.Envelopes) {
		reply, err = n.call(k, topic, cluster.TopicActorKind, &cluster.PubSubBatch{Envelopes: part}, config)
		if err != nil && i > 0 {
			return nil, sharding.Errorf(sharding.Lost, "the batch was partly published: %w", err)
		}
		if err != nil {
			return nil, err
		}
		config.Timeout = max(time.Until(deadline), time.Nanosecond) // a future with a negative timeout waits forever
	}
	return reply, nil
}

// splitMessages divides messages into at least one part. If a message is too large for any call, they stay together, so
// that none is published.
func splitMessages(messages []proto.Message) (parts [][]proto.Message) {
	start, total := 0, 0
	for i, m := range messages {
		size := proto.Size(m) + framing
		if size > sharding.MaxPayload {
			return [][]proto.Message{messages}
		}
		if total+size > maxPart && i > start {
			parts, start, total = append(parts, messages[start:i]), i, 0
		}
		total += size
	}
	return append(parts, messages[start:])
}
