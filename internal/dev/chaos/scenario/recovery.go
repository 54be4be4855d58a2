package scenario

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/nemesis"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// recoveryTimeout exceeds the two minutes for which a load balancer can send connections to a dead task.
	recoveryTimeout = 5 * time.Minute
	// plannedFailureLimit is how long requests may keep failing after a planned change before the run stops. It is
	// shorter, because those failures already are violations.
	plannedFailureLimit = 30 * time.Second
	// routingTimeout limits the wait for a load balancer to send connections to a new task.
	routingTimeout = 5 * time.Minute
	// recoveryRequests is the number of consecutive requests that must succeed after a fault.
	recoveryRequests = 60
)

// awaitRecovery waits until clients no longer notice a fault, so that its failures are not attributed to the next one.
// For example, a connection attempt to a dead task hangs, and is refused only when the load balancer drops that target.
// A platform can report that it has settled before it has noticed an exit, or before its load balancer has.
func awaitRecovery(ctx context.Context, cfg Config, l *load.Load, kind nemesis.Kind) error {
	awaitRouting(ctx, cfg)

	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()

	trait, _ := nemesis.TraitOf(kind)
	started := time.Now()
	return wait.Until(ctx, 100*time.Millisecond, func(ctx context.Context) error {
		if err := l.AwaitSuccesses(ctx, recoveryRequests); err != nil {
			if trait.Planned && time.Since(started) > plannedFailureLimit {
				return wait.Final(err)
			}
			return err
		}
		return cfg.Target.Settled(ctx)
	})
}

// awaitRouting waits until every task of a remote target has served a new connection. A task that is stopped earlier
// sees no traffic and closes its port, and then refuses the connections that the load balancer starts to send to it.
//
// A timeout only causes a warning, because an endpoint may lead to the tasks of only one zone.
func awaitRouting(ctx context.Context, cfg Config) {
	if !cfg.Remote {
		return
	}

	limited, cancel := context.WithTimeout(ctx, routingTimeout)
	defer cancel()
	err := wait.Until(limited, time.Second, func(ctx context.Context) error { return checkRouting(ctx, cfg) })
	if err != nil && ctx.Err() == nil {
		cfg.Logger.WarnContext(ctx, "continuing although some tasks receive no requests", slog.Any("error", err))
	}
}

func checkRouting(ctx context.Context, cfg Config) error {
	if err := cfg.Target.Settled(ctx); err != nil {
		return err
	}
	tasks, err := cfg.Target.Tasks(ctx)
	if err != nil {
		return err
	}

	endpoints, err := cfg.Target.Endpoints(ctx)
	if err != nil {
		return err
	}

	cfg.Load.Connections, cfg.Load.Timeout = load.NewEach, 2*time.Second
	probe, err := load.New(cfg.Load)
	if err != nil {
		return err
	}

	served := map[string]bool{}
	for range 10 * len(tasks) {
		for _, endpoint := range endpoints {
			r := probe.Read(ctx, cfg.Load.Prefix+"probe", chaos.Endpoint{Addr: endpoint.Addr})
			if r.Status != 0 && r.By == endpoint.Addr {
				return nil // the responses do not identify their tasks
			}
			if !r.Good() {
				return fmt.Errorf("a request has failed: %s", r.Error)
			}
			served[r.By] = true
		}

		if len(served) >= len(tasks) {
			return nil
		}
	}
	return fmt.Errorf("%d of %d tasks have responded", len(served), len(tasks))
}
