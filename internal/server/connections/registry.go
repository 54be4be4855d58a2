package connections

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// warnEvery is the minimum time between two log records about rejections.
const warnEvery = time.Minute

// Config has the fields of httpapi.SocketsConfig, with the defaults applied.
type Config struct {
	Spread, Batch, Grace time.Duration
	Max                  int
}

// Registry tracks the long-lived connections of a node.
type Registry struct {
	// Stats counts the messages, closes and rejections of the connections.
	Stats Stats
	// Logger receives a warning while the node is full. It must be set before the first connection.
	Logger *slog.Logger
	// Isolated reports whether keep-alive clients should reconnect to another node. It is optional, and must be set
	// before the server listens.
	Isolated func() bool

	conf Config
	// handshakes counts the calls of BeginHandshake that have not finished. unread counts the connections of the
	// server whose first request has not been read.
	handshakes, unread atomic.Int64
	accepted           atomic.Int64
	backlogUntil       atomic.Pointer[time.Time]
	shed               shedder
	files              files
	work               work

	// admitting is held from the decision about a connection until it is registered.
	admitting sync.Mutex
	memory    memory
	warned    time.Time

	mu       sync.Mutex
	open     map[*Conn]struct{}
	reserved int64  // the sum of Request.Reserve
	handlers int    // the connections with Request.InHandler
	changes  uint64 // counts additions and removals
	draining bool
	empty    chan struct{} // closed when open is empty and draining is set
}

// New returns an empty Registry.
func New(c Config) *Registry {
	return &Registry{
		conf: c, Logger: slog.New(slog.DiscardHandler), open: map[*Conn]struct{}{}, empty: make(chan struct{}),
		memory: processMemory(), files: files{measure: processFiles},
	}
}

// Request describes a new connection.
type Request struct {
	// Route is the pattern of the connection's route, or "" if it is unknown.
	Route string
	// Reserve is the memory in bytes that the connection needs in addition to that which it uses while idle.
	Reserve int64
	// InHandler is set if the HTTP handler may run for as long as the connection is open.
	InHandler bool
	// Leave asks the client to reconnect, and Cut closes the connection by force. Each is called at most once,
	// must not block, and may be nil.
	Leave, Cut func()
}

// Conn is a registered connection.
type Conn struct {
	registry *Registry
	request  Request
	// asked is set once Leave has been called. It is guarded by the registry's mu.
	asked bool
	// drainedAt is used only by Drain.
	drainedAt time.Time
}

// Add registers a connection. It returns ErrDraining or a *FullError if the node cannot keep it. Near the memory
// limit, it may block for one garbage collection.
func (r *Registry) Add(q Request) (*Conn, error) {
	r.admitting.Lock()
	defer r.admitting.Unlock()
	var full *FullError
	if u := r.usage(); u.open >= r.conf.Max {
		full = &FullError{Count, fmt.Sprintf("%d long connections are open, at most %d are allowed: raise SocketsConfig.Max", u.open, r.conf.Max)}
	} else {
		full = r.checkResources(u)
	}

	r.mu.Lock()
	draining := r.draining
	c := &Conn{registry: r, request: q}
	if !draining && full == nil {
		r.open[c] = struct{}{}
		r.reserved += q.Reserve
		if q.InHandler {
			r.handlers++
		}
		r.changes++
	}
	r.mu.Unlock()

	switch {
	case draining:
		r.Stats.countRejection(q.Route, Draining)
		return nil, ErrDraining
	case full != nil:
		return nil, r.reject(q.Route, full)
	}
	r.files.countLongLived()
	return c, nil
}

// BeginHandshake counts the memory of a request that is going to call Add, for example while it is being
// authenticated. It returns a *FullError if the node has no resources for it. Otherwise the caller must call
// EndHandshake.
func (r *Registry) BeginHandshake(route string) error {
	r.handshakes.Add(1) // waiting for the lock takes memory too
	r.admitting.Lock()
	defer r.admitting.Unlock()
	if full := r.checkResources(r.usage()); full != nil {
		r.EndHandshake()
		return r.reject(route, full)
	}
	return nil
}

// EndHandshake records that a handshake has succeeded or failed.
func (r *Registry) EndHandshake() { r.handshakes.Add(-1) }

// checkResources returns nil if there is room for another connection. The caller must hold admitting.
func (r *Registry) checkResources(u usage) *FullError {
	if !r.files.hasRoom(r.unread.Load()) {
		return &FullError{Descriptors, fmt.Sprintf("the process has no file descriptors for more than %d long connections: add nodes, or raise the limit on open files", u.open)}
	}
	if !r.memory.hasRoom(u) {
		return &FullError{Memory, fmt.Sprintf("the process has no memory for more than %d long connections: add nodes or memory", u.open)}
	}
	return nil
}

// reject records a rejection and returns it. The caller must hold admitting.
func (r *Registry) reject(route string, full *FullError) error {
	r.Stats.countRejection(route, full.Reason)
	if time.Since(r.warned) >= warnEvery {
		r.warned = time.Now()
		r.Logger.LogAttrs(context.Background(), slog.LevelWarn, "rejecting new sockets and streams", slog.String("reason", string(full.Reason)), slog.String("detail", full.text))
	}
	return full
}

// usage describes the connections at one moment.
type usage struct {
	open, handshakes, handlers int
	reserved                   int64
	changes                    uint64
}

func (r *Registry) usage() usage {
	r.mu.Lock()
	defer r.mu.Unlock()
	return usage{len(r.open), int(r.handshakes.Load()), r.handlers, r.reserved, r.changes}
}

// Done unregisters a connection that has closed. Later calls have no effect.
func (c *Conn) Done() {
	r := c.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, open := r.open[c]; !open {
		return
	}
	delete(r.open, c)
	r.reserved -= c.request.Reserve
	if c.request.InHandler {
		r.handlers--
	}
	r.changes++
	if r.draining && len(r.open) == 0 {
		close(r.empty)
	}
}

// Len returns the number of connections.
func (r *Registry) Len() int { return r.usage().open }

// Load returns the number of connections, and an estimate of how many the node could have in total.
func (r *Registry) Load() (open, capacity int) {
	r.admitting.Lock()
	defer r.admitting.Unlock()
	u := r.usage()
	return u.open, u.open + max(min(r.conf.Max-u.open, r.files.room(r.unread.Load()), r.memory.room(u)), 0)
}

// Draining reports whether Drain has been called.
func (r *Registry) Draining() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.draining
}

// A Holder is embedded in a public type to provide its Registry without an exported method.
type Holder struct{ registry *Registry }

// Hold returns a Holder of r.
func Hold(r *Registry) Holder { return Holder{r} }

func (h *Holder) held() *Registry { return h.registry }

// Of returns the Registry of a value that embeds a Holder.
func Of(owner interface{ held() *Registry }) *Registry { return owner.held() }
