package protobuf_test

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/call/invariant"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

func TestMain(m *testing.M) {
	invariant.Enable()
	os.Exit(m.Run())
}

// convertMessage decodes a message with the schema of like, as a gRPC server does.
func convertMessage(m, like proto.Message, o proto.UnmarshalOptions) proto.Message {
	out := like.ProtoReflect().New().Interface()
	wire, err := proto.Marshal(m)
	if err = errors.Join(err, o.Unmarshal(wire, out)); err != nil {
		panic(err)
	}
	return out
}

func receiveMessage[M proto.Message](sent proto.Message) (m M) {
	m, _ = convertMessage(sent, m, proto.UnmarshalOptions{}).(M)
	return m
}

func dropUnknown[M proto.Message](m M) M {
	m, _ = convertMessage(m, m, proto.UnmarshalOptions{DiscardUnknown: true}).(M)
	return m
}

func returnState[S any](s S) S { return s }

func askEntity[Q, R any](c *holdfasttest.Cluster, m sharding.Method[Q, R], id, command string, q Q) R {
	ctx := c.Context()
	if command != "" {
		ctx = sharding.CommandID(ctx, command)
	}

	reply, err := m.Ask(ctx, c, id, q)
	if err != nil {
		c.Errorf("%s.%s: %v", m.Type(), m.Name(), err)
	}
	return reply
}

// A release is a program that keeps one version of a message in every place.
type release struct {
	entities []sharding.Entity
	// send passes a client's message to all entities. It always uses the same command IDs.
	send func(c *holdfasttest.Cluster, sent proto.Message)
	// check reports for each place whether it has the right result.
	check func(c *holdfasttest.Cluster, sent proto.Message) map[string]bool
}

type zone[T any] struct {
	Latest T
	Calls  int
}

// newZones returns an in-memory type whose command stores its request.
func newZones[T any](name string) (sharding.Entity, sharding.Method[T, int], sharding.Method[struct{}, zone[T]]) {
	t := sharding.NewType[zone[T]](name)
	t.Handoff, t.Shards = sharding.HandoffTransfer, 1
	enter := sharding.Handle(t, "enter", func(z *zone[T], v T) (int, error) {
		z.Latest = v
		z.Calls++
		return z.Calls, nil
	})
	return t, enter, sharding.Query(t, "get", func(z zone[T], _ struct{}) (zone[T], error) { return z, nil })
}

// newRides returns a type whose command stores its request as an event, and replies with the state.
func newRides[M proto.Message](name string, apply func(M) M) (*persistence.Type[M, M], sharding.Method[M, M], sharding.Method[struct{}, M]) {
	t := persistence.NewType(name, func(_, e M) M { return apply(e) })
	t.Shards, t.SnapshotEvery = 1, 1
	store := persistence.Handle(t, "store", func(_, m M) ([]M, error) { return []M{m}, nil }, returnState)
	return t, store, persistence.Query(t, "get", func(m M, _ struct{}) (M, error) { return m, nil })
}

