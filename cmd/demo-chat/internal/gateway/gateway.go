package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/room"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/token"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// roomsPerSocket limits the rooms that one client can join.
	roomsPerSocket = 8
	// socketsPerName limits the sockets with the same name on this node.
	socketsPerName = 32
	// queueBytes limits the size of each client's send queue, and nodeQueueBytes the total of the node.
	queueBytes, nodeQueueBytes = 1 << 20, 64 << 20
	// flood is the number of consecutive rate-limited requests that closes the connection.
	flood = 200
	// helloTimeout is how long a client may take to authenticate.
	helloTimeout = 10 * time.Second
	// pingTimeout is how long a client may take to respond to a ping.
	pingTimeout = 10 * time.Second
	// reconnectWithin is the period over which the clients of a stopping node reconnect.
	reconnectWithin = 2 * time.Second
)

// Config configures a gateway. The zero value of a field selects its default, and no field may be negative.
type Config struct {
	// Tokens creates and verifies tokens. Required.
	Tokens *token.Signer
	// Store is the journal, for pages of old lines. Required.
	Store journal.Streams
	// NodeName is the name that clients see for this node. Defaults to the node's ID.
	NodeName string
	// TokenTTL is how long a token is valid. Defaults to 1 h.
	TokenTTL time.Duration
	// Origins lists the hosts whose pages may connect, as path.Match patterns. The request's own host is always
	// allowed.
	Origins []string
	// Peers are the addresses of the chat on other nodes, such as "http://127.0.0.1:9101". Browsers fail over to
	// them. Optional.
	Peers []string
	// MaxRooms limits the rooms that have clients on this node. Defaults to 1000.
	MaxRooms int
	// QueueMessages limits each client's send queue. Defaults to 256.
	QueueMessages int
	// Work limits each client's pending requests. Defaults to 32.
	Work int
	// SocketRate limits the requests of one client, and defaults to 10 per second with a burst of 40. NameRate
	// limits all clients with the same name on this node, and defaults to twice that.
	SocketRate, NameRate Rate
	// PingEvery is the ping interval. It defaults to 25 s, which is below the idle timeouts of load balancers.
	PingEvery time.Duration
	// IdleTimeout is how long a client may send nothing but pongs. Defaults to 2 h.
	IdleTimeout time.Duration
	// WriteTimeout limits the time to write one message. Defaults to 10 s.
	WriteTimeout time.Duration
	// AskTimeout limits a call to a room, including retries. Defaults to 15 s.
	AskTimeout time.Duration
	// Logger receives the gateway's logs. By default they are discarded.
	Logger *slog.Logger
}

func (c Config) withDefaults() Config {
	c.TokenTTL = cmp.Or(c.TokenTTL, time.Hour)
	c.MaxRooms = cmp.Or(c.MaxRooms, 1000)
	c.QueueMessages = cmp.Or(c.QueueMessages, 256)
	c.Work = cmp.Or(c.Work, 32)
	c.SocketRate = cmp.Or(c.SocketRate, Rate{PerSecond: 10, Burst: 40})
	c.NameRate = cmp.Or(c.NameRate, Rate{PerSecond: 20, Burst: 80})
	c.PingEvery = cmp.Or(c.PingEvery, 25*time.Second)
	c.IdleTimeout = cmp.Or(c.IdleTimeout, 2*time.Hour)
	c.WriteTimeout = cmp.Or(c.WriteTimeout, 10*time.Second)
	c.AskTimeout = cmp.Or(c.AskTimeout, 15*time.Second)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// Validate reports the required fields that c lacks.
func (c Config) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf("gateway: "+format, args...)) }
	if c.Tokens == nil {
		bad("Config.Tokens is nil: give what makes and checks tokens")
	}
	if c.Store == nil {
		bad("Config.Store is nil: give the journal")
	}
	return errors.Join(errs...)
}

// Stats holds a gateway's gauges, and its counters since startup.
type Stats struct {
	// Sockets and Rooms are the current numbers of connections and hubs.
	Sockets, Rooms int
	// Fetched counts the lines that were fetched because pubsub lost them. Slow counts the sockets that were
	// disconnected for not reading. Refused counts the rate-limited requests.
	Fetched, Slow, Refused uint64
	// Queued is the total size of the send queues in bytes.
	Queued int64
}

