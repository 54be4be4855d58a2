package grain

import (
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/eventstream"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-go/holdfast/sharding/protoactor/internal/private"
)

// This file avoids data races in the gossip of protoactor-go.

//nolint:gochecknoglobals // constant
var (
	gossipInformer      = private.Find[cluster.GossipActor, cluster.Gossip]("gossip")
	streamSubscriptions = private.Find[eventstream.EventStream, []*eventstream.Subscription]("subscriptions")
	subscriptionHandler = private.Find[eventstream.Subscription, eventstream.Handler]("handler")
)

// gossipActor is a GossipActor that does not read the member list, which another goroutine updates. The original
// reads it only to log a warning.
type gossipActor struct {
	*cluster.GossipActor

	// onConsensus is called when the program registers a consensus check.
	onConsensus func()
}

func newGossipActor(a *cluster.GossipActor, onConsensus func()) gossipActor {
	informer := gossipInformer.Of(a)
	*informer = lockedInformer{*informer}
	return gossipActor{a, onConsensus}
}

// Receive implements actor.Actor.
func (a gossipActor) Receive(ctx actor.Context) {
	switch message := ctx.Message().(type) {
	case *cluster.AddConsensusCheck:
		a.onConsensus()
	case *cluster.GossipRequest:
		a.ReceiveState(message.GetState(), ctx)
		ctx.Respond(&cluster.GossipResponse{})
		return
	}
	a.GossipActor.Receive(ctx)
}

// shuffleMu guards the random source with which all informers of the process choose their recipients.
var shuffleMu sync.Mutex //nolint:gochecknoglobals // it guards a global variable of protoactor-go

// lockedInformer lets multiple nodes gossip in one process, as they do in tests.
type lockedInformer struct{ cluster.Gossip }

// SendState implements cluster.Gossip.
func (i lockedInformer) SendState(send cluster.LocalStateSender) {
	shuffleMu.Lock()
	defer shuffleMu.Unlock()
	i.Gossip.SendState(func(state *cluster.MemberStateDelta, to *cluster.Member) {
		shuffleMu.Unlock() // sending may block
		defer shuffleMu.Lock()
		send(state, to)
	})
}

// GetState implements cluster.Gossip. It copies the entries, because the informer updates its own in place.
func (i lockedInformer) GetState(key string) map[string]*cluster.GossipKeyValue {
	entries := i.Gossip.GetState(key)
	for id, entry := range entries {
		entries[id] = proto.CloneOf(entry)
	}
	return entries
}

// unsubscribeMemberList stops the member list from merging gossip into the block list, which its updates read without
// a lock. The merge is unnecessary, because Holdfast decides the membership.
func unsubscribeMemberList(stream *eventstream.EventStream) {
	stream.RLock()
	subscriptions := slices.Clone(*streamSubscriptions.Of(stream))
	stream.RUnlock()
	for _, s := range subscriptions {
		name := runtime.FuncForPC(reflect.ValueOf(*subscriptionHandler.Of(s)).Pointer()).Name()
		if strings.Contains(name, "protoactor-go/cluster.NewMemberList.") {
			stream.Unsubscribe(s)
		}
	}
}
