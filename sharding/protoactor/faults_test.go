package protoactor_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
)

const entities = 12

// census checks that the actors of an entity do not overlap.
type census struct {
	t *testing.T
	// strict requires that the previous actors have stopped. It does not suit crashes, because the
	// goroutines of a simulated process outlive it.
	strict bool

	mu sync.Mutex
	// latest numbers the actors of each entity, and alive counts them together with their children.
	latest, alive map[string]int
}

func (c *census) update(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *census) count(of map[string]int) (n int) {
	c.update(func() {
		for _, k := range of {
			n += k
		}
	})
	return n
}

// newWorkers returns actors with a child that polls, replies slowly, and is slow to stop and then panics.
func newWorkers(t *testing.T, strict bool) (*protoactor.Type, *census) {
	c := &census{t: t, strict: strict, latest: map[string]int{}, alive: map[string]int{}}
	return protoactor.NewType("worker", actor.PropsFromProducer(func() actor.Actor {
		var child *actor.PID
		return actor.ReceiveFunc(func(ctx actor.Context) {
			id := protoactor.ID(ctx)
			switch ctx.Message().(type) {
			case *actor.Started:
				var number int
				c.update(func() {
					if c.strict && c.alive[id] > 0 {
						t.Errorf("%s started while %d of its previous actors were alive", id, c.alive[id])
					}
					c.alive[id] += 2
					c.latest[id]++
					number = c.latest[id]
				})
				child = ctx.Spawn(actor.PropsFromFunc(c.child(id, number)))
			case *wrapperspb.StringValue:
				ctx.Forward(child)
			case *actor.Stopped:
				c.update(func() { c.alive[id]-- })
			}
		})
	})), c
}

func (c *census) child(id string, number int) actor.ReceiveFunc {
	return func(ctx actor.Context) {
		switch ctx.Message().(type) {
		case *actor.Started, *actor.ReceiveTimeout:
			c.update(func() {
				if c.strict && c.latest[id] != number {
					c.t.Errorf("actor %d of %s handled a message after actor %d had started", number, id, c.latest[id])
				}
			})
			// Not SetReceiveTimeout, which has a data race.
			system, self := ctx.ActorSystem(), ctx.Self()
			time.AfterFunc(200*time.Millisecond, func() { system.Root.Send(self, &actor.ReceiveTimeout{}) })
		case *wrapperspb.StringValue:
			time.Sleep(200 * time.Millisecond)
			ctx.Respond(text(fmt.Sprintf("%06d", number)))
		case *actor.Stopping:
			time.Sleep(20 * time.Millisecond)
			panic("cannot close the connection")
		case *actor.Stopped:
			c.update(func() { c.alive[id]-- })
		}
	}
}

// during sends requests to all entities while f runs. A reply from an actor that has been replaced is an error.
func during(t *testing.T, r sharding.Router, workers *protoactor.Type, failed func(error), f func()) {
	done := make(chan struct{})
	var callers sync.WaitGroup
	for i := range entities {
		callers.Go(func() {
			for latest := ""; ; {
				switch number, err := request(background(), r, workers, fmt.Sprint(i), "work"); {
				case err != nil:
					failed(err)
				case number < latest:
					t.Errorf("entity %d: actor %s replied after actor %s", i, number, latest)
				default:
					latest = number
				}
				select {
				case <-done:
					return
				case <-time.After(10 * time.Millisecond):
				}
			}
		})
	}

	time.Sleep(time.Second)
	f()
	close(done)
	callers.Wait()
}

// No request fails, although the replies come from a child.
func TestRollingUpdate(t *testing.T) {
	slowtest.Skip(t)
	workers, seen := newWorkers(t, true)
	run(t, func(c *holdfasttest.Cluster) {
		during(t, c.Node(0), workers, func(err error) { c.Error(err) }, func() {
			c.Replace(1)
			c.Replace(2)
		})
	}, workers)
	if n := seen.count(seen.latest); n <= entities {
		t.Errorf("%d actors started, so none has moved", n)
	}
}

func TestPartition(t *testing.T) {
	slowtest.Skip(t)
	workers, seen := newWorkers(t, true)
	run(t, func(c *holdfasttest.Cluster) {
		during(t, c.Node(0), workers, func(error) {}, func() {
			c.Cut(2, 0)
			c.Cut(2, 1)
			time.Sleep(30 * time.Second)
		})
		during(t, c.Node(0), workers, func(err error) { c.Error(err) }, func() {})
		c.Heal()
	}, workers)
	if n := seen.count(seen.latest); n <= entities {
		t.Errorf("%d actors started, so none has moved", n)
	}
}

func TestRandomFaults(t *testing.T) {
	slowtest.Skip(t)
	workers, _ := newWorkers(t, false)
	holdfasttest.Run(t, holdfasttest.Config{Runs: slowtest.Size(1, 3), Entities: []sharding.Entity{workers}}, func(c *holdfasttest.Cluster) {
		during(t, c, workers, func(error) {}, func() {
			c.Kill(1)
			c.Hurt(30 * time.Second)
			c.Heal()
		})
		time.Sleep(time.Minute)
		during(t, c, workers, func(err error) { c.Error(err) }, func() {})
		time.Sleep(5 * time.Minute)
	})
}

func TestPassivation(t *testing.T) {
	slowtest.Skip(t)
	workers, seen := newWorkers(t, true)
	workers.PassivateAfter = 10 * time.Second
	run(t, func(c *holdfasttest.Cluster) {
		for _, number := range []string{"000001", "000002"} {
			wantReply(c, workers, "a", "work", number)
			if n := seen.count(seen.alive); n != 2 {
				c.Errorf("%d actors are alive; want 2", n)
			}
			time.Sleep(time.Minute)
			if n := seen.count(seen.alive); n != 0 {
				c.Errorf("%d actors are alive after passivation", n)
			}
		}
	}, workers)
}
