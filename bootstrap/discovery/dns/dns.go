package dns

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/bootstrap/internal/lookup"
)

// Resolver is the subset of [net.Resolver] that the discovery uses. It must be safe for concurrent use.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
	LookupSRV(ctx context.Context, service, proto, name string) (cname string, addrs []*net.SRV, err error)
}

// Config configures a [Discovery]. Only Query is required.
type Config struct {
	// Query is the name to look up. Required. With SRV it is the whole name,
	// _port._proto.name.
	Query string
	// SRV reads SRV records, which have ports, instead of addresses.
	SRV bool
	// Port is the management port to use with A and AAAA records. Defaults to this
	// node's own management port.
	Port int
	// PollingInterval is how long a result is cached. Defaults to 5 s.
	PollingInterval time.Duration
	// Resolver defaults to [net.DefaultResolver].
	Resolver Resolver
	// Logger defaults to one that discards.
	Logger *slog.Logger
}

const (
	// DefaultPollingInterval is the default of Config.PollingInterval.
	DefaultPollingInterval = 5 * time.Second
	// capped is the maximum number of addresses in a DNS response from Route 53 or
	// Cloud Map.
	capped = 8
	// listedWithin is how long Kubernetes may take to list the pods of a new Service.
	listedWithin = 10 * time.Second
)

var errNotListed = errors.New("no address for this name: a headless Service lists only ready pods, and a node is ready only in a cluster: " +
	"set publishNotReadyAddresses: true in the Service, or use kubernetes: in place of dns: to find the pods by their labels")

// Discovery looks up a name.
type Discovery struct {
	cfg    Config
	poll   discovery.Poll
	warned bool
	// unresolved describes the SRV targets whose lookup has failed in the cached result.
	unresolved string
	empty      time.Time // since when the name has had no address, on Kubernetes
}

// New validates cfg and returns a Discovery. It does not send any queries.
func New(cfg Config) (*Discovery, error) {
	cfg.PollingInterval = cmp.Or(cfg.PollingInterval, DefaultPollingInterval)
	if cfg.Resolver == nil {
		cfg.Resolver = net.DefaultResolver
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}

	var errs []error
	if err := (discovery.Target{Host: cfg.Query}).Validate(); err != nil || strings.Contains(cfg.Query, ":") {
		errs = append(errs, fmt.Errorf("discovery/dns: Config.Query is %.300q: it must be a DNS name without port", cfg.Query))
	}
	if cfg.Port < 0 || cfg.Port > 65535 {
		errs = append(errs, fmt.Errorf("discovery/dns: Config.Port is %d: use 1..65535, or 0 for the own management port", cfg.Port))
	}
	if cfg.SRV && cfg.Port != 0 {
		errs = append(errs, fmt.Errorf("discovery/dns: Config.Port is %d, but SRV records carry their own: leave it 0", cfg.Port))
	}
	if cfg.PollingInterval < 0 {
		errs = append(errs, fmt.Errorf("discovery/dns: Config.PollingInterval is %v: use a positive duration, or 0 for %v", cfg.PollingInterval, DefaultPollingInterval))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return &Discovery{cfg: cfg, poll: discovery.Poll{Interval: cfg.PollingInterval}}, nil
}

// Discover implements [discovery.Discovery].
func (d *Discovery) Discover(ctx context.Context) ([]discovery.Target, error) {
	targets, err := d.poll.Discover(ctx, d.query)
	if err == nil {
		err = d.checkListed(len(targets))
	}
	if err != nil {
		return nil, fmt.Errorf("discovery/dns: %q: %w", d.cfg.Query, err)
	}
	if d.unresolved != "" {
		lookup.ReportGaps(ctx, lookup.Gaps{Missing: d.unresolved})
	}
	if len(targets) == capped && !d.warned {
		d.warned = true
		d.cfg.Logger.WarnContext(ctx, "name has eight answers, which is Route 53's limit: other nodes may be discovered late or not at all",
			slog.String("query", d.cfg.Query))
	}
	return targets, nil
}

// checkListed returns an error if a name on Kubernetes has had no address for too long. Then the
// Service probably lists only ready pods, and no node would ever find another one.
func (d *Discovery) checkListed(targets int) error {
	switch {
	case targets > 0 || os.Getenv("KUBERNETES_SERVICE_HOST") == "":
		d.empty = time.Time{}
	case d.empty.IsZero():
		d.empty = time.Now()
	case time.Since(d.empty) >= listedWithin:
		return errNotListed
	}
	return nil
}

func (d *Discovery) query(ctx context.Context) ([]discovery.Target, error) {
	if !d.cfg.SRV {
		ips, err := d.lookupAddresses(ctx, d.cfg.Query)
		targets := make([]discovery.Target, 0, len(ips))
		for _, ip := range ips {
			targets = append(targets, discovery.Target{Host: ip.String(), IP: ip, Port: d.cfg.Port})
		}
		return targets, err
	}

	return d.querySRV(ctx)
}

// lookupAddresses returns the addresses of a name, none if it does not exist.
func (d *Discovery) lookupAddresses(ctx context.Context, name string) ([]netip.Addr, error) {
	ips, err := d.cfg.Resolver.LookupNetIP(ctx, "ip", name)
	if err != nil {
		if isNotFound(err) {
			return nil, nil
		}
		return nil, err
	}
	out := make([]netip.Addr, 0, len(ips))
	for _, ip := range ips {
		out = append(out, ip.Unmap())
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out), nil
}

// isNotFound reports whether an error means that there is no such name or record.
func isNotFound(err error) bool {
	d, ok := errors.AsType[*net.DNSError](err)
	return ok && d.IsNotFound
}
