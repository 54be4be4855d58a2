package grain

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"strings"
	"sync"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"

	"github.com/holdfast-go/holdfast/sharding/protoactor/internal/private"
)

// Cluster, Gossiper and Remote are structs, so their unsupported methods cannot be replaced. This file sets the first
// field that each such method uses to a value that reports the alternative.

var (
	errStart       = errors.New("grain: StartMember, StartClient and Remote.Start are not supported: holdfast.Start has already started the cluster")
	errShutdown    = errors.New("grain: Cluster.Shutdown and Remote.Shutdown are not supported: call Shutdown on the holdfast.Node")
	errGossip      = errors.New("grain: gossip is disabled: set Grains.Gossip on all nodes")
	errConsensus   = errors.New("grain: the consensus checks of protoactor-go do not work: use topology events or Gossip.GetState")
	errSendMessage = errors.New("grain: Remote.SendMessage is not supported: call Send on an actor context")
	errSpawn       = errors.New("grain: Remote.Spawn is not supported: declare a kind and call Cluster.Get")
)

//nolint:gochecknoglobals // constant
var (
	gossiperThrottle   = private.Find[cluster.Gossiper, actor.ShouldThrottle]("throttler")
	topologyConsensus  = private.Find[cluster.MemberList, cluster.ConsensusHandler]("topologyConsensus")
	remoteServer       = private.Find[remote.Remote, *grpc.Server]("s")
	readerRemote       = private.Find[remote.Remote, *remote.Remote]("edpReader.remote")
	managerRemote      = private.Find[remote.Remote, *remote.Remote]("edpManager.remote")
	managerConnections = private.Find[remote.Remote, *sync.Map]("edpManager.connections")
	managerSupervisor  = private.Find[remote.Remote, *actor.PID]("edpManager.endpointSupervisor")
	managerActivator   = private.Find[remote.Remote, *actor.PID]("edpManager.activator")
)

func panicUnsupported(err error) {
	panic(err) //nolint:forbidigo // the unsupported methods return no error
}

// unusableRemote returns a configuration with which Remote.Start panics. Its address has too many colons, so
// net.Listen quotes it in an error without using the network.
func unusableRemote() *remote.Config { return &remote.Config{Host: errStart.Error()} }

// newRemote returns a Remote that is never started. The member list needs its block list.
func newRemote(system *actor.ActorSystem) *remote.Remote {
	r := remote.NewRemote(system, unusableRemote())
	*readerRemote.Of(r), *managerRemote.Of(r) = r, r
	connections := &sync.Map{}
	*managerConnections.Of(r) = connections
	*managerSupervisor.Of(r) = trapPID(func() {
		connections.Clear() // the next call must get here too
		panicUnsupported(errSendMessage)
	})
	*managerActivator.Of(r) = trapPID(func() { panicUnsupported(errShutdown) })
	*remoteServer.Of(r) = grpc.NewServer() // Shutdown(false) only stops it, and thus has no effect

	const name = "activator"
	spawns := activator{system.DeadLetter, system.Logger()}
	system.ProcessRegistry.Add(spawns, name)
	system.ProcessRegistry.RegisterAddressResolver(func(pid *actor.PID) (actor.Process, bool) { return spawns, pid.GetId() == name })
	return r
}

// rejectShutdown stops Cluster.Shutdown before it has any effect. Its first step is Gossiper.SetState, which starts by
// calling the log throttle.
func rejectShutdown(c *cluster.Cluster) {
	*gossiperThrottle.Of(c.Gossip) = func() actor.Valve {
		var callers [1]uintptr
		runtime.Callers(3, callers[:]) // skip Callers, this function and SetState
		frame, _ := runtime.CallersFrames(callers[:]).Next()
		if strings.HasSuffix(frame.Function, "protoactor-go/cluster.(*Cluster).Shutdown") {
			panicUnsupported(errShutdown)
		}
		return actor.Closed
	}
}

func rejectGossip(c *cluster.Cluster) {
	disabled := trap(func() { panicUnsupported(errGossip) })
	*gossiperPID.Of(c.Gossip) = trapPID(disabled)
	*topologyConsensus.Of(c.MemberList) = disabled
}

// reportConsensus returns a trap that logs the first use of a consensus check. The checks never succeed in Proto.Actor
// either, because its gossip does not record the members. Programs may tolerate that, so the trap does not panic.
func reportConsensus(logger *slog.Logger) trap {
	return sync.OnceFunc(func() { logger.Error("consensus check will never succeed", slog.Any("error", errConsensus)) })
}

// trap is an actor.Process and a cluster.ConsensusHandler that calls a function when it is used.
type trap func()

func trapPID(t trap) *actor.PID {
	pid := &actor.PID{}
	private.Redirect(pid, t)
	return pid
}

func (t trap) SendUserMessage(*actor.PID, any)   { t() }
func (t trap) SendSystemMessage(*actor.PID, any) { t() }
func (t trap) Stop(*actor.PID)                   { t() }
func (trap) GetID() string                       { return "" }

func (t trap) TryGetConsensus(context.Context) (any, bool) {
	t()
	return nil, false
}

// activator is the actor.Process that receives the requests of Remote.Spawn, which fail as dead letters.
type activator struct {
	actor.Process

	logger *slog.Logger
}

// SendUserMessage implements actor.Process.
func (a activator) SendUserMessage(pid *actor.PID, message any) {
	a.logger.Error("actor was not spawned", slog.Any("error", errSpawn))
	a.Process.SendUserMessage(pid, message)
}

// provider is the cluster.ClusterProvider in the configuration.
type provider struct{}

func (provider) StartMember(*cluster.Cluster) error { return errStart }
func (provider) StartClient(*cluster.Cluster) error { return errStart }
func (provider) Shutdown(bool) error                { return errShutdown }
