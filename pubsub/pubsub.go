package pubsub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
)

// Limits and defaults.
const (
	// MaxMessage is the maximum size of an encoded message, in bytes.
	MaxMessage = 512 << 10
	// MaxName is the maximum length of a topic name, in bytes.
	MaxName = 256
	// DefaultBuffer is the default value of Options.Buffer.
	DefaultBuffer = 256
	// MaxBuffer is the maximum value of Options.Buffer.
	MaxBuffer = 1 << 16
	// DefaultMaxTopics and MaxTopics are the default and maximum values of
	// Config.MaxTopics. The limit caps the size of announcements and the memory
	// that peers spend on tracking this node.
	DefaultMaxTopics = 10_000
	MaxTopics        = 50_000
)

// service is the name under which the package registers with the transport.
const service remote.Service = "pubsub"

// Cluster provides the membership information that a [PubSub] needs.
type Cluster interface {
	// Self returns the local node.
	Self() member.Node
	// Observe registers o to be notified of membership changes. See [sharding.Cluster].
	Observe(o sharding.TableObserver)
}

// Config configures a [PubSub]. Optional fields use their defaults when left zero.
type Config struct {
	// Cluster provides the list of members. Required.
	Cluster Cluster
	// Transport sends and receives messages. Required.
	Transport remote.Transport
	// MaxTopics limits the number of distinct topics this node can subscribe to.
	// Multiple subscriptions to one topic count once. Defaults to 10,000 and must
	// not exceed 50,000.
	MaxTopics int
	// AnnounceTimeout is how long to wait for a peer to acknowledge this node's
	// subscriptions before resending them. Defaults to 2 seconds.
	AnnounceTimeout time.Duration
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

// Validate checks the configuration and returns an error that lists every
// invalid field.
func (c Config) Validate() error {
	var errs []error
	if c.Cluster == nil {
		errs = append(errs, errors.New("pubsub: Config.Cluster is required"))
	}
	if c.Transport == nil {
		errs = append(errs, errors.New("pubsub: Config.Transport is required"))
	}
	if c.MaxTopics < 0 || c.MaxTopics > MaxTopics {
		errs = append(errs, fmt.Errorf("pubsub: Config.MaxTopics must be between 1 and %d, or 0 for the default of %d; got %d", MaxTopics, DefaultMaxTopics, c.MaxTopics))
	}
	if c.AnnounceTimeout < 0 {
		errs = append(errs, fmt.Errorf("pubsub: Config.AnnounceTimeout must not be negative; got %s", c.AnnounceTimeout))
	}
	return errors.Join(errs...)
}

// PubSub routes messages for all topics on one node. Applications get it from
// holdfast.Node.PubSub rather than calling [New]. It is safe for concurrent use.
type PubSub struct {
	cfg  Config
	self member.Node

	mu     sync.RWMutex
	topics map[string]*topic
	peers  map[member.NodeID]*peer
	// hashes counts the local topics with each hash. remote lists the peers subscribed to each hash.
	hashes  map[uint64]int
	remote  map[uint64][]*peer
	stopped bool
	// interest counts subscribed nodes per hash bucket, so that HasSubscribers can usually skip the lock.
	interest [interests]atomic.Int32
	// subscribed is the sum of interest.
	subscribed atomic.Int32
	// settled is closed and replaced whenever a peer acknowledges an announcement.
	settled chan struct{}

	wakeup   wait.Signal
	ran      atomic.Bool
	counters counters
}

type counters struct {
	published, delivered, dropped, sent, unsent, received, unwanted, malformed atomic.Uint64
}

// Stats is a snapshot of a node's publish/subscribe activity. Message counts are
// cumulative since the node started.
type Stats struct {
	// Topics and Subscribers are the current number of each on this node.
	Topics, Subscribers int
	// Members is the number of known peers. Informed is the number of peers that
	// have acknowledged all of this node's subscriptions.
	Members, Informed int
	// Published counts messages published on this node. Sent counts copies sent to
	// peers, one per peer, and Received counts messages received from peers.
	Published, Sent, Received uint64
	// Delivered counts messages added to subscriber buffers. Dropped counts
	// messages discarded because a buffer was full.
	Delivered, Dropped uint64
	// Unsent counts copies discarded because the send queue to a peer was full or
	// closed.
	Unsent uint64
	// Unwanted counts messages received for a topic with no local subscribers,
	// typically just after the last one unsubscribed. Malformed counts messages
	// that could not be decoded.
	Unwanted, Malformed uint64
}

// New validates cfg and returns a PubSub. It registers the "pubsub" service with the
// transport and starts tracking the cluster's members. Subscriptions are not announced to
// peers until [PubSub.Run] is called.
func New(cfg Config) (*PubSub, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.MaxTopics = cmp.Or(cfg.MaxTopics, DefaultMaxTopics)
	cfg.AnnounceTimeout = cmp.Or(cfg.AnnounceTimeout, 2*time.Second)
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	ps := &PubSub{
		cfg: cfg, self: cfg.Cluster.Self(), topics: map[string]*topic{}, peers: map[member.NodeID]*peer{}, hashes: map[uint64]int{}, remote: map[uint64][]*peer{},
		settled: make(chan struct{}), wakeup: wait.NewSignal(),
	}
	cfg.Transport.Handle(service, ps.receive)
	cfg.Cluster.Observe(ps)
	return ps, nil
}

// Run announces this node's subscriptions to its peers. It blocks until ctx is
// done, then closes all subscriptions and returns nil. Calling Run a second time
// returns an error.
func (ps *PubSub) Run(ctx context.Context) error {
	if ps.ran.Swap(true) {
		return errors.New("pubsub: Run called more than once; create a new PubSub")
	}
	timer := time.NewTimer(0)
	defer timer.Stop()

	for ctx.Err() == nil {
		var tick <-chan time.Time
		if next := ps.announce(time.Now()); !next.IsZero() {
			timer.Reset(time.Until(next))
			tick = timer.C
		}
		select {
		case <-ctx.Done():
		case <-ps.wakeup:
		case <-tick:
		}
	}
	ps.stop()
	return nil
}

func (ps *PubSub) stop() {
	ps.mu.Lock()
	ps.stopped = true
	topics := ps.topics
	ps.topics = map[string]*topic{}
	ps.wakeSettled()
	ps.mu.Unlock()
	for _, t := range topics {
		for _, s := range t.subscribers {
			s.closeChannel()
		}
	}
}

// receive handles a message from the transport. It never waits for a subscriber.
func (ps *PubSub) receive(m remote.Message) {
	in, err := decodeMessage(m.Payload)
	if err != nil {
		ps.counters.malformed.Add(1)
		ps.cfg.Logger.Debug("malformed message dropped", slog.String("from", m.From.String()), slog.Any("error", err))
		if m.Reply != nil {
			m.Reply(nil, &remote.Error{Code: remote.CodeMalformed, Text: err.Error()})
		}
		return
	}

	if in.kind == kindAnnounce {
		ok := ps.applyAnnouncement(m.From.ID, &in)
		if m.Reply != nil {
			m.Reply(announceReply(ok), nil)
		}
		return
	}

	ps.counters.received.Add(1)
	ps.mu.RLock()
	defer ps.mu.RUnlock()
	t := ps.topics[in.topic]
	if t == nil {
		ps.counters.unwanted.Add(1)
		return
	}

	v, err := t.decode(in.payload)
	if err != nil {
		ps.counters.malformed.Add(1)
		ps.cfg.Logger.Warn("dropped a message that cannot be decoded", slog.String("from", m.From.String()), slog.String("topic", in.topic), slog.Any("error", err))
		return
	}
	ps.deliver(t, v)
}

// deliver fans a message out to the local subscribers. ps.mu must be held.
func (ps *PubSub) deliver(t *topic, v any) {
	delivered, dropped := 0, 0
	for i, s := range t.subscribers {
		own, err := v, error(nil)
		if t.copy != nil && i < len(t.subscribers)-1 { // the last subscriber gets v itself
			own, err = t.copy(v)
		}
		if err != nil {
			ps.counters.malformed.Add(1)
			continue
		}
		in, out := s.offer(own)
		delivered += in
		dropped += out
	}
	ps.counters.delivered.Add(uint64(delivered))
	ps.counters.dropped.Add(uint64(dropped))
}

// Stats returns a snapshot of this node's counters.
func (ps *PubSub) Stats() Stats {
	c := &ps.counters
	s := Stats{
		Published: c.published.Load(), Sent: c.sent.Load(), Received: c.received.Load(), Delivered: c.delivered.Load(),
		Dropped: c.dropped.Load(), Unsent: c.unsent.Load(), Unwanted: c.unwanted.Load(), Malformed: c.malformed.Load(),
	}
	ps.mu.RLock()
	defer ps.mu.RUnlock()

	s.Topics, s.Members = len(ps.topics), len(ps.peers)
	for _, t := range ps.topics {
		s.Subscribers += len(t.subscribers)
	}
	for _, p := range ps.peers {
		if p.isUpToDate() {
			s.Informed++
		}
	}
	return s
}
