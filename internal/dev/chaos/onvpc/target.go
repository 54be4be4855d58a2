//go:build linux

package onvpc

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"

	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/lab/database"
	"github.com/holdfast-go/holdfast/internal/dev/lab/fleet"
	"github.com/holdfast-go/holdfast/internal/dev/lab/management"
)

// Config of a target.
type Config struct {
	fleet.Config

	// Database is the server of the store; nil when that is none of this program's.
	Database *database.Server
	// Release is the program of releases that are tried. [ReleaseFlaw] tells it what is wrong
	// with it.
	Release string
}

// Target is a service on a VPC. Make it with [New]. The embedded fleet runs it, and has most
// abilities under the same names.
type Target struct {
	*fleet.Fleet

	store *database.Server // nil for none
	// program of the releases that are tried.
	program   string
	authority *authority

	mu      sync.Mutex
	repairs map[chaos.Flaw]func(context.Context) error // of the flaws that there are
}

// What a service can suffer besides its nodes.
var (
	_ chaos.StoreBreaker    = (*Target)(nil)
	_ chaos.PasswordChanger = (*Target)(nil)
	_ chaos.Standby         = (*Target)(nil)
	_ chaos.Certifier       = (*Target)(nil)
	_ chaos.Spoiler         = (*Target)(nil)
)

// New returns a service without tasks.
func New(network *vpc.VPC, logger *slog.Logger, cfg Config) *Target {
	return &Target{Fleet: fleet.New(network, logger, cfg.Config), store: cfg.Database, program: cfg.Release, repairs: map[chaos.Flaw]func(context.Context) error{}}
}

// Run starts the tasks and replaces those that end, until ctx ends; then it kills
// all.
func (t *Target) Run(ctx context.Context) error {
	var err error
	if t.authority, err = newAuthority(); err != nil {
		return err
	}
	t.Config.Args = append(t.Config.Args, t.authority.flags()...)
	return t.Fleet.Run(ctx)
}

// readyNode returns a task that is ready, or nil.
func (t *Target) readyNode(ctx context.Context) *fleet.Node {
	for _, n := range t.Serving() {
		if t.Ready(ctx, n) {
			return n
		}
	}
	return nil
}

// errNoneReady means that no task can be asked.
var errNoneReady = errors.New("onvpc: no task is ready")

// Shards is how many shards each task has, as one of those that are ready knows it.
func (t *Target) Shards(ctx context.Context) (map[string]int, error) {
	n := t.readyNode(ctx)
	if n == nil {
		return nil, errNoneReady
	}
	m, err := management.Members(ctx, n.Management())
	if err != nil {
		return nil, err
	}

	shards := map[string]int{}
	for _, member := range m.Members {
		for _, o := range t.Live() {
			if strings.HasPrefix(member.Addr, o.Task.Addr.String()+":") {
				shards[o.Name] = member.Shards
			}
		}
	}
	return shards, nil
}
