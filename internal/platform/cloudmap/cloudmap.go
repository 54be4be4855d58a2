// Package cloudmap discovers nodes from an AWS Cloud Map service:
//
//	found, err := cloudmap.New(ctx, cloudmap.Config{Namespace: "production.local", Service: "bank"})
//
// It calls DiscoverInstances, which returns up to 1,000 instances, whereas DNS
// returns only 8. The task role needs the servicediscovery:DiscoverInstances
// permission.
//
// Results are cached for Config.PollingInterval. SDK retries are disabled because
// package bootstrap retries failed discoveries.
package cloudmap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/servicediscovery"
	"github.com/aws/aws-sdk-go-v2/service/servicediscovery/types"

	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/internal/platform/awsapi"
)

// API is the subset of the SDK client that the discovery uses.
type API interface {
	DiscoverInstances(ctx context.Context, in *sdk.DiscoverInstancesInput, o ...func(*sdk.Options)) (*sdk.DiscoverInstancesOutput, error)
}

// Config configures a [Discovery]. Namespace and Service are required.
type Config struct {
	// Namespace is the name of the Cloud Map namespace, such as "test.demo.local".
	// Required.
	Namespace string
	// Service is the name of a service in the namespace. Required.
	Service string
	// Attributes restricts the result to instances that have all of these attribute
	// values.
	Attributes map[string]string
	// IPv6 prefers the IPv6 address of an instance that has both.
	IPv6 bool
	// Port is the management port. Defaults to this node's own management port. An
	// instance's registered port is ignored because it belongs to the application.
	Port int
	// PollingInterval is how long a result is cached. Defaults to 2 s.
	PollingInterval time.Duration
	// Region is the AWS region. Defaults to the environment's (AWS_REGION).
	Region string
	// Client defaults to one with the SDK's default configuration.
	Client API
}

// DefaultPollingInterval is the default of Config.PollingInterval.
const DefaultPollingInterval = 2 * time.Second

// maxInstances is the maximum number of instances in a Cloud Map response.
const maxInstances = 1000

// Discovery queries Cloud Map.
type Discovery struct {
	cfg  Config
	poll discovery.Poll
}

// New validates cfg and returns a Discovery. It does not send any requests.
func New(ctx context.Context, cfg Config) (*Discovery, error) {
	cfg.PollingInterval = cmp.Or(cfg.PollingInterval, DefaultPollingInterval)
	var errs []error
	bad := func(field, format string, args ...any) {
		errs = append(errs, fmt.Errorf("discovery/cloudmap: Config.%s %s", field, fmt.Sprintf(format, args...)))
	}
	if cfg.Namespace == "" {
		bad("Namespace", "is empty: name the Cloud Map namespace")
	}
	if cfg.Service == "" {
		bad("Service", "is empty: name the service in the namespace")
	}
	if cfg.Port < 0 || cfg.Port > 65535 {
		bad("Port", "is %d: use 1..65535, or 0 for the own management port", cfg.Port)
	}
	if cfg.PollingInterval < 0 {
		bad("PollingInterval", "is %v: use a positive duration, or 0 for %v", cfg.PollingInterval, DefaultPollingInterval)
	}

	if cfg.Client == nil {
		base, err := awsapi.Load(ctx, cfg.Region)
		if err != nil {
			errs = append(errs, fmt.Errorf("discovery/cloudmap: %w", err))
		}
		cfg.Client = sdk.NewFromConfig(base)
	}

	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return &Discovery{cfg: cfg, poll: discovery.Poll{Interval: cfg.PollingInterval}}, nil
}

// Discover implements [discovery.Discovery]. It returns the healthy instances, or all if none
// is healthy.
func (d *Discovery) Discover(ctx context.Context) ([]discovery.Target, error) {
	targets, err := d.poll.Discover(ctx, d.query)
	if err != nil {
		return nil, fmt.Errorf("discovery/cloudmap: service %q in namespace %q: %w", d.cfg.Service, d.cfg.Namespace, err)
	}
	return targets, nil
}

func (d *Discovery) query(ctx context.Context) ([]discovery.Target, error) {
	out, err := d.cfg.Client.DiscoverInstances(ctx, &sdk.DiscoverInstancesInput{
		NamespaceName: &d.cfg.Namespace, ServiceName: &d.cfg.Service, QueryParameters: d.cfg.Attributes,
		HealthStatus: types.HealthStatusFilterHealthyOrElseAll, MaxResults: aws.Int32(maxInstances),
	})
	if err != nil {
		return nil, withRemedy(err)
	}
	var targets []discovery.Target
	for _, i := range out.Instances {
		if t, ok := d.target(i.Attributes); ok && !slices.Contains(targets, t) {
			targets = append(targets, t)
		}
	}
	return targets, nil
}

// target returns the address that an instance has registered, false if it has none.
func (d *Discovery) target(attributes map[string]string) (discovery.Target, bool) {
	v4, _ := netip.ParseAddr(attributes["AWS_INSTANCE_IPV4"])
	v6, _ := netip.ParseAddr(attributes["AWS_INSTANCE_IPV6"])
	ip := v4
	if v6.IsValid() && (d.cfg.IPv6 || !v4.IsValid()) {
		ip = v6
	}
	if !ip.IsValid() || ip.IsUnspecified() {
		return discovery.Target{}, false
	}
	port := d.cfg.Port
	if p, err := strconv.Atoi(attributes["HOLDFAST_MANAGEMENT_PORT"]); err == nil && p > 0 && p <= 65535 && port == 0 {
		port = p
	}
	return discovery.Target{Host: ip.String(), IP: ip.Unmap(), Port: port}, true
}

// withRemedy adds a remedy to a known error.
func withRemedy(err error) error {
	const action = "servicediscovery:DiscoverInstances"
	if _, ok := errors.AsType[*types.NamespaceNotFound](err); ok {
		return fmt.Errorf("%s: %w (there is no such namespace in this region)", action, err)
	}
	if _, ok := errors.AsType[*types.ServiceNotFound](err); ok {
		return fmt.Errorf("%s: %w (there is no such service in the namespace)", action, err)
	}
	return awsapi.Explain(err, action)
}
