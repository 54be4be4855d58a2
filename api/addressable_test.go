package api_test

import (
	"context"
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// A function must not create an entity that its routes cannot reach, but existing ones stay callable.
func TestFunctionWithUnreachableID(t *testing.T) {
	sum := func(total, n int) (int, error) { return total + n, nil }
	accounts, notices := persistence.NewState[int]("account"), persistence.NewState[int]("notice")
	credit := persistence.Update(accounts, "credit", sum, func(n int) int { return n })
	notify := persistence.Update(notices, "notify", sum, func(n int) int { return n })
	carts := sharding.NewType[int]("cart")
	fill := sharding.Handle(carts, "fill", func(*int, int) (int, error) { return 0, nil })
	trips := workflow.New("trip", func(ctx context.Context, w *workflow.Run, _ int) (int, error) { return 0, w.Sleep(ctx, 720*time.Hour) })

	type command = func(ctx context.Context, r sharding.Router, id string) error
	commands := map[string]command{
		"transaction": func(ctx context.Context, r sharding.Router, id string) error {
			return persistence.Transact(ctx, r, credit.On("acme/alice", -1, nil), credit.On(id, 1, nil))
		},
		"tell":     func(ctx context.Context, r sharding.Router, id string) error { return fill.Tell(ctx, r, id, 1) },
		"workflow": func(ctx context.Context, r sharding.Router, id string) error { return trips.Start(ctx, r, id, 1) },
		"unrouted": func(ctx context.Context, r sharding.Router, id string) error { return notify.Tell(ctx, r, id, 1) },
		"signal": func(ctx context.Context, r sharding.Router, id string) error {
			return workflow.Signal[int]("note").Send(ctx, r, trips, id, 1)
		},
	}

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{accounts, notices, carts, trips}}, func(c *holdfasttest.Cluster) {
		m := quietMux(c.Node(0))
		m.Caller = byToken
		api.Handle(m, "POST /accounts/{id}", credit)
		api.Handle(m, "POST /carts/{id}", fill)
		api.Workflow(m, "/trips/{id}", trips)
		for name, send := range commands {
			api.HandleFunc(m, "POST /"+name, func(ctx context.Context, r sharding.Router, _, to string) (int, error) {
				return 0, send(ctx, r, api.CallerOf(ctx).Scope(to))
			})
		}
		want := func(status int, name, to string) {
			body, _ := json.Marshal(to) //nolint:errchkjson // it is a string
			if w := record(c.Context(), m, "POST", "/"+name, string(body), as("ann@acme")...); w.Code != status {
				c.Errorf("%s to %q: got %d %s, want %d", name, to, w.Code, w.Body, status)
			}
		}

		for _, name := range []string{"transaction", "tell", "workflow"} {
			if err := commands[name](c.Context(), c, "acme/old "); err != nil {
				c.Fatal(err)
			}
			time.Sleep(time.Second)
			want(http.StatusOK, name, "old ")
			want(http.StatusOK, name, "Zoë Smith")
			for _, to := range []string{"bob ", " bob", "bob\n", "bob\u200b"} {
				want(http.StatusBadRequest, name, to)
			}
		}
		wantAt := func(status int, path string) {
			if w := record(c.Context(), m, "POST", path, "0", as("ann@acme")...); w.Code != status {
				c.Errorf("%s: got %d %s, want %d", path, w.Code, w.Body, status)
			}
		}
		wantAt(http.StatusOK, "/accounts/old%20")
		wantAt(http.StatusOK, "/carts/old%20")
		wantAt(http.StatusBadRequest, "/accounts/bob%20")

		c.StoreDown(30 * time.Second)
		wantAt(http.StatusServiceUnavailable, "/accounts/old%20")
		wantAt(http.StatusBadRequest, "/accounts/bob%00") // no store has such an ID

		time.Sleep(5 * time.Minute) // the workflow leaves the memory
		want(http.StatusOK, "signal", "old ")
		want(http.StatusOK, "unrouted", "bob ")

		if got, err := accounts.Load(c.Context(), c.Journal(), "acme/alice"); err != nil || got.State != -3 {
			c.Errorf("got the balance %d, %v, want -3", got.State, err)
		}
	})
}
