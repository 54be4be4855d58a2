package grain

import (
	"context"
	"slices"

	"github.com/asynkron/protoactor-go/cluster"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	subscribersType = cluster.TopicActorKind + "-subscribers"
	// pageSize limits the number of subscribers in one call.
	pageSize = 500
)

// subscribers is the state of a topic's subscriptions.
type subscribers struct {
	// Keys are the subscribers, sorted. Each is a cluster.SubscriberIdentity in base64.
	Keys []string `json:"keys"`
}

// change is the request and the event that adds and removes subscribers. It is idempotent.
type change struct {
	Subscribed map[string]bool `json:"subscribed"`
}

func (s subscribers) apply(c change) subscribers {
	for key, subscribed := range c.Subscribed {
		i, found := slices.BinarySearch(s.Keys, key)
		if subscribed && !found {
			s.Keys = slices.Insert(s.Keys, i, key)
		} else if !subscribed && found {
			s.Keys = slices.Delete(s.Keys, i, i+1)
		}
	}
	return s
}

func (s subscribers) decide(c change) ([]change, error) {
	for key, subscribed := range c.Subscribed {
		if _, found := slices.BinarySearch(s.Keys, key); found != subscribed {
			return []change{c}, nil
		}
	}
	return nil, nil
}

// page returns the keys that follow after.
func (s subscribers) page(after string) ([]string, error) {
	i, found := slices.BinarySearch(s.Keys, after)
	if found {
		i++
	}
	return s.Keys[i:min(i+pageSize, len(s.Keys))], nil
}

// subscriberType is an entity type that holds the subscribers of each topic.
type subscriberType struct {
	entity sharding.Entity
	list   sharding.Method[string, []string]
	update sharding.Method[change, struct{}]
}

// subscriptions is an entity type that is durable on nodes with a journal. On other nodes, its state only follows moves.
type subscriptions struct {
	grains            *Grains
	durable, volatile subscriberType
}

func newSubscriptions(g *Grains) *subscriptions {
	durable := persistence.NewType(subscribersType, subscribers.apply)
	persistence.Event[change](durable, "changed")
	volatile := sharding.NewType[subscribers](subscribersType)
	volatile.Handoff, volatile.PassivateAfter = sharding.HandoffTransfer, -1
	return &subscriptions{
		grains: g,
		durable: subscriberType{
			entity: durable,
			list:   persistence.Query(durable, "list", subscribers.page),
			update: persistence.Handle(durable, "update", subscribers.decide, func(subscribers) struct{} { return struct{}{} }),
		},
		volatile: subscriberType{
			entity: volatile,
			list: sharding.HandleContext(volatile, "list", func(ctx context.Context, _ string, s *subscribers, after string) ([]string, error) {
				if len(s.Keys) == 0 {
					return nil, sharding.Passivate(ctx)
				}
				return s.page(after)
			}),
			update: sharding.HandleContext(volatile, "update", func(ctx context.Context, _ string, s *subscribers, c change) (struct{}, error) {
				*s = s.apply(c)
				if len(s.Keys) == 0 {
					return struct{}{}, sharding.Passivate(ctx)
				}
				return struct{}{}, sharding.Stay(ctx)
			}),
		},
	}
}

// Definition implements sharding.Entity.
func (s *subscriptions) Definition() *sharding.Definition {
	d := *s.limitToHosts(s.volatile.entity).Definition()
	d.Init = func(l sharding.Local) { s.grains.attach(l).volatile = true }
	return &d
}

// WithJournal returns the type that replaces s on a node with a journal.
func (s *subscriptions) WithJournal() sharding.Entity { return s.limitToHosts(s.durable.entity) }

// limitToHosts keeps e off the nodes that host no topics.
func (s *subscriptions) limitToHosts(e sharding.Entity) sharding.Entity {
	if s.grains.kinds[cluster.TopicActorKind].remote {
		return sharding.Proxy(e)
	}
	return e
}
