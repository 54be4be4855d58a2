package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// store is a simulated shop that has 10 mugs at a price of 300.
type store struct{ *holdfasttest.Cluster }

func simulate(t *testing.T, cfg holdfasttest.Config, test func(s store)) {
	flags.Secret = testSecret
	cfg.Nodes, cfg.Runs, cfg.Entities = 1, 1, []sharding.Entity{stocks, carts, orders, buckets}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		faulttest.Must(deliver.Ask(c.Context(), c, "a/mug", Delivery{"1", "a", "mug", 10, 300}))
		test(store{c})
	})
}

// want sends a request as Anna, who is on the staff. The status and body of the response must contain text.
func (s store) want(key, route, body, text string) {
	s.Helper()
	method, path, _ := strings.Cut(route, " ")
	r := faulttest.Must(http.NewRequestWithContext(s.Context(), method, "http://shop"+path, strings.NewReader(body)))
	r.Header.Set("Authorization", "Bearer "+faulttest.Must(signIn(testSecret, "a", "anna", true)))
	if key != "" {
		r.Header.Set("Idempotency-Key", key)
	}

	response, err := s.Client().Do(r)
	if err != nil {
		s.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()

	if got := fmt.Sprintf("%d %s", response.StatusCode, faulttest.Must(io.ReadAll(response.Body))); !strings.Contains(got, text) {
		s.Errorf("%s: got %s, want %s", route, got, text)
	}
}

func TestCheckoutWithStrictRetries(t *testing.T) {
	simulate(t, holdfasttest.Config{StrictRetries: true, Handler: routes}, func(s store) {
		s.want("order", "PUT /orders/1", "", "empty-cart")
		s.want("two", "PUT /cart/mug", `{"quantity":2}`, "200 ")
		for _, key := range []string{"order", "order", "another key"} {
			s.want(key, "PUT /orders/1", "", `"total":600`)
		}
		s.want("", "GET /stock/mug", "", `"free":8`)

		s.want("nine", "PUT /cart/mug", `{"quantity":9}`, "200 ")
		s.want("too many", "PUT /orders/2", "", "out-of-stock")
		s.want("found", "POST /stock/mug/corrections", `{"from":8,"to":9,"reason":"found"}`, `"free":9`)
		s.want("all", "PUT /orders/2", "", `"total":2700`)
		s.want("", "GET /stock/mug", "", `"free":0`)
	})
}

// During a rolling update or a rollback, a checkout can be retried by a release that does not use Record, or by one
// that does. The first attempt loses its response after the transaction, and the order must be placed once.
func TestCheckoutRetryAcrossReleases(t *testing.T) {
	type buyFunc = func(context.Context, sharding.Router, string) error
	withoutRecord := func(ctx context.Context, r sharding.Router, id string) error {
		b, err := readBasket(ctx, r)
		if err != nil {
			return err
		}
		return persistence.Transact(ctx, r, b.steps(api.CallerOf(ctx), id)...)
	}

	for name, tt := range map[string]struct {
		first, second buyFunc
		refill        bool
	}{
		"update":                      {withoutRecord, buy, false},
		"update with a refilled cart": {withoutRecord, buy, true},
		"rollback":                    {buy, withoutRecord, false},
		"rollback with refilled cart": {buy, withoutRecord, true},
	} {
		t.Run(name, func(t *testing.T) {
			var attempts atomic.Int32
			route := func(ctx context.Context, r sharding.Router, id string, _ struct{}) (Order, error) {
				if attempts.Add(1) == 1 {
					return Order{}, errors.Join(tt.first(ctx, r, id), errors.New("the response was lost"))
				}
				return placedOrder(ctx, r, id, tt.second(ctx, r, id))
			}
			handler := func(n *holdfast.Node) http.Handler {
				m := api.New(n)
				m.Caller = authenticate(false)
				api.HandleFunc(m, "PUT /orders/{id}", route)
				return m
			}

			simulate(t, holdfasttest.Config{Handler: handler}, func(s store) {
				attempts.Store(0)
				faulttest.Must(putInCart.Ask(s.Context(), s, "a/anna/", Item{"mug", 2}))
				s.want("order", "PUT /orders/1", "", "500 ")
				if tt.refill {
					faulttest.Must(putInCart.Ask(s.Context(), s, "a/anna/", Item{"mug", 3}))
				}

				s.want("order", "PUT /orders/1", "", `"total":600`)
				if got := faulttest.Must(readStock.Ask(s.Context(), s, "a/mug", struct{}{})).Free; got != 8 {
					s.Errorf("got %d free mugs, want 8", got)
				}
			})
		})
	}
}
