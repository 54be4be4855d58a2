package link

import (
	"errors"
	"log/slog"
	"runtime/debug"
	"sync"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-go/holdfast/internal/remote"
	pb "github.com/holdfast-go/holdfast/proto/protoactor/v1"
)

const (
	// maxInboxBytes limits the messages in one inbox.
	maxInboxBytes = 32 << 20
	// packetOverhead approximates the memory that a waiting message needs in addition to its data.
	packetOverhead = 256
)

var (
	errInboxFull = errors.New("too many messages from other nodes are waiting for a full mailbox or a blocked event subscriber")
	errNoTarget  = errors.New("the message has no receiver")
)

// packet is a message from another node.
type packet struct {
	to      *actor.PID
	message any
	size    int
}

// receive is the remote.Handler of the link. It decodes on the lane's goroutine, which slows a fast sender down.
func (l *Link) receive(m remote.Message) {
	envelope := &pb.Envelope{}
	err := proto.Unmarshal(m.Payload, envelope)
	if err == nil {
		err = l.accept(envelope, len(m.Payload))
	}
	if m.Reply != nil {
		m.Reply(nil, err)
		return
	}
	if err == nil {
		return
	}

	to, sender := DecodePID(envelope.GetTarget()), DecodePID(envelope.GetSenderPid())
	l.logUndelivered(to, err)
	// If the inbox has room, it can also reach senders that are entities.
	response := &actor.DeadLetterResponse{Target: to}
	if sender != nil && (errors.Is(err, errInboxFull) || l.messages.add(packet{sender, response, packetOverhead}) != nil) {
		l.trySend(sender, response)
	}
}

func (l *Link) accept(envelope *pb.Envelope, size int) error {
	to, sender := DecodePID(envelope.GetTarget()), DecodePID(envelope.GetSenderPid())
	if to.GetAddress() != l.system.Address() {
		return errNoTarget
	}
	message, err := l.Decode(envelope)
	if err != nil {
		return err
	}
	if sender != nil || envelope.GetHeader() != nil {
		message = &actor.MessageEnvelope{Header: envelope.GetHeader(), Message: message, Sender: sender}
	}

	p := packet{to, message, size + packetOverhead}
	if to.GetId() == "eventstream" {
		return l.events.add(p)
	}
	return l.messages.add(p)
}

// inbox is a bounded queue of packets. A goroutine runs while it is not empty.
type inbox struct {
	link *Link

	mu      sync.Mutex
	packets []packet
	// bytes includes the packet that is being delivered.
	bytes int
}

func (in *inbox) add(p packet) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.bytes+p.size > maxInboxBytes {
		return errInboxFull
	}
	if in.bytes == 0 {
		go in.drain()
	}
	in.packets, in.bytes = append(in.packets, p), in.bytes+p.size
	return nil
}

func (in *inbox) drain() {
	in.mu.Lock()
	defer in.mu.Unlock()
	for len(in.packets) > 0 {
		p := in.packets[0]
		in.packets[0], in.packets = packet{}, in.packets[1:]
		in.mu.Unlock()
		in.link.deliver(p)
		in.mu.Lock()
		in.bytes -= p.size
	}
	in.packets = nil
}

func (l *Link) deliver(p packet) {
	defer func() { // an event subscriber may panic
		if reason := recover(); reason != nil {
			l.system.Logger().Error("handling a message from another node panicked", slog.String("to", p.to.GetId()),
				slog.Any("error", reason), slog.String("stack", string(debug.Stack())))
		}
	}()
	process, _ := l.system.ProcessRegistry.Get(p.to)
	switch p.message.(type) {
	case *actor.Stop:
		process.Stop(p.to)
	case actor.SystemMessage:
		process.SendSystemMessage(p.to, p.message)
	default:
		process.SendUserMessage(p.to, p.message)
	}
}
