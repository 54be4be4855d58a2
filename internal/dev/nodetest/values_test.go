package nodetest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/structpb" //nolint:depguard // a user's protobuf message

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/valuetest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/pubsub"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// Methods need static types, so these structs combine the shapes that the tests of
// package roundtrip generate.
type (
	flatValue struct {
		Text  string
		At    time.Time
		Float [2]float32
		Large uint64
	}
	plainValue struct {
		List  []flatValue      `json:",omitempty"`
		Map   map[int]*float64 `json:",omitempty"`
		Bytes []byte
		Tree  *valuetest.Tree
	}
	unusualValue struct {
		Any      any
		Stringer fmt.Stringer
		Big      *big.Int
		Raw      json.RawMessage
		Degrees  map[valuetest.Celsius]valuetest.Celsius
		Tokens   []valuetest.Token
		Supplier valuetest.Supplier
	}
	lossyValue struct {
		Tokens  map[string]valuetest.Token
		Stamped *valuetest.Stamped
	}
)

// Every generated value either arrives unchanged or is rejected with nothing stored,
// on every path and through every node, even though each party overwrites the value
// after passing it on. The stored values are also unchanged after a restart.
func TestValuesOnAllPaths(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for _, size := range []int{1, 3} {
		memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
			suites := []valueSuite{
				newValuePaths[flatValue]("flat"), newValuePaths[plainValue]("plain"), newValuePaths[unusualValue]("unusual"),
				newValuePaths[lossyValue]("lossy"), newValuePaths[map[string]any]("untyped"), newMessagePaths(),
			}
			store := memory.New()
			start := func() []*holdfast.Node {
				return startClusterWith(t, l, size, newBank(), store, func(c *holdfast.Config) {
					for _, s := range suites {
						c.Entities = append(c.Entities, s.entities()...)
					}
				})
			}
			nodes := start()
			time.Sleep(time.Minute) // shards stop moving, which would reset plain entities
			for _, s := range suites {
				s.send(t, nodes, store)
			}

			for _, n := range nodes {
				if err := n.Shutdown(within(t, time.Minute)); err != nil {
					t.Fatal(err)
				}
			}

			nodes = start()
			for _, s := range suites {
				s.reload(t, nodes[0])
			}
		})
	}
}

type valueSuite interface {
	entities() []sharding.Entity
	send(t *testing.T, nodes []*holdfast.Node, store *memory.Store)
	reload(t *testing.T, n *holdfast.Node)
}

const valueSeeds = 40

// valuePaths has entities that pass values of type T along every path. Requests
// carry a seed where the value has to originate inside the entity.
type valuePaths[T any] struct {
	name     string
	generate func(seed uint64) T
	dump     func(T) string
	scramble func(T)

	plain                 *sharding.Type[T]
	keep                  sharding.Method[T, string]
	kept                  sharding.Method[struct{}, T]
	events                *persistence.Type[[]T, T]
	durable               *persistence.Type[T, T]
	appendEvent, setState sharding.Method[uint64, string]
	readEvents, readState sharding.Method[struct{}, string]
	reply                 sharding.Method[uint64, T]
	flow                  *workflow.Type[T, T]
	signal                workflow.SignalName[T]
	topic                 pubsub.Topic[T]
	stored                map[uint64]bool
}

func newValuePaths[T any](name string) valueSuite {
	return (&valuePaths[T]{
		name: name,
		generate: func(seed uint64) T {
			v, _ := valuetest.Value(rand.New(rand.NewPCG(seed, 2)), reflect.TypeFor[T]()).(T)
			return v
		},
		dump:     func(v T) string { return valuetest.Dump(v) },
		scramble: func(v T) { valuetest.Scramble(v) },
	}).define()
}

func newMessagePaths() valueSuite {
	return (&valuePaths[*structpb.ListValue]{
		name: "protobuf",
		generate: func(seed uint64) *structpb.ListValue {
			text := []string{"a", "b", "zoë", "\xff"}[seed%4]
			return &structpb.ListValue{Values: []*structpb.Value{structpb.NewStringValue(text), structpb.NewNumberValue(float64(seed))}}
		},
		dump:     func(v *structpb.ListValue) string { return valuetest.Dump(v.AsSlice()) },
		scramble: func(v *structpb.ListValue) { clear(v.GetValues()) },
	}).define()
}

func (p *valuePaths[T]) define() *valuePaths[T] {
	p.stored = map[uint64]bool{}
	p.plain = sharding.NewType[T](p.name + "-plain")
	p.keep = sharding.Handle(p.plain, "keep", func(s *T, v T) (string, error) { *s = v; return p.dump(v), nil })
	p.kept = sharding.Query(p.plain, "kept", func(s T, _ struct{}) (T, error) { return s, nil })

	// Apply overwrites the previous event, which the journal must not notice.
	p.events = persistence.NewType(p.name+"-events", func(s []T, e T) []T {
		for _, previous := range s {
			p.scramble(previous)
		}
		return []T{e}
	})
	p.events.SnapshotEvery = 1
	last := func(s []T) string {
		if len(s) == 0 {
			return ""
		}
		return p.dump(s[0])
	}
	p.appendEvent = persistence.Handle(p.events, "append", func(_ []T, seed uint64) ([]T, error) {
		v := p.generate(seed)
		return []T{v, v}, nil
	}, last)
	p.readEvents = persistence.Query(p.events, "read", func(s []T, _ struct{}) (string, error) { return last(s), nil })
	p.reply = persistence.Query(p.events, "reply", func(_ []T, seed uint64) (T, error) { return p.generate(seed), nil })

	p.durable = persistence.NewState[T](p.name + "-state")
	p.setState = persistence.Update(p.durable, "set", func(s T, seed uint64) (T, error) {
		if seed >= valueSeeds {
			p.scramble(s)
			return s, sharding.Reject("no")
		}
		return p.generate(seed), nil
	}, p.dump)
	p.readState = persistence.Query(p.durable, "read", func(s T, _ struct{}) (string, error) { return p.dump(s), nil })

	p.signal = workflow.Signal[T]("value")
	p.flow = workflow.New(p.name+"-flow", func(ctx context.Context, w *workflow.Run, input T) (T, error) {
		result, err := workflow.Step(ctx, w, "step", func(context.Context) (T, error) { return input, nil })
		if err != nil {
			return result, err
		}
		signal, err := p.signal.Receive(ctx, w, time.Hour)
		if err == nil && p.dump(signal) != p.dump(result) {
			err = sharding.Reject("signal-differs")
		}
		return result, err
	})
	p.topic = pubsub.NewTopic[T](p.name)
	p.plain.Shards, p.events.Shards, p.durable.Shards, p.flow.Shards = 3, 3, 3, 3
	return p
}

