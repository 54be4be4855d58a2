package link

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/extensions"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	service remote.Service = "protoactor"
	// logEvery limits the warnings about undelivered messages.
	logEvery = time.Second
)

var (
	extensionID = extensions.NextExtensionID() //nolint:gochecknoglobals // constant

	errNoMember = errors.New("no member of the cluster has this address")
	errTenants  = errors.New("in a service with tenants, only entities can be reached on other nodes: use the PID of an entity")
)

// Link connects the actor system of one node to the others. It is the actor.Process behind their PIDs. Its exported
// fields may be set only in Definition.Init.
type Link struct {
	// ToWire and FromWire convert the messages that have a separate form for the network.
	ToWire, FromWire func(message any) (any, error)

	system *actor.ActorSystem
	// regions reports whether the service has turned out to have tenants. It may be nil.
	regions *sharding.Regions
	// transport is nil if the link is disabled.
	transport        remote.Transport
	messages, events inbox
	watches          *watches
	// members belongs to the goroutine that updates the table.
	members   map[member.NodeID]member.Member
	byAddress atomic.Pointer[map[string]member.Member]

	mu          sync.Mutex
	undelivered uint64
	logged      time.Time
}

// Of returns the link of a node, and creates it if necessary. Call it from Definition.Init.
func Of(local sharding.Local) *Link {
	system := local.Actors().Proto()
	if l, ok := system.Extensions.Get(extensionID).(*Link); ok {
		return l
	}
	regions, ok := local.Router().(*sharding.Regions)
	if !ok || regions.HasTenants() {
		return newLink(system, nil)
	}
	cluster, transport := local.Peers()
	l := newLink(system, transport)
	l.regions = regions
	cluster.Observe(l)
	return l
}

func newLink(system *actor.ActorSystem, transport remote.Transport) *Link {
	l := &Link{ToWire: passThrough, FromWire: passThrough, system: system, transport: transport, members: map[member.NodeID]member.Member{}}
	l.byAddress.Store(&map[string]member.Member{})
	l.messages.link, l.events.link = l, l
	registry := system.ProcessRegistry
	if transport != nil {
		system.ID, registry.Address = string(transport.Self().ID), transport.Self().Addr
		// A later process at this address must not reuse the names of futures.
		atomic.StoreUint64(&registry.SequenceID, rand.Uint64()>>1)
		transport.Handle(service, l.receive)
	}

	l.watches = newWatches(l)
	later := len(registry.RemoteHandlers) + 1
	registry.RegisterAddressResolver(func(pid *actor.PID) (actor.Process, bool) {
		// The link accepts any address, so entity types and the program's own resolvers take precedence.
		for _, resolve := range registry.RemoteHandlers[later:] {
			if process, ok := resolve(pid); ok {
				return process, true
			}
		}
		return l, pid.GetAddress() != EntityAddress
	})
	system.Extensions.Register(l)
	return l
}

// ExtensionID implements extensions.Extension.
func (*Link) ExtensionID() extensions.ExtensionID { return extensionID }

// Members returns the members that are not down, by address. The caller must not modify the map.
func (l *Link) Members() map[string]member.Member { return *l.byAddress.Load() }

// TableReset implements sharding.TableObserver.
func (l *Link) TableReset(t sharding.TableView) {
	clear(l.members)
	l.updateMembers(t.Members)
}

// TableChanged implements sharding.TableObserver.
func (l *Link) TableChanged(d table.Delta) {
	if len(d.Members) > 0 {
		l.updateMembers(d.Members)
	}
}

func (l *Link) updateMembers(changed []member.Member) {
	for _, m := range changed {
		l.members[m.ID] = m
		if m.Status >= member.Down {
			delete(l.members, m.ID)
		}
	}
	byAddress := make(map[string]member.Member, len(l.members))
	for _, m := range l.members {
		if m.JoinedAt >= byAddress[m.Addr].JoinedAt {
			byAddress[m.Addr] = m
		}
	}
	l.byAddress.Store(&byAddress)
	go l.watches.endOrphans() // a watcher's mailbox may block
}

// SendUserMessage implements actor.Process.
func (l *Link) SendUserMessage(pid *actor.PID, message any) {
	err := errTenants
	if l.regions == nil || !l.regions.HasTenants() {
		err = l.send(pid, message)
	}
	if err != nil {
		l.logUndelivered(pid, err)
		l.system.DeadLetter.SendUserMessage(pid, message)
	}
}

// SendSystemMessage implements actor.Process.
func (l *Link) SendSystemMessage(pid *actor.PID, message any) {
	switch message := message.(type) {
	case *actor.Watch:
		l.watches.add(pid, message.GetWatcher())
	case *actor.Unwatch:
		l.watches.remove(pid, message.GetWatcher())
	case *actor.Terminated:
		l.sendReliably(l.Members()[pid.GetAddress()].ID, pid, message)
	default:
		l.SendUserMessage(pid, message)
	}
}

// Stop implements actor.Process.
func (l *Link) Stop(pid *actor.PID) { l.SendUserMessage(pid, &actor.Stop{}) }

// preparePost encodes a message, and selects its lane.
func (l *Link) preparePost(to *actor.PID, message any) (remote.Lane, remote.Post, error) {
	if l.transport == nil {
		return nil, remote.Post{}, errTenants
	}
	m, ok := l.Members()[to.GetAddress()]
	if !ok {
		return nil, remote.Post{}, errNoMember
	}

	header, message, sender := actor.UnwrapEnvelope(message)
	envelope, err := l.Encode(message)
	if err != nil {
		return nil, remote.Post{}, err
	}

	envelope.Target, envelope.SenderPid = EncodePID(to), EncodePID(sender)
	if header != nil && header.Length() > 0 {
		envelope.Header = header.ToMap()
	}
	payload, err := proto.Marshal(envelope)
	return l.transport.Lane(m.Node, remote.Data), remote.Post{Service: service, Payload: payload}, err
}

// send queues a message. It blocks while the lane is full.
func (l *Link) send(to *actor.PID, message any) error {
	lane, post, err := l.preparePost(to, message)
	if err != nil {
		return err
	}
	err = lane.Post(post)
	if !errors.Is(err, remote.ErrQueueFull) {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), sharding.DefaultTimeout)
	defer cancel()
	for errors.Is(err, remote.ErrQueueFull) && ctx.Err() == nil && lane.WaitRoom(ctx) == nil {
		err = lane.Post(post)
	}
	return err
}

// trySend queues a message whose loss is harmless. It never blocks.
func (l *Link) trySend(to *actor.PID, message any) {
	if lane, post, err := l.preparePost(to, message); err == nil {
		_ = lane.Post(post)
	}
}

func (l *Link) logUndelivered(to *actor.PID, err error) {
	l.mu.Lock()
	l.undelivered++
	count, due := l.undelivered, time.Since(l.logged) >= logEvery
	if due {
		l.logged = time.Now()
	}
	l.mu.Unlock()
	if due {
		l.system.Logger().Warn("message to an actor was not delivered", slog.String("to", to.GetId()),
			slog.String("address", to.GetAddress()), slog.Uint64("lost_so_far", count), slog.Any("error", err))
	}
}
