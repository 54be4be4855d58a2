package api

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/call/watch"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/pubsub"
)

const (
	maxNames = 100              // in a "here" event, whose count includes all followers
	sayAgain = 10 * time.Second // the interval of a node's announcements, which expire after 2.5 intervals
)

// presence tracks the named followers of a feed on all nodes, and reports them in "here" events.
type presence struct {
	begin func()
	wake  wait.Signal

	mu      sync.Mutex
	names   map[string]int // on this node, with the number of their streams
	version uint64
	frame   []byte
	more    chan struct{}
}

// here is a node's announcement of its followers. Ask requests the other nodes' announcements.
type here struct {
	Node  member.NodeID `json:"node"`
	Count int           `json:"count"`
	Names []string      `json:"names,omitempty"`
	Ask   bool          `json:"ask,omitempty"`
}

// people is the data of a "here" event.
type people struct {
	Count int      `json:"count"`
	Names []string `json:"names"`
}

func newPresence(ctx context.Context, n *holdfast.Node, key string) *presence {
	c := &presence{names: map[string]int{}, more: make(chan struct{}), wake: wait.NewSignal()}
	c.begin = sync.OnceFunc(func() {
		sum := sha256.Sum256([]byte(key))
		go c.run(ctx, n, pubsub.NewTopic[here]("here/"+hex.EncodeToString(sum[:])))
	})
	return c
}

func (c *presence) addFollower(name string) (leave func()) {
	if name == "" {
		return func() {}
	}
	c.begin()
	c.adjustCount(name, 1)
	return func() { c.adjustCount(name, -1) }
}

func (c *presence) adjustCount(name string, by int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.names[name] += by
	if c.names[name] == 0 {
		delete(c.names, name)
	}
	c.wake.Notify()
}

// latestFrame returns the latest event if it is newer than seen, and a channel that is closed when it changes.
func (c *presence) latestFrame(seen *uint64) ([]byte, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.version == *seen {
		return nil, c.more
	}
	*seen = c.version
	return c.frame, c.more
}

func (c *presence) broadcast(p people) {
	data, err := json.Marshal(p)
	f := frame("here", "", data)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil || string(f) == string(c.frame) {
		return
	}
	c.version, c.frame = c.version+1, f
	close(c.more)
	c.more = make(chan struct{})
}

// others holds the latest announcement of each other node.
type others map[member.NodeID]announcement

type announcement struct {
	here

	at time.Time
}

// mergeWith returns all followers, on this node and on the others that are still there.
func (o others) mergeWith(me here, view *member.View) people {
	names, total := slices.Clone(me.Names), me.Count
	for id, s := range o {
		if _, in := view.Find(id); !in || time.Since(s.at) > 5*sayAgain/2 || s.Count == 0 {
			delete(o, id)
			continue
		}
		names, total = append(names, s.Names...), total+s.Count
	}
	complete := len(names) == total
	slices.Sort(names)
	names = slices.Compact(names) // some follow at two nodes
	if complete {
		total = len(names)
	}
	return people{total, names[:min(len(names), maxNames)]}
}

// run exchanges the names of followers with the other nodes, and passes the combined list to this node's clients, until
// ctx is done.
func (c *presence) run(ctx context.Context, n *holdfast.Node, topic pubsub.Topic[here]) {
	sub, err := topic.Subscribe(n.PubSub(), pubsub.Options{})
	if err != nil {
		return
	}
	defer sub.Close()

	// The replies to the first announcement arrive only if the other nodes know of the subscription.
	settle, cancel := context.WithTimeout(ctx, watch.SettleFor)
	_ = n.PubSub().AwaitSubscriptions(settle)
	cancel()

	announce := func(ask bool) here {
		c.mu.Lock()
		me := here{Node: n.Self().ID, Count: len(c.names), Ask: ask, Names: firstNames(c.names)}
		c.mu.Unlock()
		_ = topic.Publish(context.WithoutCancel(ctx), n.PubSub(), me)
		return me
	}
	// An empty announcement withdraws this node's followers.
	defer func() { _ = topic.Publish(context.WithoutCancel(ctx), n.PubSub(), here{Node: n.Self().ID}) }()

	me, rest := announce(true), others{}
	again := time.NewTicker(sayAgain)
	defer again.Stop()
	for {
		now := rest.mergeWith(me, n.View())
		c.broadcast(now)
		// Large crowds are reported less often: 5,000 followers every 5 s.
		if !wait.Sleep(ctx, 100*time.Millisecond+time.Duration(now.Count)*time.Millisecond) {
			return
		}

		// Wait for one change, and then take all buffered announcements, so that they cause a single update.
		for waiting := true; waiting; waiting = len(sub.C()) > 0 {
			select {
			case <-ctx.Done():
				return
			case <-c.wake:
				me = announce(false)
			case <-again.C:
				me = announce(false)
			case h, ok := <-sub.C():
				if !ok {
					return
				}
				if h.Node == me.Node {
					continue
				}
				rest[h.Node] = (announcement{h, time.Now()})
				if h.Ask {
					me = announce(false)
				}
			}
		}
	}
}

// firstNames returns up to maxNames names in sorted order.
func firstNames(names map[string]int) []string {
	all := slices.Sorted(maps.Keys(names))
	return all[:min(len(all), maxNames)]
}