// newRelease returns the first or the second release that a test deploys. Workflows can finish only in the second.
func newRelease[M proto.Message](deployment int) release {
	counters := persistence.NewState[int]("counter")
	reserve := persistence.Update(counters, "reserve", func(n int, _ M) (int, error) { return n + 1, nil }, returnState)
	count := persistence.Query(counters, "count", func(n int, _ struct{}) (int, error) { return n, nil })

	// An Apply function can copy only the fields that it knows into a snapshot.
	events, storeEvent, getEvent := newRides("events", returnState[M])
	snapshots, storeSnapshot, getSnapshot := newRides("snapshots", dropUnknown[M])
	versioned, storeVersioned, getVersioned := newRides("versioned", dropUnknown[M])
	events.SnapshotEvery, versioned.SnapshotVersion = -1, deployment

	whole := sharding.NewType[M]("whole")
	whole.Handoff = sharding.HandoffTransfer
	setWhole := sharding.Handle(whole, "set", func(s *M, m M) (bool, error) {
		*s = m
		return true, nil
	})
	getWhole := sharding.Query(whole, "get", func(m M, _ struct{}) (M, error) { return m, nil })
	wrapped, enterWrapped, getWrapped := newZones[sharding.Binary[M]]("wrapped")
	nested, enterNested, getNested := newZones[M]("nested")

	signal := workflow.Signal[M]("order")
	children := workflow.New("child", func(ctx context.Context, w *workflow.Run, _ M) (M, error) { return signal.Receive(ctx, w, time.Hour) })
	trips := workflow.New("trip", func(ctx context.Context, w *workflow.Run, order M) (M, error) {
		_, err := reserve.Ask(ctx, w, "input", order)
		if err = errors.Join(err, children.Start(ctx, w, "a", order), signal.Send(ctx, w, children, "a", order)); err != nil {
			return order, err
		}
		return workflow.Step(ctx, w, "finish", func(context.Context) (M, error) { return order, failIfFirst(deployment) })
	})
	steps := workflow.New("steps", func(ctx context.Context, w *workflow.Run, order M) (M, error) {
		order, err := workflow.Step(ctx, w, "fetch", func(context.Context) (M, error) { return order, nil })
		if err != nil {
			return order, err
		}

		return workflow.Step(ctx, w, "forward", func(ctx context.Context) (M, error) {
			router, id := holdfast.NodeOf(ctx), w.ID()
			if id == "named" {
				ctx = sharding.CommandID(ctx, sharding.Key(ctx)+"reserve")
			}
			_, err := reserve.Ask(ctx, router, id, order)
			return order, errors.Join(err, failIfFirst(deployment))
		})
	})
	counters.Shards, whole.Shards, children.Shards, trips.Shards, steps.Shards = 1, 1, 1, 1, 1
	trips.Attempts, steps.Attempts = 100, 100

	r := release{entities: []sharding.Entity{counters, events, snapshots, versioned, whole, wrapped, nested, children, trips, steps}}
	r.send = func(c *holdfasttest.Cluster, sent proto.Message) {
		ctx, m := c.Context(), receiveMessage[M](sent)
		askEntity(c, reserve, "request", "key", m)
		for _, store := range []sharding.Method[M, M]{storeEvent, storeSnapshot, storeVersioned} {
			askEntity(c, store, "a", "key", m)
		}
		askEntity(c, setWhole, "a", "key", m)
		askEntity(c, enterWrapped, "a", "key", sharding.Binary[M]{M: m})
		askEntity(c, enterNested, "a", "key", m)

		if err := errors.Join(trips.Start(ctx, c, "a", m), steps.Start(ctx, c, "named", m), steps.Start(ctx, c, "derived", m)); err != nil {
			c.Error(err)
		}
	}

	r.check = func(c *holdfasttest.Cluster, sent proto.Message) map[string]bool {
		m, none := receiveMessage[M](sent), struct{}{}
		isComplete := func(got M) bool { return proto.Equal(convertMessage(got, sent, proto.UnmarshalOptions{}), sent) }
		hasKnownFields := func(got M) bool { return proto.Equal(dropUnknown(got), dropUnknown(m)) }
		finishesAlone := func(t *workflow.Type[M, M], id, counter string) bool {
			wait := func() (M, error) {
				ctx, cancel := context.WithTimeout(c.Context(), 2*time.Minute)
				defer cancel()
				return t.Wait(ctx, c, id)
			}
			got, err := wait()
			isBlocked := err != nil
			if isBlocked && t.Retry(c.Context(), c, id) == nil {
				got, err = wait()
			}

			if runs := askEntity(c, count, counter, "", none); err != nil || runs != 1 {
				c.Errorf("workflow %s/%s: got %d commands, %v; want 1", t.Name(), id, runs, err)
			}
			return isComplete(got) && !isBlocked
		}

		// Read the states first, because a retry would refill a lost one.
		right := map[string]bool{
			"event":                   isComplete(askEntity(c, getEvent, "a", "", none)),
			inSnapshot:                hasKnownFields(askEntity(c, getSnapshot, "a", "", none)),
			"snapshot with a version": hasKnownFields(askEntity(c, getVersioned, "a", "", none)),
			"in-memory state":         isComplete(askEntity(c, getWhole, "a", "", none)),
			"in-memory Binary":        isComplete(askEntity(c, getWrapped, "a", "", none).Latest.M),
			inStruct:                  hasKnownFields(askEntity(c, getNested, "a", "", none).Latest),
			"workflow input":          finishesAlone(trips, "a", "input"),
			inStep:                    finishesAlone(steps, "derived", "derived"),
			"Step with a command ID":  finishesAlone(steps, "named", "named"),
		}

		r.send(c, sent)
		right["request"] = askEntity(c, count, "request", "", none) == 1 && askEntity(c, getWrapped, "a", "", none).Calls == 1
		right["reply"] = isComplete(askEntity(c, storeEvent, "a", "key", m))
		return right
	}
	return r
}

func failIfFirst(deployment int) error {
	if deployment == 1 {
		return errors.New("the provider is unavailable")
	}
	return nil
}