type counters struct {
	fetched, slow, refused atomic.Uint64
	queued                 atomic.Int64
}

// Gateway serves the chat's clients on one node. Create it with New, call Start once the node exists, and call
// Close at shutdown.
type Gateway struct {
	cfg    Config
	rooms  *room.Rooms
	client room.Client
	node   *holdfast.Node
	self   string
	// started is set by Start.
	started  atomic.Bool
	counters counters
	// reading is a semaphore that limits concurrent history reads.
	reading chan struct{}

	ctx    context.Context //nolint:containedctx // for hubs and workers, which outlive requests
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu      sync.Mutex
	closed  bool
	hubs    map[string]*hub
	people  map[string]*person
	sockets map[*socket]struct{}
}

// readers is the maximum number of concurrent history reads.
const readers = 16

// New validates cfg and returns a gateway. The node must host [Gateway.Rooms].
func New(cfg Config) (*Gateway, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	g := &Gateway{
		cfg: cfg.withDefaults(), reading: make(chan struct{}, readers),
		hubs: map[string]*hub{}, people: map[string]*person{}, sockets: map[*socket]struct{}{},
	}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	g.rooms = room.NewRooms(g.publishLines)
	return g, nil
}

// Rooms returns the entity type that the node must host.
func (g *Gateway) Rooms() sharding.Entity { return g.rooms.Type }

// Start attaches the gateway to its node, and returns the HTTP handler. Call it once.
func (g *Gateway) Start(n *holdfast.Node) http.Handler {
	g.node, g.self = n, string(n.Self().ID)
	g.cfg.NodeName = cmp.Or(g.cfg.NodeName, g.self)
	g.client = room.Client{Rooms: g.rooms, Router: n, Store: g.cfg.Store}
	g.started.Store(true)
	return g.handler()
}

// publishLines publishes lines that have become durable in a room of this node.
func (g *Gateway) publishLines(ctx context.Context, id string, lines []room.Line) {
	if !g.started.Load() {
		return // the hubs on other nodes will fetch the lines
	}
	if err := topicOf(id).Publish(context.WithoutCancel(ctx), g.node.PubSub(), frame{Lines: lines}); err != nil {
		g.cfg.Logger.DebugContext(ctx, "publishing lines failed", slog.String("room", id), slog.Any("error", err))
	}
}

// readHistory reads old lines, with limited concurrency.
func (g *Gateway) readHistory(ctx context.Context, id string, before uint64, limit int) ([]room.Line, error) {
	select {
	case g.reading <- struct{}{}:
		defer func() { <-g.reading }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	return g.client.History(ctx, id, before, limit)
}

// errTooManyRooms is returned when the node has reached Config.MaxRooms.
var errTooManyRooms = errors.New("this node has as many rooms as it allows: leave one, or try again later")

// errClosed is returned after the gateway has been closed.
var errClosed = errors.New("the node is shutting down")

// hub returns the hub of a room, creating it if necessary.
func (g *Gateway) hub(id string) (*hub, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch h := g.hubs[id]; {
	case g.closed:
		return nil, errClosed
	case h != nil:
		return h, nil
	case len(g.hubs) >= g.cfg.MaxRooms:
		return nil, errTooManyRooms
	}

	h, err := g.newHub(id)
	if err != nil {
		return nil, err
	}
	g.hubs[id] = h
	g.wg.Go(func() { h.run(g.ctx) })
	return h, nil
}

// removeHub removes a hub that has stopped.
func (g *Gateway) removeHub(h *hub) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.hubs[h.room] == h {
		delete(g.hubs, h.room)
	}
}

// Stats returns the current statistics.
func (g *Gateway) Stats() Stats {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := &g.counters
	return Stats{
		Sockets: len(g.sockets), Rooms: len(g.hubs), Fetched: c.fetched.Load(), Slow: c.slow.Load(), Refused: c.refused.Load(), Queued: c.queued.Load(),
	}
}

// Close disconnects the remaining sockets. It blocks until all goroutines have exited or ctx is done.
func (g *Gateway) Close(ctx context.Context) error {
	g.mu.Lock()
	g.closed = true
	for s := range g.sockets {
		s.closeNow()
	}
	g.mu.Unlock()

	g.cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		g.wg.Wait()
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("gateway: sockets or rooms have not ended: %w", context.Cause(ctx))
	}
}
