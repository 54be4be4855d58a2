//go:build linux

package lab

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"path/filepath"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/balancer"
	"github.com/holdfast-go/holdfast/ecslab/service"
	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/template"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
)

// Config of a lab. Stack, Image and Logs have no defaults.
type Config struct {
	// Stack is what the template of the service says.
	Stack *template.Stack
	// Image of the first revision.
	Image task.Image
	// Env replaces values of the container's environment; "" removes one.
	// HOLDFAST_STORE defaults to a SQLite file that all tasks share: there is no
	// DynamoDB in the lab.
	Env map[string]string
	// PostgreSQL starts a PostgreSQL server in the lab's network, and uses it as HOLDFAST_STORE.
	PostgreSQL bool
	// Compress divides the long waits: the deregistration delay, the propagation of
	// the load balancer, its unhealthy draining, and the flows' idle timeout. Defaults to 1: as long as on AWS.
	Compress float64
	// CheckInterval of the load balancer. Defaults to the template's.
	CheckInterval time.Duration
	// Propagation before it is compressed. Defaults to what users measured.
	Propagation *balancer.Propagation
	// IdleTimeout of a flow before it is compressed. Defaults to 350 s.
	IdleTimeout time.Duration
	// Notice is how late ECS hears that a process has ended. Defaults to 3 s.
	Notice time.Duration
	// Stale is how old answers of the ECS API are at most. Defaults to 2 s.
	Stale time.Duration
	// StoreSize is the size of the store's disk in bytes. Defaults to 256 MiB.
	StoreSize int64
	// Disk is how many bytes a task may write to its own. Defaults to 64 MiB.
	Disk int64
	// Logs is a directory for the tasks' logs.
	Logs string
	// Timeline gets a line of JSON for each event. Defaults to none.
	Timeline io.Writer
	// Tags of the service.
	Tags map[string]string
	// Logger defaults to one that discards.
	Logger *slog.Logger
}

// Defaults.
const (
	DefaultIdleTimeout = 350 * time.Second
	DefaultNotice      = 3 * time.Second
	DefaultStale       = 2 * time.Second
	DefaultStoreSize   = 256 << 20
)

// StoreURL is the journal that all tasks share unless they are given another one;
// this program reaches it by the same name.
func StoreURL() string { return "sqlite://" + filepath.Join(storeDir(), "bank.sqlite") }

// storeDir is where the file of the default store is, in every task.
func storeDir() string { return filepath.Join(vpc.Scratch, "store") }

func (c Config) withDefaults() Config {
	c.Compress = cmp.Or(c.Compress, 1)
	c.IdleTimeout = cmp.Or(c.IdleTimeout, DefaultIdleTimeout)
	c.Notice = cmp.Or(c.Notice, DefaultNotice)
	c.Stale = cmp.Or(c.Stale, DefaultStale)
	c.StoreSize = cmp.Or(c.StoreSize, DefaultStoreSize)
	c.Disk = cmp.Or(c.Disk, task.DefaultDisk)
	if c.Propagation == nil {
		p := balancer.Measured()
		c.Propagation = &p
	}
	if c.Timeline == nil {
		c.Timeline = io.Discard
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	c.Env = maps.Clone(c.Env)
	if c.Env == nil {
		c.Env = map[string]string{}
	}
	if _, given := c.Env["HOLDFAST_STORE"]; !given {
		c.Env["HOLDFAST_STORE"] = StoreURL()
	}
	if c.Stack != nil && c.CheckInterval == 0 {
		c.CheckInterval = time.Duration(c.Stack.Group.HealthCheckIntervalSeconds) * time.Second
	}
	return c
}

// validate reports all that is wrong, defaults applied.
func (c Config) validate() error {
	var errs []error
	bad := func(field, format string, args ...any) {
		errs = append(errs, fmt.Errorf("lab: Config.%s %s", field, fmt.Sprintf(format, args...)))
	}
	if c.Stack == nil {
		bad("Stack", "is nil: load a template")
	}
	if c.Image.Root == "" {
		bad("Image", "has no root: make one of a program or of an OCI layout")
	}
	if c.Logs == "" {
		bad("Logs", "is empty: name a directory")
	}
	if c.Compress < 1 {
		bad("Compress", "is %v: use 1 or more", c.Compress)
	}
	for field, d := range map[string]time.Duration{"CheckInterval": c.CheckInterval, "IdleTimeout": c.IdleTimeout, "Notice": c.Notice, "Stale": c.Stale} {
		if d < 0 {
			bad(field, "is %v: it must not be negative", d)
		}
	}
	if c.StoreSize < 0 || c.Disk < 0 {
		bad("StoreSize", "or Disk is negative: they are bytes")
	}
	return errors.Join(errs...)
}

// long is one of the waits that are compressed.
func (c Config) long(d time.Duration) time.Duration {
	return time.Duration(float64(d) / c.Compress)
}

// settings of the load balancer.
func (c Config) settings() balancer.Settings {
	g := c.Stack.Group
	return balancer.Settings{
		HealthyThreshold: int(g.HealthyThresholdCount), UnhealthyThreshold: int(g.UnhealthyThresholdCount),
		DeregistrationDelay: c.long(g.DeregistrationDelay()), TerminateDeregistered: g.TerminateDeregistered(),
		TerminateUnhealthy: g.TerminateUnhealthy(), UnhealthyDraining: c.long(g.UnhealthyDraining()), CrossZone: c.Stack.CrossZone, Zones: vpc.Zones,
		Propagation: balancer.Propagation{
			Healthy: c.long(c.Propagation.Healthy), Unhealthy: c.long(c.Propagation.Unhealthy), Deregistered: c.long(c.Propagation.Deregistered),
		},
	}
}

// scheduler settings.
func (c Config) scheduler() service.Config {
	s := c.Stack.Service
	minimum, maximum := s.Percents()
	breaker := s.DeploymentConfiguration.DeploymentCircuitBreaker
	return service.Config{
		Desired: int(s.DesiredCount), MinimumPercent: minimum, MaximumPercent: maximum, Zones: vpc.Zones,
		Grace: time.Duration(s.HealthCheckGracePeriodSeconds) * time.Second, Breaker: bool(breaker.Enable), Rollback: bool(breaker.Rollback),
		Rebalance: s.AvailabilityZoneRebalancing == "ENABLED",
	}
}

// spot reports whether tasks run on Fargate Spot.
func (c Config) spot() bool {
	s := c.Stack.Service.CapacityProviderStrategy
	return len(s) > 0 && s[0].CapacityProvider == "FARGATE_SPOT"
}

// Waits tells which waits are not as long as on AWS, for people.
func (c Config) Waits() string {
	c = c.withDefaults()
	s := c.settings()
	p := s.Propagation
	return fmt.Sprintf("time compression %gx: deregistration delay %v (AWS: %v), new flows follow after %v healthy, %v unhealthy, %v deregistered (AWS, as measured by users: %v, %v, %v), idle flows end after %v (AWS: %v); checks each %v, stop timeout %v are as given",
		c.Compress, s.DeregistrationDelay, c.Stack.Group.DeregistrationDelay(), p.Healthy, p.Unhealthy, p.Deregistered,
		c.Propagation.Healthy, c.Propagation.Unhealthy, c.Propagation.Deregistered, c.long(c.IdleTimeout), c.IdleTimeout, c.CheckInterval, c.Stack.Container().Stop())
}
