package privacy_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/call/scope"
	"github.com/holdfast-go/holdfast/internal/call/tenant"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// counters returns an entity type and its only command.
func counters() (sharding.Entity, sharding.Method[int, int]) {
	t := persistence.NewType("counter", func(n, by int) int { return n + by })
	t.Shards = 2
	return t, persistence.Handle(t, "add", func(_, by int) ([]int, error) { return []int{by}, nil }, func(n int) int { return n })
}

// handOver shuts down the node that runs a step. It returns when the node has no shards and waits for
// the step.
func handOver(c *holdfasttest.Cluster, running *atomic.Pointer[holdfast.Node]) {
	time.Sleep(2 * time.Second)
	n := running.Load()
	c.Go(func(ctx context.Context) { _ = n.Shutdown(context.WithoutCancel(ctx)) }) // the callers check the step
	time.Sleep(5 * time.Second)
	if n.Running() > 0 {
		c.Fatal("the node still has shards")
	}
}

// A workflow that a transaction has started belongs to its tenant, also in a step that has outlived its shard.
func TestTenantOfHandedOverStep(t *testing.T) {
	slowtest.Skip(t)
	for _, strict := range []bool{false, true} {
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			var running atomic.Pointer[holdfast.Node]
			accounts, add := counters()
			jobs := workflow.New("job", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
				return workflow.Step(ctx, w, "work", func(ctx context.Context) (int, error) {
					running.Store(holdfast.NodeOf(ctx))
					time.Sleep(20 * time.Second)
					for _, call := range []context.Context{ctx, context.Background()} {
						if _, err := add.Ask(call, sharding.RouterOf(ctx), "globex/1", 1); !errors.Is(err, sharding.ErrOtherTenant) { //nolint:contextcheck // one is unrelated on purpose
							t.Errorf("a call to another tenant: got %v, want ErrOtherTenant", err)
						}
					}
					_, err := add.Ask(ctx, sharding.RouterOf(ctx), eve, 1)
					return workflow.Attempt(ctx), err
				})
			})
			jobs.Shards = 2
			configure := func(_ int, c *holdfast.Config) { c.StrictTenants = strict }
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{accounts, jobs}, Configure: configure}, func(c *holdfasttest.Cluster) {
				acme := scope.With(c.Context(), scope.New(scope.Tenant(tenant.New("acme")), nil, nil, nil))
				if err := persistence.Transact(acme, c.Node(0), add.On(eve, 1, nil), jobs.StartOn("globex/1", 0)); !errors.Is(err, sharding.ErrOtherTenant) {
					c.Errorf("starting a workflow of another tenant: got %v, want ErrOtherTenant", err)
				}
				ctx, payer := acme, eve
				if strict { // a caller without a tenant, whose transaction visits another tenant's entity first
					ctx, payer = c.Context(), "globex/1"
				}
				if err := persistence.Transact(ctx, c.Node(0), add.On(payer, 1, nil), jobs.StartOn(eve, 0)); err != nil {
					c.Fatal(err)
				}
				handOver(c, &running)
				if attempt, err := jobs.Wait(c.Context(), c, eve); attempt != 1 || err != nil {
					c.Errorf("got attempt %d, %v, want the first", attempt, err)
				}
			})
		})
	}
}

// A step that has outlived its shard keeps sending checkpoints after its workflow has been erased, and then
// returns a result. Neither is stored, even if another workflow now has the same ID.
func TestEraseDuringHandedOverStep(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(3)
	for _, way := range []string{"cancel", "terminate", "terminate and restart"} {
		t.Run(way, func(t *testing.T) {
			sample.Select(t)
			var running atomic.Pointer[holdfast.Node]
			var erased, returned atomic.Bool
			accounts, add := counters()
			jobs := workflow.New("job", func(ctx context.Context, w *workflow.Run, p person) (string, error) {
				return workflow.Step(ctx, w, "work", func(ctx context.Context) (string, error) {
					if p.Email == "" {
						time.Sleep(20 * time.Second)
						resumed, _ := workflow.LastCheckpoint[string](ctx)
						return resumed, nil
					}

					running.Store(holdfast.NodeOf(ctx))
					defer returned.Store(true)
					for left, i := 5, 0; left > 0; i++ { // it ignores its context for 5 seconds
						if err := workflow.Checkpoint(ctx, fmt.Sprint("progress of ", secret+"!", i)); err != nil {
							t.Error(err)
						}
						time.Sleep(time.Second)
						if erased.Load() {
							left--
						}
					}
					return secret, nil
				})
			})
			jobs.Shards = 2
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{accounts, jobs}}, func(c *holdfasttest.Cluster) {
				ctx, store := c.Context(), c.Journal()
				if err := persistence.Transact(sharding.CommandID(ctx, "order"), c, add.On(eve, 1, nil), jobs.StartOn(eve, person{Email: secret})); err != nil {
					c.Fatal(err)
				}
				handOver(c, &running)
				if len(persistencetest.Find(c, "progress of "+secret, store)) == 0 {
					c.Fatal("no checkpoint was stored")
				}

				var err error
				if way != "cancel" {
					err = jobs.Terminate(ctx, c, eve, "")
				}
				erased.Store(true)
				if err = errors.Join(err, jobs.Erase(ctx, c, eve, "")); err != nil {
					c.Fatal(err)
				}

				if way == "terminate and restart" {
					if got, err := jobs.Run(ctx, c, eve, person{}); got != "" || err != nil {
						c.Errorf("the new workflow returned %q, %v, want nothing", got, err)
					}
				}

				time.Sleep(time.Minute)
				if left := persistencetest.Find(c, secret, store); len(left) > 0 || !returned.Load() {
					c.Errorf("the secret is in %q, and the step has returned: %v", left, returned.Load())
				}
				if _, err := jobs.Status(ctx, c, eve); way != "terminate and restart" && !errors.Is(err, workflow.ErrNotFound) {
					c.Errorf("got %v, want no workflow", err)
				}
			})
		})
	}
}
