package grain

import (
	"context"
	"errors"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
)

// kind is the entity type of a cluster.Kind.
type kind struct {
	*protoactor.Type

	grains *Grains
	source *cluster.Kind
	remote bool
}

// CheckConfig is called by holdfast.Config.Validate. Only the first kind reports the problems, which all kinds share.
func (k *kind) CheckConfig(c holdfast.Config) error {
	for _, e := range c.Entities {
		if first, ok := e.(*kind); ok {
			if first != k {
				return nil
			}
			break
		}
	}
	return k.grains.checkConfig(c)
}

// Definition implements sharding.Entity.
func (k *kind) Definition() *sharding.Definition {
	d := k.Type.Definition()
	if k.remote {
		d = sharding.Proxy(k.Type).Definition()
	}
	if k.source.StrategyBuilder != nil || !sameFunc(configure(k.grains.options...).MemberStrategyBuilder, configure().MemberStrategyBuilder) {
		d.Err = errors.Join(d.Err, errors.New("member strategies are not supported: set Role or Allocation on Grains.Type"))
	}

	attach := d.Init
	d.Init = func(l sharding.Local) {
		attach(l)
		k.grains.attach(l).addKind(k)
	}

	if background := d.Background; background != nil && k.source.Kind == cluster.TopicActorKind {
		d.Background = func(ctx context.Context, l sharding.Local) {
			background(ctx, l) // returns when the node stops
			nodeOf(l.Actors().Proto()).queues.dropBacklogs(ctx)
		}
	}
	return d
}

// initialize runs once for each activation, before the grain starts.
func (k *kind) initialize(ctx actor.Context) {
	cluster.SetClusterIdentity(ctx, cluster.NewClusterIdentity(protoactor.ID(ctx), k.source.Kind))
	cluster.GetCluster(ctx.ActorSystem()).GetClusterKind(k.source.Kind).Inc()
}

// countStop is the middleware that subtracts a stopped grain from the count of its kind.
func (k *kind) countStop(next actor.ReceiverFunc) actor.ReceiverFunc {
	return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
		if _, ok := envelope.Message.(*actor.Stopped); ok {
			cluster.GetCluster(ctx.ActorSystem()).GetClusterKind(k.source.Kind).Dec()
		}
		next(ctx, envelope)
	}
}
