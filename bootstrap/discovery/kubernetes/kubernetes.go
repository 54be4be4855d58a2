package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/internal/platform/kubeapi"
)

// Config configures a [Discovery]. Only Selector is required.
type Config struct {
	// Selector is a label selector in kubectl's syntax, such as
	// "app.kubernetes.io/name=bank,colour in (blue,green)". Required.
	Selector string
	// Namespace is the namespace to search. Defaults to this pod's namespace.
	Namespace string
	// Port is the management port, as a number or the name of a container port.
	// Defaults to this node's own management port.
	Port string
	// IPv6 prefers the IPv6 address of a pod that has both. Defaults to false: the pod's
	// first address.
	IPv6 bool
	// PollingInterval is how long a result is cached. Defaults to 2 s.
	PollingInterval time.Duration
	// MaxPods is the maximum number of pods. Others are ignored. Defaults to 1000.
	MaxPods int
	// ServiceAccount is the directory with token, ca.crt and namespace. Defaults to where
	// Kubernetes mounts it.
	ServiceAccount string
	// Logger defaults to one that discards.
	Logger *slog.Logger
}

// Defaults of Config.
const (
	DefaultPollingInterval = 2 * time.Second
	DefaultMaxPods         = 1000
)

func (c Config) validate() error {
	var errs []error
	bad := func(field, format string, args ...any) {
		errs = append(errs, fmt.Errorf("discovery/kubernetes: Config.%s %s", field, fmt.Sprintf(format, args...)))
	}
	if strings.TrimSpace(c.Selector) == "" {
		bad("Selector", "is empty: name the labels of the pods that form the cluster, such as app.kubernetes.io/name=bank")
	}
	if strings.Contains(c.Namespace, "/") {
		bad("Namespace", "is %.100q: it must be the name of one namespace", c.Namespace)
	}
	if n, err := strconv.Atoi(c.Port); err == nil && (n < 1 || n > 65535) {
		bad("Port", "is %d: use 1..65535, the name of a container's port, or nothing for the own management port", n)
	}
	if c.PollingInterval < 0 {
		bad("PollingInterval", "is %v: use a positive duration, or 0 for %v", c.PollingInterval, DefaultPollingInterval)
	}
	if c.MaxPods < 0 {
		bad("MaxPods", "is %d: use a positive number, or 0 for %d", c.MaxPods, DefaultMaxPods)
	}
	return errors.Join(errs...)
}

// Discovery lists pods.
type Discovery struct {
	cfg    Config
	client *kubeapi.Client
	poll   discovery.Poll
	more   bool // there were more than MaxPods, which was logged
}

// New validates cfg, reads the pod's service account and returns a Discovery. It
// does not send any requests.
func New(cfg Config) (*Discovery, error) {
	cfg.PollingInterval = cmp.Or(cfg.PollingInterval, DefaultPollingInterval)
	cfg.MaxPods = cmp.Or(cfg.MaxPods, DefaultMaxPods)
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	client, err := kubeapi.New(cfg.ServiceAccount, cfg.Logger)
	if err != nil {
		return nil, fmt.Errorf("discovery/kubernetes: %w", err)
	}
	cfg.Namespace = cmp.Or(cfg.Namespace, client.Namespace)
	return &Discovery{cfg: cfg, client: client, poll: discovery.Poll{Interval: cfg.PollingInterval}}, nil
}

// Discover implements [discovery.Discovery].
func (d *Discovery) Discover(ctx context.Context) ([]discovery.Target, error) {
	targets, err := d.poll.Discover(ctx, d.query)
	if err != nil {
		return nil, fmt.Errorf("discovery/kubernetes: %w", err)
	}
	return targets, nil
}

func (d *Discovery) query(ctx context.Context) ([]discovery.Target, error) {
	pods, more, err := d.client.Pods(ctx, d.cfg.Namespace, d.cfg.Selector, d.cfg.MaxPods)
	if err != nil {
		return nil, err
	}
	if more && !d.more {
		d.cfg.Logger.WarnContext(ctx, "pods ignored", slog.Int("max_pods", d.cfg.MaxPods), slog.String("selector", d.cfg.Selector))
	}

	d.more = more
	var targets []discovery.Target
	var nameless []string
	for i := range pods {
		p := &pods[i]
		ip, ok := d.address(p)
		if !ok || p.Metadata.DeletionTimestamp != "" || p.Status.Phase == "Succeeded" || p.Status.Phase == "Failed" {
			continue
		}
		port, ok := d.port(p)
		if !ok {
			nameless = append(nameless, p.Metadata.Name)
			continue
		}
		targets = append(targets, discovery.Target{Host: ip.String(), IP: ip, Port: port})
	}

	if len(nameless) > 0 && len(targets) == 0 {
		return nil, fmt.Errorf("no container of pod %s has a port named %q: name one in the pod's containers[].ports, or give its number", nameless[0], d.cfg.Port)
	}
	return targets, nil
}

// port returns a pod's management port, or 0 if none is configured. It returns
// false if the pod lacks the named port.
func (d *Discovery) port(p *kubeapi.Pod) (int, bool) {
	if d.cfg.Port == "" {
		return 0, true
	}
	if n, err := strconv.Atoi(d.cfg.Port); err == nil {
		return n, true
	}
	for _, c := range slices.Concat(p.Spec.Containers, p.Spec.InitContainers) {
		for _, port := range c.Ports {
			if port.Name == d.cfg.Port {
				return port.ContainerPort, true
			}
		}
	}
	return 0, false
}

// address returns the address of a pod, false while it has none.
func (d *Discovery) address(p *kubeapi.Pod) (first netip.Addr, ok bool) {
	texts := []string{p.Status.PodIP}
	for _, ip := range p.Status.PodIPs {
		texts = append(texts, ip.IP)
	}
	for _, text := range texts {
		ip, err := netip.ParseAddr(text)
		if err != nil {
			continue
		}
		ip = ip.Unmap()
		if d.cfg.IPv6 && ip.Is6() {
			return ip, true
		}
		if !first.IsValid() {
			first = ip
		}
	}
	return first, first.IsValid()
}
