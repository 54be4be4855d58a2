package disaster_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/sharding"
)

// A tenant's retried request pays with its original key after a restore, even if the program has gained a route.
func TestNewRouteKeepsKey(t *testing.T) {
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		p, live := newProvider(t), newPrimary()
		subs, payments := newSubscriptions(p), newPayments(p, func() string { return "payment" })
		checkOut := func(node *holdfast.Node, hasSubscriptions bool) {
			m := api.New(node)
			m.Caller = func(*http.Request) (api.Caller, error) { return api.Caller{Tenant: "acme", User: "anna"}, nil }
			api.HandleFunc(m, "POST /orders/{id}/payment", func(ctx context.Context, r sharding.Router, id string, cents int) (struct{}, error) {
				return struct{}{}, payments.Start(ctx, r, id, cents)
			})
			if hasSubscriptions {
				api.Handle(m, "POST /subscriptions/{id}", subs.subscribe)
			}

			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/orders/7/payment", strings.NewReader("4900"))
			r.Header.Set("Idempotency-Key", "pay-7")
			w := httptest.NewRecorder()
			m.ServeHTTP(w, r)
			if w.Code >= http.StatusMultipleChoices {
				t.Fatalf("got %d %s, want success", w.Code, w.Body)
			}
			finish(t, node)
		}

		node := start(t, l, config(live, subs.Type, payments))
		backup := live.backUp()
		checkOut(node, false)
		checkOut(start(t, l, config(restored(t, backup), subs.Type, payments)), true)
		p.want(1, "payment")
	})
}
