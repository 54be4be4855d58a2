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
	// Interval between two checks of a target. Defaults to 200 ms.
	Interval time.Duration
	// CheckTimeout limits one check. Defaults to 1 s.
	CheckTimeout time.Duration
	// HealthyAfter is the number of successful checks in a row after which a
	// target is ready. Defaults to 1.
	HealthyAfter int
	// UnhealthyAfter is the number of consecutive failed checks after which a target is unready.
	// Defaults to 2.
	UnhealthyAfter int
	// DialTimeout limits one dial of a target. Defaults to 1 s.
	DialTimeout time.Duration
	// IdleTimeout is how long a connection may be idle before it is closed. Defaults to 350 s.
	IdleTimeout time.Duration
	// MaxConns limits the number of concurrent connections. Defaults to 4096.
	MaxConns int
	// Logger; defaults to one that discards.
	Logger *slog.Logger
	// Changed, if set, is called whenever a target becomes ready or unready, from the goroutine
	// that checks it. reason is empty if the target is ready.
	Changed func(t Target, ready bool, reason string)
}

func (c Config) withDefaults() Config {
	orDuration := func(d *time.Duration, def time.Duration) {
		if *d == 0 {
			*d = def
		}
	}
	orInt := func(n *int, def int) {
		if *n == 0 {
			*n = def
		}
	}
	orDuration(&c.Interval, 200*time.Millisecond)
	orDuration(&c.CheckTimeout, time.Second)
	orDuration(&c.DialTimeout, time.Second)
	orDuration(&c.IdleTimeout, 350*time.Second)
	orInt(&c.HealthyAfter, 1)
	orInt(&c.UnhealthyAfter, 2)
	orInt(&c.MaxConns, 4096)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// Validate reports everything that is wrong with c, defaults applied.
func (c Config) Validate() error {
	c = c.withDefaults()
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

	for _, d := range []struct {
		name string
		d    time.Duration
	}{
		{"Interval", c.Interval},
		{"CheckTimeout", c.CheckTimeout},
		{"DialTimeout", c.DialTimeout},
		{"IdleTimeout", c.IdleTimeout},
	} {
		if d.d < 0 {
			report("%s is %v: it must be positive", d.name, d.d)
		}
	}

	for _, n := range []struct {
		name string
		n    int
	}{
		{"HealthyAfter", c.HealthyAfter},
		{"UnhealthyAfter", c.UnhealthyAfter},
		{"MaxConns", c.MaxConns},
	} {
		if n.n < 0 {
			report("%s is %d: it must be positive", n.name, n.n)
		}
	}
	return errors.Join(errs...)
}

// Door accepts connections and passes them to ready targets.
type Door struct {
	cfg     Config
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
	cfg = cfg.withDefaults()
	d := &Door{
		cfg:      cfg,
		allReady: make(chan struct{}),
		client: &http.Client{
			Timeout: cfg.CheckTimeout,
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
	slots := make(chan struct{}, d.cfg.MaxConns)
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
