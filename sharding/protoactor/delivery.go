package protoactor

import (
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-go/holdfast/internal/call/provenance"
	pb "github.com/holdfast-go/holdfast/proto/protoactor/v1"
	"github.com/holdfast-go/holdfast/sharding"
)

// delivery is one message on its way to an actor, and its outcome.
type delivery struct {
	envelope    *actor.MessageEnvelope
	awaitsReply bool
	// relay is set if the calling node passes the reply on.
	relay *pb.Relay
	// first is the first message of a grain's actor.MessageBatch. The mailbox queues the contents before the batch itself.
	first proto.Message
	// span is the span in which a grain handles the message. It is nil without tracing.
	span trace.Span
	// sources collects the erasable data that the reply may contain.
	sources *provenance.Set
	// handled is closed when Receive has returned or the outcome is known, whichever is first.
	handled chan struct{}

	mu sync.Mutex
	// received is set when the actor starts to handle the message, and released when handled is closed.
	received, released bool
	done               bool
	reply              *pb.Envelope
	err                error
	// waiters are called with the outcome. There is one for each call with the same command ID.
	waiters []func(any, error)
	expiry  *time.Timer
}

func newDelivery(envelope *actor.MessageEnvelope, awaitsReply bool) *delivery {
	return &delivery{envelope: envelope, awaitsReply: awaitsReply, handled: make(chan struct{})}
}

// startsWith reports whether message is the first of d's batch. d may be nil.
func (d *delivery) startsWith(message any) bool {
	return d != nil && d.first != nil && message == any(d.first)
}

func (d *delivery) begin() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.received = true
}

func (d *delivery) wasReceived() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.received
}

// release lets the entity continue with its next message.
func (d *delivery) release() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.released {
		d.released = true
		close(d.handled)
	}
}

// finish sets the outcome, unless there already is one.
func (d *delivery) finish(reply *pb.Envelope, err error) {
	d.mu.Lock()
	waiters := d.waiters
	if !d.done {
		d.done, d.reply, d.err, d.waiters = true, reply, err, nil
	}
	if d.expiry != nil {
		d.expiry.Stop()
	}
	d.mu.Unlock()
	for _, answer := range waiters {
		answer(reply, err)
	}
	d.release()
}

// result returns the outcome for Behavior.Handle. It is deferred if the reply is still outstanding.
func (d *delivery) result() (any, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.err != nil:
		return nil, d.err
	case !d.awaitsReply:
		return struct{}{}, nil
	case d.done:
		return d.reply, nil
	}

	return nil, sharding.Later(func(answer func(any, error)) {
		d.mu.Lock()
		done := d.done
		if !done {
			d.waiters = append(d.waiters, answer)
		}
		d.mu.Unlock()
		if done {
			answer(d.reply, d.err)
		}
	})
}
