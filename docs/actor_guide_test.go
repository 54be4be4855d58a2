package docs_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestDocumentedAfterCall(t *testing.T) {
	dividers := sharding.NewType[int]("divider")
	divide := sharding.Handle(dividers, "divide", func(_ *int, by int) (int, error) { return 100 / by, nil })

	var output bytes.Buffer
	log := slog.New(slog.NewTextHandler(&output, nil))
	//nolint:sloglint // the guide uses the short form
	configure := func(_ int, cfg *holdfast.Config) {
		cfg.AfterCall = func(ctx context.Context, c sharding.FinishedCall) {
			if sharding.CodeOf(c.Err) == sharding.Failed {
				log.ErrorContext(ctx, "call failed", "type", c.Type, "method", c.Method,
					"error", c.Err, "stack", string(c.Stack))
			}
		}
	}

	cfg := holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{dividers}, Configure: configure}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		output.Reset()
		if err := divide.Tell(c.Context(), c, "d", 0); err != nil {
			c.Fatal(err)
		}
		faulttest.Must(divide.Ask(c.Context(), c, "d", 5))

		if got := output.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "actor_guide_test.go") {
			c.Errorf("got %q, want one line with the handler's stack", got)
		}
	})
}

// The recipe for timers sends each mail once, whether the entity moves before or after its deadline.
func TestDocumentedTimerRecipe(t *testing.T) {
	slowtest.Skip(t)
	type Cart struct{ RemindAt time.Time }
	carts := sharding.NewType[Cart]("cart")
	carts.Handoff, carts.PassivateAfter = sharding.HandoffTransfer, -1

	startTimer := func(ctx context.Context, _ string, c *Cart) error {
		if c.RemindAt.IsZero() { // the method "remind" has cleared it
			return nil
		}
		return sharding.StartTimer(ctx, sharding.Timer{
			Name: "remind", After: max(time.Until(c.RemindAt), 1), Method: "remind", Request: struct{}{},
		})
	}
	sharding.OnStart(carts, startTimer)

	var mails atomic.Int32
	sharding.Handle(carts, "remind", func(c *Cart, _ struct{}) (int32, error) {
		c.RemindAt = time.Time{}
		return mails.Add(1), nil
	})
	fill := sharding.HandleContext(carts, "fill", func(ctx context.Context, id string, c *Cart, seconds int) (int, error) {
		c.RemindAt = time.Now().Add(time.Duration(seconds) * time.Second)
		return 0, startTimer(ctx, id, c)
	})

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{carts}}, func(c *holdfasttest.Cluster) {
		mails.Store(0)
		for i := range 60 {
			faulttest.Must(fill.Ask(c.Context(), c, fmt.Sprint(i), i))
		}
		for i := range 6 {
			c.Replace(i % 3)
			time.Sleep(10 * time.Second)
		}

		if got := mails.Load(); got != 60 {
			c.Errorf("got %d mails, want 60", got)
		}
	})
}
