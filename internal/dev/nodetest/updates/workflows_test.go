package updates_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// newCheckouts returns a workflow whose result is the sum of the prices in its input and in one signal.
func newCheckouts[Q any](price func(Q) int) *workflow.Type[Q, int] {
	return workflow.New("checkout", func(ctx context.Context, w *workflow.Run, first Q) (int, error) {
		second, err := workflow.Signal[Q]("order").Receive(ctx, w, 24*time.Hour)
		return price(first) + price(second), err
	})
}

func check(c *holdfasttest.Cluster, err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// result returns the result of a workflow, or -1 if it does not finish within a minute.
func result[Q any](c *holdfasttest.Cluster, typ *workflow.Type[Q, int], id string) int {
	ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
	defer cancel()
	sum, err := typ.Wait(ctx, c.Node(0), id)
	if err != nil {
		return -1
	}
	return sum
}

// The signal reaches an old owner, because its sender cannot host workflows.
func testNewFieldOfSignal[Old, New any](t *testing.T, old *workflow.Type[Old, int], next *workflow.Type[New, int], plain, discounted New) {
	t.Helper()
	old.Role, next.Role = "host", "host"
	cfg := holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{old}, Configure: func(node int, c *holdfast.Config) {
		if node > 0 {
			c.Roles = []string{"host"}
		}
	}}

	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		c.Replace(0, next)
		for id, q := range map[string]New{"plain": plain, "discounted": discounted} {
			check(c, next.Start(c.Context(), c.Node(0), id, plain))
			check(c, workflow.Signal[New]("order").Send(c.Context(), c.Node(0), next, id, q))
		}
		if a, b := result(c, next, "plain"), result(c, next, "discounted"); a != 100 || b != -1 {
			c.Errorf("on the old hosts: got %d and %d, want 100 and no result", a, b)
		}

		deploy(c, next)
		if got := result(c, next, "discounted"); got != 80 {
			c.Errorf("got %d, want 80", got)
		}
	})
}

func TestNewFieldOfSignal(t *testing.T) {
	t.Run("JSON", func(t *testing.T) {
		old, next := newCheckouts(plainOrder.price), newCheckouts(discountedOrder.price)
		testNewFieldOfSignal(t, old, next, discountedOrder{50, 0}, discountedOrder{50, 20})
	})
	t.Run("protobuf", func(t *testing.T) {
		old := newCheckouts(func(q *wrapperspb.Int64Value) int { return int(q.GetValue()) })
		next := newCheckouts(func(q *durationpb.Duration) int { return int(q.GetSeconds()) - int(q.GetNanos()) })
		testNewFieldOfSignal(t, old, next, &durationpb.Duration{Seconds: 50}, &durationpb.Duration{Seconds: 50, Nanos: 20})
	})
}

// Neither a rollback nor a hotfix lets a workflow run without a field. Its confirmation does, without a deployment.
func TestNewFieldAfterRollback(t *testing.T) {
	old, next, hotfix := newCheckouts(plainOrder.price), newCheckouts(discountedOrder.price), newCheckouts(plainOrder.price)
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{old}}, func(c *holdfasttest.Cluster) {
		ctx := c.Context()
		c.Replace(0, next)
		check(c, next.Start(ctx, c, "input", discountedOrder{50, 20}))
		report, passed := checkStore(c, old)
		if passed || !strings.Contains(report, "FAIL checkout/waiting/input.Discount") {
			c.Errorf("got the report %q, want a waiting input", report)
		}

		c.Replace(0, old)
		check(c, workflow.Signal[plainOrder]("order").Send(ctx, c, old, "input", plainOrder{50}))
		check(c, old.Start(ctx, c, "signal", plainOrder{50}))
		time.Sleep(time.Second)
		if _, err := old.CheckSignal(ctx, c, "signal", "order", []byte(`{"Cents":50,"Discount":20}`)); err == nil {
			c.Error("CheckSignal accepts an unknown field")
		}
		check(c, workflow.Signal[discountedOrder]("order").Send(ctx, c, old, "signal", discountedOrder{50, 20}))

		c.Replace(0, hotfix)
		if a, b := result(c, hotfix, "input"), result(c, hotfix, "signal"); a != -1 || b != -1 {
			c.Fatalf("got %d and %d, want no results without the discounts", a, b)
		}

		status, err := hotfix.Status(ctx, c, "signal")
		check(c, err)
		confirm(c, report+status.Why)
		if a, b := result(c, hotfix, "input"), result(c, hotfix, "signal"); a != 100 || b != 100 {
			c.Errorf("after the confirmations: got %d and %d, want 100", a, b)
		}
	})
}

// A release may remove a field that the inputs of running workflows still have.
func TestRemovedFieldOfInput(t *testing.T) {
	old, next := newCheckouts(discountedOrder.price), newCheckouts(plainOrder.price)
	run(t, old, func(c *holdfasttest.Cluster) {
		check(c, old.Start(c.Context(), c, "a", discountedOrder{50, 20}))
		deploy(c, next)
		check(c, workflow.Signal[plainOrder]("order").Send(c.Context(), c, next, "a", plainOrder{50}))
		if got := result(c, next, "a"); got != 100 {
			c.Errorf("got %d, want 100", got)
		}
	})
}

// An old owner runs a workflow whose new fields are not set.
func TestUnsetFieldsOfInput(t *testing.T) {
	type datedOrder struct {
		Cents int
		Due   time.Time
	}
	old, next := newCheckouts(plainOrder.price), newCheckouts(func(o datedOrder) int { return o.Cents })
	run(t, old, func(c *holdfasttest.Cluster) {
		c.Replace(0, next)
		for id := range strings.FieldsSeq("a b c d") {
			check(c, next.Start(c.Context(), c.Node(0), id, datedOrder{Cents: 50}))
			check(c, workflow.Signal[datedOrder]("order").Send(c.Context(), c.Node(0), next, id, datedOrder{Cents: 50}))
			if got := result(c, next, id); got != 100 {
				c.Errorf("workflow %s: got %d, want 100", id, got)
			}
		}
	})
}