func (p *valuePaths[T]) entities() []sharding.Entity {
	return []sharding.Entity{p.plain, p.events, p.durable, p.flow}
}

func (p *valuePaths[T]) send(t *testing.T, nodes []*holdfast.Node, store *memory.Store) {
	ctx := within(t, time.Hour)
	var subscriptions []*pubsub.Subscription[T]
	for i := range 2 * len(nodes) {
		s, err := p.topic.Subscribe(nodes[i/2].PubSub(), pubsub.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		subscriptions = append(subscriptions, s)
	}

	settled(ctx, t, nodes...)
	for seed := range uint64(valueSeeds) {
		id, want, n := fmt.Sprint(seed), p.dump(p.generate(seed)), nodes[int(seed)%len(nodes)]
		check := func(path, got string, err error) {
			t.Helper()
			if err != nil || got != want {
				t.Errorf("%s, seed %d, %s: got %s, %v; want %s", p.name, seed, path, got, err, want)
			}
		}
		receive := func(path string, v T, err error) {
			t.Helper()
			check(path, p.dump(v), err)
			p.scramble(v)
		}
		hand := func(to func(T) error) error {
			v := p.generate(seed)
			defer p.scramble(v)
			return to(v)
		}

		_, errEvent := p.appendEvent.Ask(ctx, n, id, seed)
		_, errState := p.setState.Ask(ctx, n, id, seed)
		errs := []error{
			errEvent, errState,
			hand(func(v T) error { return p.keep.Tell(ctx, n, id, v) }),
			hand(func(v T) error { return p.topic.Publish(ctx, n.PubSub(), v) }),
			hand(func(v T) error { return p.flow.Start(ctx, n, id, v) }),
			hand(func(v T) error { return p.signal.Send(ctx, n, p.flow, id, v) }),
		}
		valid := errEvent == nil
		for i, err := range errs {
			if (err == nil) != valid || (i < 3 && !valid && sharding.MayHaveRun(err)) {
				t.Fatalf("%s, seed %d: the paths disagree, or a rejected call may have run: %q", p.name, seed, errs)
			}
		}

		p.stored[seed] = valid
		if !valid {
			r, err := p.events.Load(ctx, store, id)
			if s, errState := p.durable.Load(ctx, store, id); r.Seq+s.Seq > 0 || err != nil || errState != nil {
				t.Errorf("%s, seed %d: a rejected value was stored: %v, %v", p.name, seed, err, errState)
			}
			continue
		}

		for _, via := range append([]*holdfast.Node{n}, nodes...) {
			v, err := p.kept.Ask(ctx, via, id, struct{}{})
			receive("request and reply", v, err)
			v, err = p.reply.Ask(ctx, via, id, seed)
			receive("reply", v, err)
		}

		for _, s := range subscriptions {
			receive("topic", <-s.C(), nil)
		}
		for rec, err := range p.events.History(ctx, store, id, 0) {
			receive("history", rec.Event, err)
		}

		v, err := p.flow.Wait(ctx, n, id)
		receive("workflow", v, err)
		if _, err := p.setState.Ask(ctx, n, id, valueSeeds); sharding.CodeOf(err) != sharding.Rejected {
			t.Errorf("%s, seed %d: got %v, want a rejection", p.name, seed, err)
		}
	}
	p.reload(t, nodes[0])
}

func (p *valuePaths[T]) reload(t *testing.T, n *holdfast.Node) {
	ctx, valid := within(t, time.Hour), 0
	for seed := range uint64(valueSeeds) {
		if !p.stored[seed] {
			continue
		}
		valid++
		id, want := fmt.Sprint(seed), p.dump(p.generate(seed))
		for _, read := range []sharding.Method[struct{}, string]{p.readEvents, p.readState} {
			if got, err := read.Ask(ctx, n, id, struct{}{}); got != want || err != nil {
				t.Errorf("%s, seed %d: got %s, %v; want %s", read.Type(), seed, got, err, want)
			}
		}
		if got, err := p.flow.Wait(ctx, n, id); err != nil || p.dump(got) != want {
			t.Errorf("%s, seed %d, workflow: got %s, %v; want %s", p.name, seed, p.dump(got), err, want)
		}
	}

	if valid < 5 || valid == valueSeeds {
		t.Errorf("%s: got %d valid values of %d, want both valid and invalid ones", p.name, valid, valueSeeds)
	}
}
