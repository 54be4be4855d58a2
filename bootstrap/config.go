package bootstrap

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/cluster/member"
)

// Config configures a [Bootstrap].
type Config struct {
	// Node has the id of this process and the host:port of its cluster listener.
	// Required.
	Node member.Node
	// Cluster is the name of the cluster. Contact points of other clusters are ignored.
	// Required.
	Cluster string
	// Management is the host:port at which other nodes reach this node's management
	// server. That server must already be serving [SeedNodesHandler]. If discovery
	// returns an address without a port, the port of Management is used for it. Required.
	Management string
	// Discovery finds the contact points. Required.
	Discovery discovery.Discovery
	// Settings sets the conditions for forming a cluster.
	Settings Settings

	// DiscoverInterval is the time between two discoveries. Defaults to 1 s.
	DiscoverInterval time.Duration
	// DiscoverTimeout limits one discovery. Defaults to 3 s.
	DiscoverTimeout time.Duration
	// DiscoverBackoffMax limits the delay between attempts while discovery is failing.
	// The delay starts at DiscoverInterval and doubles after each failure. Defaults to
	// 15 s.
	DiscoverBackoffMax time.Duration
	// MaxPoints is the maximum number of discovered addresses to probe. If discovery
	// returns more, only the lowest addresses are probed. Defaults to 128.
	MaxPoints int

	// ProbeInterval is the time between two rounds of probes, each followed by a
	// decision. Defaults to 1 s.
	ProbeInterval time.Duration
	// ProbeJitter varies ProbeInterval randomly by the given fraction, which is between 0
	// and 1. Defaults to 0.2. A negative value disables jitter.
	ProbeJitter float64
	// ProbeTimeout limits one probe. Defaults to 1 s.
	ProbeTimeout time.Duration
	// ProbeParallel is the maximum number of parallel probes. Defaults to 64.
	ProbeParallel int
	// Transport sends the probes. Defaults to one without proxies, with limits and
	// timeouts.
	Transport http.RoundTripper
	// Scheme of the probes, "http" or "https". Defaults to "http".
	Scheme string

	// AttemptTimeout limits one attempt to join or to form. Defaults to 15 s.
	AttemptTimeout time.Duration
	// RemindInterval is how often a waiting node repeats the log message that explains
	// why it is not in a cluster yet. Defaults to 30 s.
	RemindInterval time.Duration
	// Logger defaults to one that discards.
	Logger *slog.Logger
}

// WithDefaults returns the configuration with all defaults set.
func (c Config) WithDefaults() Config {
	c.Settings = c.Settings.WithDefaults()
	c.DiscoverInterval = cmp.Or(c.DiscoverInterval, time.Second)
	c.DiscoverTimeout = cmp.Or(c.DiscoverTimeout, 3*time.Second)
	c.DiscoverBackoffMax = cmp.Or(c.DiscoverBackoffMax, 15*time.Second)
	c.MaxPoints = cmp.Or(c.MaxPoints, 128)
	c.ProbeInterval = cmp.Or(c.ProbeInterval, time.Second)
	c.ProbeJitter = cmp.Or(c.ProbeJitter, 0.2)
	c.ProbeTimeout = cmp.Or(c.ProbeTimeout, time.Second)
	c.ProbeParallel = cmp.Or(c.ProbeParallel, 64)
	c.Scheme = cmp.Or(c.Scheme, "http")
	c.AttemptTimeout = cmp.Or(c.AttemptTimeout, 15*time.Second)
	c.RemindInterval = cmp.Or(c.RemindInterval, 30*time.Second)
	if c.Transport == nil {
		c.Transport = newTransport()
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// Validate checks the configuration and returns all problems as one joined error.
// Call it after WithDefaults.
func (c Config) Validate() error {
	var errs []error
	bad := func(field, format string, args ...any) {
		errs = append(errs, fmt.Errorf("bootstrap: Config.%s %s", field, fmt.Sprintf(format, args...)))
	}
	if c.Node.ID == "" {
		bad("Node.ID", "is empty: set it to the id of this process")
	}
	if err := checkAddr(c.Node.Addr); err != nil {
		bad("Node.Addr", "%v", err)
	}
	if c.Cluster == "" || len(c.Cluster) > 256 {
		bad("Cluster", "has %d bytes: it must be the name of the cluster, 1..256 bytes", len(c.Cluster))
	}
	if err := checkAddr(c.Management); err != nil {
		bad("Management", "%v", err)
	}
	if c.Management == c.Node.Addr {
		bad("Management", "is %q, the same as Node.Addr: the management server needs a port of its own", c.Management)
	}
	if c.Discovery == nil {
		bad("Discovery", "is nil: set it, for example with package static")
	}

	durations := []struct {
		field string
		value time.Duration
	}{
		{"Settings.StableMargin", c.Settings.StableMargin},
		{"Settings.AnswerTTL", c.Settings.AnswerTTL},
		{"DiscoverInterval", c.DiscoverInterval},
		{"DiscoverTimeout", c.DiscoverTimeout},
		{"DiscoverBackoffMax", c.DiscoverBackoffMax},
		{"ProbeInterval", c.ProbeInterval},
		{"ProbeTimeout", c.ProbeTimeout},
		{"AttemptTimeout", c.AttemptTimeout},
		{"RemindInterval", c.RemindInterval},
	}
	for _, d := range durations {
		if d.value <= 0 {
			bad(d.field, "is %v: use a positive duration, or 0 for the default", d.value)
		}
	}

	if c.Settings.RequiredContactPoints < 1 {
		bad("Settings.RequiredContactPoints", "is %d: use the number of nodes of the first start, at least 1", c.Settings.RequiredContactPoints)
	}
	if c.DiscoverBackoffMax < c.DiscoverInterval {
		bad("DiscoverBackoffMax", "is %v, less than DiscoverInterval of %v", c.DiscoverBackoffMax, c.DiscoverInterval)
	}
	// A response must stay valid until the next one arrives, or a decision could
	// never include all nodes.
	if longest := time.Duration(float64(c.ProbeInterval)*(1+max(c.ProbeJitter, 0))) + c.ProbeTimeout; c.Settings.AnswerTTL < longest {
		bad("Settings.AnswerTTL", "is %v: it must be at least ProbeInterval with jitter plus ProbeTimeout, %v", c.Settings.AnswerTTL, longest)
	}

	if c.ProbeParallel > 0 {
		turns := (c.MaxPoints + c.ProbeParallel - 1) / c.ProbeParallel
		if longest := time.Duration(turns) * c.ProbeTimeout; c.Settings.AnswerTTL < longest {
			bad("Settings.AnswerTTL", "is %v: one round of %d probes, %d at a time, takes up to %v", c.Settings.AnswerTTL, c.MaxPoints, c.ProbeParallel, longest)
		}
	}

	if c.ProbeJitter > 1 {
		bad("ProbeJitter", "is %v: use at most 1", c.ProbeJitter)
	}
	if c.ProbeParallel < 1 {
		bad("ProbeParallel", "is %d: use a positive number, or 0 for the default", c.ProbeParallel)
	}
	if c.MaxPoints < 1 {
		bad("MaxPoints", "is %d: use a positive number, or 0 for the default", c.MaxPoints)
	}
	if c.Scheme != "http" && c.Scheme != "https" {
		bad("Scheme", "is %q: use http or https", c.Scheme)
	}
	return errors.Join(errs...)
}
