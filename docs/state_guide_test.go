package docs_test

import (
	"context"
	"database/sql"
	"maps"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// This file has the cart that how-to/entities.md quotes.

type Cart struct {
	Items   map[string]int
	Expires time.Time
}

var (
	carts   = newCarts()
	addItem = persistence.HandlePure(carts, "add", func(r persistence.Result[Cart], item string) ([]Cart, error) {
		next := Cart{Items: map[string]int{}, Expires: r.Now.Add(time.Hour)}
		maps.Copy(next.Items, r.State.Items) // r.State must not change
		next.Items[item]++
		return []Cart{next}, nil
	}, func(r persistence.Result[Cart]) int { return len(r.State.Items) })
)

func newCarts() *persistence.Type[Cart, Cart] {
	t := persistence.NewState[Cart]("cart")
	persistence.Remind(t,
		func(c Cart) []persistence.Reminder {
			if c.Expires.IsZero() {
				return nil
			}
			return []persistence.Reminder{{Name: "empty", Due: c.Expires}}
		},
		func(context.Context, persistence.Result[Cart], persistence.Reminder) ([]Cart, error) {
			return []Cart{{}}, nil // the next state
		})
	return t
}

func newCartList(view *projection.SQL) sharding.Entity {
	return projection.New(projection.Config[Cart, *sql.Tx]{
		Name: "carts", Source: carts, View: view,
		Schema: []string{`CREATE TABLE carts (id TEXT PRIMARY KEY, items BIGINT)`},
		Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[Cart]) error {
			const set = `INSERT INTO carts VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET items = excluded.items`
			_, err := tx.ExecContext(ctx, set, e.Entity, len(e.Event.Items))
			return err
		},
		Reset: func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, `DELETE FROM carts`)
			return err
		},
	})
}

// The reminder empties the cart an hour after its last change.
func TestEntityGuideState(t *testing.T) {
	kit := persistencetest.New(t, carts)
	for _, item := range []string{"tea", "mug", "tea"} {
		faulttest.Must(addItem.Ask(t.Context(), kit, "anna", item))
		kit.Advance(59 * time.Minute)
	}
	if got := kit.State("anna").State.Items; !maps.Equal(got, map[string]int{"tea": 2, "mug": 1}) {
		t.Errorf("got %v, want all items", got)
	}

	kit.Advance(2 * time.Minute)
	if got := kit.State("anna").State.Items; len(got) > 0 {
		t.Errorf("got %v, want an empty cart", got)
	}
}

var setExpiry = persistence.Update(carts, "set-expiry",
	func(c Cart, due time.Time) (Cart, error) { return Cart{c.Items, due}, nil },
	func(Cart) struct{} { return struct{}{} })

func TestEntityGuideViewOfState(t *testing.T) {
	var db *sql.DB
	setUp := func(ctx context.Context, env *holdfasttest.Env) error {
		opened, view, err := env.OpenView(ctx)
		db = opened
		env.Config.Entities = []sharding.Entity{carts, newCartList(view)}
		return err
	}

	holdfasttest.Run(t, holdfasttest.Config{Nodes: 1, Runs: 1, StrictRetries: true, Setup: setUp}, func(c *holdfasttest.Cluster) {
		for i, item := range []string{"tea", "mug", "tea"} {
			want := faulttest.Must(addItem.Ask(sharding.CommandID(c.Context(), strconv.Itoa(i)), c, "anna", item))
			time.Sleep(10 * time.Second)

			var got int
			if err := db.QueryRowContext(c.Context(), `SELECT items FROM carts WHERE id = 'anna'`).Scan(&got); got != want {
				c.Errorf("got %d items, %v, want %d", got, err, want)
			}
		}

		// The guide's hour would take long to simulate.
		faulttest.Must(setExpiry.Ask(c.Context(), c, "anna", time.Now().Add(time.Second)))
		time.Sleep(10 * time.Second)

		var got int
		if err := db.QueryRowContext(c.Context(), `SELECT items FROM carts WHERE id = 'anna'`).Scan(&got); got != 0 || err != nil {
			c.Errorf("after the reminder: got %d items, %v, want 0", got, err)
		}
	})
}
