package unhealthy

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// Views are current as soon as commands succeed again.
func TestAwaitAfterFailover(t *testing.T) {
	slowtest.Skip(t)
	accounts := persistence.NewType("account", func(balance, cents int) int { return balance + cents })
	deposit := persistence.Handle(accounts, "deposit",
		func(_, cents int) ([]int, error) { return []int{cents}, nil }, func(n int) int { return n })

	var lines *projection.Projection[int, *sql.Tx]
	setup := func(ctx context.Context, env *holdfasttest.Env) error {
		_, view, err := env.OpenView(ctx)
		lines = projection.New(projection.Config[int, *sql.Tx]{
			Name: "lines", Source: accounts, View: view, Schema: []string{`CREATE TABLE line (cents INTEGER)`},
			Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[int]) error {
				_, err := tx.ExecContext(ctx, `INSERT INTO line VALUES ($1)`, e.Event)
				return err
			},
		})
		env.Config.Entities = []sharding.Entity{accounts, lines}
		return err
	}

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Setup: setup}, func(c *holdfasttest.Cluster) {
		// countLate makes 40 deposits, and returns how many of them the view does not show in time.
		countLate := func() int64 {
			var late atomic.Int64
			var clients sync.WaitGroup
			for i := range 40 {
				clients.Go(func() {
					if _, err := deposit.Ask(c.Context(), c, fmt.Sprint(i), 1); err != nil {
						c.Error(err)
					}
					ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
					defer cancel()
					if lines.Await(ctx, c.Node(0), fmt.Sprint(i)) != nil {
						late.Add(1)
					}
				})
			}
			clients.Wait()
			return late.Load()
		}

		time.Sleep(10 * time.Second)
		if late := countLate(); late > 0 {
			c.Fatalf("got %d timeouts of Await before the outage, want 0", late)
		}
		c.StoreDown(40 * time.Second)
		time.Sleep(45 * time.Second)
		if late := countLate(); late > 0 {
			c.Errorf("got %d timeouts of Await after the outage, want 0", late)
		}
	})
}

// Reactions run as soon as commands succeed again.
func TestReactionAfterFailover(t *testing.T) {
	slowtest.Skip(t)
	accounts := persistence.NewType("account", func(balance, cents int) int { return balance + cents })
	deposit := persistence.Handle(accounts, "deposit",
		func(_, cents int) ([]int, error) { return []int{cents}, nil }, func(n int) int { return n })

	var handled atomic.Int64
	receipts := projection.React("receipts", accounts, projection.FromNow(),
		func(context.Context, sharding.Router, projection.Envelope[int]) error {
			handled.Add(1)
			return nil
		})

	cfg := holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{accounts, receipts}}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		time.Sleep(10 * time.Second)
		c.StoreDown(40 * time.Second)
		time.Sleep(45 * time.Second)

		const deposits = 40
		for i := range deposits {
			if _, err := deposit.Ask(c.Context(), c, fmt.Sprint(i), 1); err != nil {
				c.Fatal(err)
			}
		}
		time.Sleep(2 * time.Second)
		if got := handled.Load(); got < deposits {
			c.Errorf("got %d reactions after 2s, want %d", got, deposits)
		}
	})
}
