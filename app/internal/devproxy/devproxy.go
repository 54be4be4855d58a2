package devproxy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

// Target is a node to which connections can be forwarded.
type Target struct {
	// Name for logs and events. Required, unique.
	Name string
	// Addr is the host:port to dial. Required.
	Addr string
	// ReadyURL responds with 200 while the target accepts new connections. Required.
	ReadyURL string
}

// Config of a Door.
type Config struct {
	// Listener accepts the clients; Run closes it. Required.
	Listener net.Listener
	// Targets receive the connections. At least one is required.
	Targets []Target
	// Logger; defaults to one that discards.
	Logger *slog.Logger
	// Changed, if set, is called whenever a target becomes ready or unready, from the goroutine
	// that checks it. reason is empty if the target is ready.
	Changed func(t Target, ready bool, reason string)
}

// Validate reports everything that is wrong with c.
func (c Config) Validate() error {
	var errs []error
	report := func(format string, args ...any) { errs = append(errs, fmt.Errorf("devproxy: "+format, args...)) }
	if c.Listener == nil {
		report("Listener is required")
	}
	if len(c.Targets) == 0 {
		report("Targets is empty: name at least one")
	}

	names := map[string]bool{}
	for i, t := range c.Targets {
		if t.Name == "" || names[t.Name] {
			report("Targets[%d].Name %q must be set and unique", i, t.Name)
		}
		names[t.Name] = true
		if _, _, err := net.SplitHostPort(t.Addr); err != nil {
			report("Targets[%d].Addr %q must be host:port", i, t.Addr)
		}
		if u, err := url.Parse(t.ReadyURL); err != nil || u.Scheme != "http" || u.Host == "" {
			report("Targets[%d].ReadyURL %q must be an http URL", i, t.ReadyURL)
		}
	}
	return errors.Join(errs...)
}

// limits are the same for every Door, except in tests.
type limits struct {
	// interval is the time between two checks of a target.
	interval time.Duration
	// timeout limits one check or one dial of a target.
	timeout time.Duration
	// idle is how long a connection may be idle before it is closed.
	idle time.Duration
	// conns limits the number of concurrent connections.
	conns int
}

// Door accepts connections and passes them to ready targets.
type Door struct {
	cfg     Config
	limits  limits
	client  *http.Client
	targets []*target
	next    atomic.Uint64
	// allReady is closed the first time that all targets are ready.
	allReady chan struct{}
	readyMu  sync.Mutex
	numReady int
}

// target is a Target with the results of its checks.
type target struct {
	Target
	ready atomic.Bool
	// reason of the last failed check, "" when there was none.
	reason atomic.Pointer[string]
}

// New returns a Door that does nothing until Run.
func New(cfg Config) (*Door, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}

	d := &Door{
		cfg:      cfg,
		limits:   limits{interval: 200 * time.Millisecond, timeout: time.Second, idle: 350 * time.Second, conns: 4096},
		allReady: make(chan struct{}),
		client: &http.Client{
			// Like a real load balancer, use a new connection for each check, which detects a
			// target that has stopped accepting.
			Transport:     &http.Transport{DisableKeepAlives: true},
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
	for _, t := range cfg.Targets {
		d.targets = append(d.targets, &target{Target: t})
	}
	return d, nil
}

// AllReady returns a channel that is closed the first time that all targets are ready.
func (d *Door) AllReady() <-chan struct{} { return d.allReady }

// Waiting returns the names of the targets that are not ready, with the reason.
func (d *Door) Waiting() map[string]string {
	waiting := map[string]string{}
	for _, t := range d.targets {
		if !t.ready.Load() {
			waiting[t.Name] = "not checked yet"
			if r := t.reason.Load(); r != nil {
				waiting[t.Name] = *r
			}
		}
	}
	return waiting
}

// nextTargets returns the ready targets, starting with the next one in round-robin order.
func (d *Door) nextTargets() []*target {
	ready := make([]*target, 0, len(d.targets))
	for _, t := range d.targets {
		if t.ready.Load() {
			ready = append(ready, t)
		}
	}
	if len(ready) == 0 {
		return nil
	}
	turn := int((d.next.Add(1) - 1) % uint64(len(ready)))
	return append(ready[turn:len(ready):len(ready)], ready[:turn]...)
}

// Run serves until ctx is done, closes the remaining connections and waits for its goroutines. It
// returns an error only if it can no longer accept connections.
func (d *Door) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()

	wg.Go(func() {
		<-ctx.Done()
		if err := d.cfg.Listener.Close(); err != nil {
			d.cfg.Logger.DebugContext(ctx, "closing the listener failed", slog.Any("err", err))
		}
	})

	for _, t := range d.targets {
		wg.Go(func() { d.watchTarget(ctx, t) })
	}

	// A slot is taken before Accept, so that connections beyond MaxConns wait in the kernel's queue.
	slots := make(chan struct{}, d.limits.conns)
	for {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return nil
		}

		conn, err := d.cfg.Listener.Accept()
		if err != nil {
			<-slots
			if ctx.Err() != nil {
				return nil
			}
			if errors.Is(err, net.ErrClosed) {
				return fmt.Errorf("devproxy: accept: %w", err)
			}
			// Running out of file descriptors and a client that has disconnected are both
			// temporary.
			d.cfg.Logger.WarnContext(ctx, "accepting a connection failed", slog.Any("err", err))
			if !wait.Sleep(ctx, 10*time.Millisecond) {
				return nil
			}
			continue
		}

		wg.Go(func() {
			defer func() { <-slots }()
			d.serve(ctx, conn)
		})
	}
}
