package app

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/coordinatedshutdown"
)

const (
	aliveEvery = 10 * time.Second
	// hungAfter is added to the shutdown deadline, because a node that is shutting down also fails
	// the probe.
	hungAfter = time.Minute
)

// runWatchdog returns an error if the node hangs, and nil when ctx is done. Platforms that probe
// /alive replace a hung node. ECS does not when it is configured to keep unready nodes, so the
// program has to exit by itself.
func runWatchdog(ctx context.Context, cfg holdfast.Config) error {
	h := healthcheck{
		Addr: localAddr(cfg.BindHost, cfg.ManagementPort), Timeout: 3 * time.Second,
		TLSCert: cfg.Management.TLS.CertFile, TLSServerName: cfg.Management.ProbeServerName,
	}
	return watchAlive(ctx, cfg.Shutdown.Deadline+hungAfter, h.probe)
}

// localAddr returns the address at which this machine reaches one of its own listeners.
func localAddr(bindHost string, port int) string {
	if bindHost == "" || net.ParseIP(bindHost).IsUnspecified() {
		bindHost = loopback
	}
	return net.JoinHostPort(bindHost, strconv.Itoa(port))
}

// watchAlive probes until the probe has failed for the duration long. It counts probes rather than
// elapsed time, so that a suspended machine is not mistaken for a hung node.
func watchAlive(ctx context.Context, long time.Duration, probe func(context.Context) error) error {
	tick := time.NewTicker(aliveEvery)
	defer tick.Stop()
	for failed := time.Duration(0); ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
		err := probe(ctx)
		if err == nil {
			failed = 0
			continue
		}
		failed += aliveEvery
		if failed >= long && ctx.Err() == nil {
			return &exitError{coordinatedshutdown.Internal.ExitCode(), fmt.Errorf("the node has hung for %v, and exits so that it can be replaced: %w", failed, err)}
		}
	}
}
