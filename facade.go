package holdfast

import (
	"context"
	"log/slog"
	"slices"

	"github.com/holdfast-go/holdfast/actor"
	"github.com/holdfast-go/holdfast/cluster/member"
	cs "github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/observe"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/pubsub"
)

// Self returns this node's identity and cluster address.
func (n *Node) Self() member.Node { return n.endpoint.Self() }

// ClusterName returns Config.Cluster.
func (n *Node) ClusterName() string { return n.cfg.Cluster }

// View returns this node's current view of the membership.
func (n *Node) View() *member.View { return n.cluster.View() }

// Journal returns the node's journal, or nil if it has none. Use it to read
// histories without calling entities.
func (n *Node) Journal() journal.Journal { return n.cfg.Journal }

// Projections returns the projections that are listed in Config.Entities, in the same
// order. On any node, you can use the result to control a projection or to read its
// cluster-wide status.
func (n *Node) Projections() []projection.Hosted { return slices.Clone(n.entities.projections) }

// PubSub returns the handle to pass to Topic.Publish and Topic.Subscribe.
// Subscriptions are closed when the node stops.
func (n *Node) PubSub() *pubsub.PubSub { return n.pubsub }

// Actors returns the node's actor system, on which the program can start local actors with
// [actor.Spawn]. The node stops them in the phase coordinatedshutdown.ActorSystemTerminate, after
// its entities. Do not shut the system down yourself, because the entities also run on it.
func (n *Node) Actors() *actor.System { return n.actors }

// Sockets returns the registry of the application's long-lived connections, such
// as WebSockets. When the node stops, it asks registered connections to reconnect
// to another node.
func (n *Node) Sockets() *httpapi.Sockets { return n.app.sockets }

// MeterProvider returns the OpenTelemetry provider with which the program can create its
// own metrics. These metrics are served at /metrics and sent to Observe.Reader. If
// Observe.NoMetrics is set, they are discarded.
func (n *Node) MeterProvider() observe.MeterProvider { return n.metrics.MeterProvider() }

// Problems queries all nodes and returns the cluster's current and past problems.
func (n *Node) Problems(ctx context.Context) problems.Report { return n.problems.All(ctx) }

// Ready reports whether the node is ready. It also returns the report that /ready
// serves.
func (n *Node) Ready(ctx context.Context) (bool, httpapi.Report) {
	r := n.management.Health.Ask(ctx, httpapi.Ready)
	return r.Status == "ok", r
}

// CheckHealth adds an application check to /startup, /alive or /ready. See
// [httpapi.Health.AddCheck].
func (n *Node) CheckHealth(kind httpapi.Kind, name string, check func(ctx context.Context) error) error {
	if err := n.management.Health.AddCheck(kind, name, check); err != nil {
		return err
	}
	n.cfg.Logger.Debug("health check added", slog.String("question", string(kind)), slog.String("check", name))
	return nil
}

// ManagementAddr returns the host:port at which other nodes reach the management server.
func (n *Node) ManagementAddr() string { return n.management.Addr() }

// APIAddr returns the host:port of the application's server, or "" if there is
// none.
func (n *Node) APIAddr() string { return n.app.addr() }

// CoordinatedShutdown returns the node's shutdown sequence so that the program can
// add tasks to it, for example to close a client in the phase
// coordinatedshutdown.BeforeActorSystemTerminate.
func (n *Node) CoordinatedShutdown() *cs.Shutdown { return n.shutdown }

// Shutdown stops the node and blocks until it has stopped. If
// Config.Shutdown.Deadline passes or ctx is done, the remaining phases are
// skipped. A ctx that was canceled before the call, for example by a signal, does
// not shorten the shutdown.
//
// While another voter is silent, the node waits to hand over its own vote, unless the
// deadline is at most 10 s away.
//
// The node waits for the workflow Steps that it is running, unless no other node
// remains. If ctx has a deadline, it waits for them for at most half of that time.
func (n *Node) Shutdown(ctx context.Context) error { return n.stop(ctx, cs.Requested) }

// ShutdownOnSignals waits for SIGTERM or SIGINT, shuts the node down, and returns when the
// node has stopped. If ctx is done before a shutdown starts, ShutdownOnSignals returns and
// leaves the node running.
//
// A second SIGINT calls exit immediately, without waiting for the shutdown. Programs
// normally pass os.Exit.
func (n *Node) ShutdownOnSignals(ctx context.Context, exit func(code int)) error {
	err := n.shutdown.Signals(ctx, exit)
	if n.isStopping() { // otherwise ctx was done first
		n.finishShutdown() //nolint:contextcheck // cleanup must finish even if ctx is done
	}
	return err
}

// Done returns a channel that is closed when the node has stopped, for any reason.
func (n *Node) Done() <-chan struct{} { return n.done }

// ExitCode returns the code with which the process should exit after Done.
func (n *Node) ExitCode() int { return n.shutdown.ExitCode() }

// Err returns the error that forced the node to stop, or nil if the node is
// running or was asked to stop. The error is one of:
//
//   - cluster.ErrDowned, ErrLostQuorum, ErrSuperseded or ErrDissolved, if the node
//     lost its membership (use errors.Is, because the error may add the reason);
//   - [ErrStoreLost]; or
//   - the error of a failed component.
func (n *Node) Err() error {
	if err := n.stopErr.Load(); err != nil {
		return *err
	}
	return nil
}
