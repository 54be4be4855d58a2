package protoactor

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"

	"google.golang.org/protobuf/proto"

	pb "github.com/holdfast-go/holdfast/proto/protoactor/v1"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/internal/queued"
)

const (
	// maxRequests limits the requests from futures and children that wait for the entities of one type.
	maxRequests = 10_000
	// maxRelays limits the number of nodes whose last reply an actor remembers.
	maxRelays = 1024
)

var errTooManyRequests = errors.New("too many requests of this node are waiting for a reply")

// relay tracks the requests that a node makes for senders other than entities. Each request waits in its own
// goroutine, and small replies can overtake large ones on the network. To restore the order, each reply identifies the
// one before it.
type relay struct {
	id uint64

	mu     sync.Mutex
	serial uint64
	// open has a channel for each request, which is closed after the outcome has been passed on.
	open map[uint64]chan struct{}
}

func newRelay() *relay { return &relay{id: rand.Uint64(), open: map[uint64]chan struct{}{}} }

// begin registers a request. It returns false if there are too many.
func (r *relay) begin() (serial uint64, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.open) >= maxRequests {
		return 0, false
	}
	r.serial++
	r.open[r.serial] = make(chan struct{})
	return r.serial, true
}

func (r *relay) end(serial uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.open[serial])
	delete(r.open, serial)
}

// await waits until a request has finished, which its deadline guarantees.
func (r *relay) await(serial uint64) {
	r.mu.Lock()
	done := r.open[serial]
	r.mu.Unlock()
	if done != nil {
		<-done
	}
}

// lastReplies maps the ID of a relay to the serial of the request that an actor has last replied to.
type lastReplies map[uint64]uint64

// swap records a reply, and returns the serial of the previous one, or 0.
func (l *lastReplies) swap(r *pb.Relay) uint64 {
	previous := (*l)[r.GetNode()]
	if *l == nil || len(*l) > maxRelays {
		*l = lastReplies{}
	}
	(*l)[r.GetNode()] = r.GetSerial()
	return previous
}

// sendRelayed sends a relayed letter, and passes the reply to its sender. It returns once the letter is queued.
func (n *node) sendRelayed(id string, l letter) {
	serial, ok := n.relay.begin()
	if !ok {
		n.reportUndeliverable(l.to, l.sender, errTooManyRequests)
		return
	}

	l.envelope.Relay = &pb.Relay{Node: n.relay.id, Serial: serial, ReplyOptional: !isFuture(l.sender)}
	sent := make(chan struct{})
	notify := sync.OnceFunc(func() { close(sent) })
	go func() {
		defer n.relay.end(serial)
		envelope, err := n.typ.request.Ask(&queued.Context{Context: context.Background(), Notify: notify}, l.via, id, l.envelope)
		notify()
		n.relay.await(envelope.GetFollows())
		var reply proto.Message
		if err == nil {
			reply, err = n.typ.unpackReply(id, envelope)
		}
		if err == nil {
			n.root.Send(l.sender, reply)
		} else if sharding.CodeOf(err) != sharding.Timeout { // many requests never get a reply
			n.reportError(l, err)
		}
	}()
	<-sent
}
