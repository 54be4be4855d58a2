package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

// bank is a payment provider in memory. It does a thing once for each key, and fails now and then
// after it has done it.
type bank struct {
	mu    sync.Mutex
	fails int // each call of that number
	calls int
	done  map[string]string // path by key
}

// useBank has api.Post reach a bank.
func useBank(t *testing.T, b *bank) {
	t.Helper()
	before := http.DefaultTransport
	http.DefaultTransport = b
	t.Cleanup(func() { http.DefaultTransport = before })
}

func (b *bank) reset() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.done = map[string]string{}
}

// RoundTrip implements http.RoundTripper.
func (b *bank) RoundTrip(r *http.Request) (*http.Response, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var in struct{ Customer, To string }
	if r.Body != nil {
		_ = json.NewDecoder(r.Body).Decode(&in)
	}

	answer := func(status int, body string) *http.Response {
		return &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body)), Request: r}
	}
	if state, ok := map[string]string{"poor": "declined", "unlucky": "failed", "slow": "pending"}[in.Customer]; ok {
		return answer(200, `{"state":"`+state+`"}`), nil
	}

	b.done[r.Header.Get("Idempotency-Key")] = r.URL.Path
	b.calls++
	if b.fails > 0 && b.calls%b.fails == 0 {
		return answer(502, "try again"), nil
	}
	return answer(200, `{"state":"paid"}`), nil
}

func (b *bank) charges(purchase string) (n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, path := range b.done {
		switch path {
		case "/charges/" + purchase:
			n++
		case "/refunds/" + purchase:
			n--
		}
	}
	return n
}

func TestHoldExpires(t *testing.T) {
	kit := persistencetest.New(t, shows)
	kit.Given("s", Change{Opened: Concert{"Hamlet", 100, 500}, Free: 500})
	for i := range 3 {
		ctx := sharding.CommandID(t.Context(), fmt.Sprint(i))
		for range 2 { // a repeat gets the same seats
			got, err := reserveSeat.Ask(ctx, kit, "s", Wish{Hold: fmt.Sprint(i), Count: 10})
			if err != nil || len(got.Seats) != 10 || got.Seats[0] != 1+10*i || got.Price != 1000 {
				t.Fatalf("got %+v, %v", got, err)
			}
		}
		kit.Advance(time.Minute)
	}

	if _, err := sellHold.Ask(t.Context(), kit, "s", "1"); err != nil {
		t.Error(err)
	}
	kit.Advance(holdFor - 2*time.Minute + time.Second)
	if s := kit.State("s").State; s.Free != 480 || len(s.Holds) != 1 {
		t.Errorf("got %d free seats and %v, want 480 and one hold", s.Free, s.Holds)
	}
	if _, err := sellHold.Ask(t.Context(), kit, "s", "0"); err == nil {
		t.Error("a hold that has ended was sold")
	}

	kit.Advance(time.Hour)
	if s := kit.State("s").State; s.Free != 490 || len(s.Holds) != 0 {
		t.Errorf("got %d free seats and %v, want 490 and no hold", s.Free, s.Holds)
	}
}

func TestImpossibleReservationsAreRejected(t *testing.T) {
	kit := persistencetest.New(t, shows)
	if _, err := reserveSeat.Ask(t.Context(), kit, "s", Wish{Count: 1}); !errors.Is(err, errNoShow) {
		t.Errorf("got %v, want errNoShow", err)
	}
	kit.Given("s", Change{Opened: Concert{"Hamlet", 100, 2}, Free: 2})
	for _, tt := range []struct {
		wish Wish
		want error
	}{
		{Wish{Hold: "a", Seats: []int{0}}, errBadSeat},
		{Wish{Hold: "a", Seats: []int{3}}, errBadSeat},
		{Wish{Hold: "a", Count: 3}, errTaken},
		{Wish{Hold: "a"}, errTaken},
		{Wish{Count: 1}, errBadName},
		{Wish{Hold: "a", Seats: []int{2, 2}}, nil},
		{Wish{Hold: "a", Seats: []int{1}}, errExists},
		{Wish{Hold: "b", Seats: []int{1, 2}}, errTaken},
		{Wish{Hold: "b", Count: 1}, nil},
		{Wish{Hold: "c", Replaces: "b"}, nil},
		{Wish{Hold: "d", Replaces: "b"}, errExpired},
		{Wish{Hold: "d", Count: 1}, errTaken},
	} {
		if _, err := reserveSeat.Ask(t.Context(), kit, "s", tt.wish); !errors.Is(err, tt.want) {
			t.Errorf("%+v: got %v, want %v", tt.wish, err, tt.want)
		}
	}
}

func TestPurchaseChargesOnceDespiteCrashes(t *testing.T) {
	b := &bank{}
	useBank(t, b)
	workflowtest.New(t, purchases, shows, customers).CrashEverywhere(func(kit *workflowtest.Kit) {
		b.reset()
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		_, err := openShow.Ask(ctx, kit, "s", Concert{"Hamlet", 100, 500})
		for _, who := range []string{"ann", "poor"} {
			_, err2 := register.Ask(sharding.CommandID(ctx, "r"), kit, who, Person{who, who + "@example.com"})
			err = errors.Join(err, err2)
		}
		if err != nil {
			kit.Fatal(err)
		}
		if got, err := purchases.Run(ctx, kit, "p", Order{Customer: "ann", Show: "s", Count: 2}); err != nil || len(got.Seats) != 2 {
			kit.Errorf("got %v, %v, want two seats", got, err)
		}
		if _, err := purchases.Run(ctx, kit, "q", Order{Customer: "poor", Show: "s", Count: 2}); !errors.Is(err, errDeclined) {
			kit.Errorf("got %v, want errDeclined", err)
		}
		if n := b.charges("p"); n != 1 {
			kit.Errorf("got %d charges, want 1", n)
		}
		if s, err := describe.Ask(ctx, kit, "s", struct{}{}); err != nil || s.Free != 498 {
			kit.Errorf("got %+v, %v, want 498 free seats", s, err)
		}
	})
}

// Only a payment that the provider has confirmed with a signed message yields a ticket.
func TestPurchaseOverHTTP(t *testing.T) {
	b := &bank{}
	useBank(t, b)
	secret = "whsec_c2VjcmV0"
	t.Cleanup(func() { secret = "" })
	signer, err := standardwebhooks.NewWebhook(secret)
	if err != nil {
		t.Fatal(err)
	}

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, StrictRetries: true, Entities: []sharding.Entity{shows, customers, purchases}, Handler: routes}, func(c *holdfasttest.Cluster) {
		b.reset()
		const person = `{"name":"A","email":"a@example.com"}`
		for i, step := range []struct {
			request, body string
			signed        bool
			status        int
			want          string
		}{
			{"PUT /shows/s", `{"name":"Hamlet","price":100,"seats":3}`, false, 200, ""},
			{"PUT /customers/unlucky", person, false, 204, ""},
			{"PUT /customers/slow", person, false, 204, ""},
			{"PUT /purchases/1", `{"customer":"unlucky","show":"s","count":1}`, false, 402, ""},
			{"PUT /purchases/%2E%2E", `{"customer":"slow","show":"s","count":1}`, false, 422, "bad-name"},
			{"POST /shows/s/holds", `{"hold":"","count":1}`, false, 422, ""},
			{"POST /shows/s/holds", `{"hold":"mine","seats":[2]}`, false, 200, ""},
			{"PUT /purchases/2", `{"customer":"slow","show":"s","hold":"mine"}`, false, 202, ""},
			{"PUT /purchases/3", `{"customer":"slow","show":"s","hold":"mine"}`, false, 409, "hold-expired"},
			{"DELETE /shows/s/holds/purchase%2F2", "", false, 422, ""},
			{"POST /payments/2", `{"state":"paid"}`, false, 401, ""},
			{"POST /payments/2", `{"state":"pending"}`, true, 204, ""},
			{"GET /purchases/2", "", false, 202, ""},
			{"GET /shows/s/seats", "", false, 200, `["","held",""]`},
			{"POST /payments/2", `{"state":"paid"}`, true, 204, ""},
			{"GET /purchases/2", "", false, 200, `"seats":[2]`},
			{"GET /shows/s/seats", "", false, 200, `["","sold",""]`},
		} {
			method, path, _ := strings.Cut(step.request, " ")
			r, _ := http.NewRequestWithContext(c.Context(), method, "http://seats"+path, strings.NewReader(step.body))
			if sum, _ := signer.Sign(fmt.Sprint(i), time.Now(), []byte(step.body)); step.signed {
				r.Header = http.Header{"Webhook-Id": {fmt.Sprint(i)}, "Webhook-Timestamp": {fmt.Sprint(time.Now().Unix())}, "Webhook-Signature": {sum}}
			} else if method != http.MethodGet {
				r.Header.Set("Idempotency-Key", fmt.Sprint(i))
			}
			resp, err := c.Client().Do(r)
			if err != nil {
				c.Fatal(err)
			}
			text, _ := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if resp.StatusCode != step.status || !strings.Contains(string(text), step.want) {
				c.Fatalf("%s: got %d %s, want %d %s", step.request, resp.StatusCode, text, step.status, step.want)
			}
		}
	})
}

func TestSeatsSellOnceDespiteCrashes(t *testing.T) {
	if testing.Short() {
		t.Skip("starts several clusters")
	}
	b := &bank{fails: 7}
	useBank(t, b)
	holdfasttest.Run(t, holdfasttest.Config{Runs: slowtest.Size(1, 10), StrictRetries: true, Entities: []sharding.Entity{shows, customers, purchases}}, func(c *holdfasttest.Cluster) {
		b.reset()
		if _, err := openShow.Ask(c.Context(), c, "s", Concert{"Hamlet", 100, 60}); err != nil {
			c.Fatal(err)
		}
		if _, err := register.Ask(c.Context(), c, "ann", Person{"Ann", "ann@example.com"}); err != nil {
			c.Fatal(err)
		}

		for i := range 40 {
			c.Go(func(ctx context.Context) {
				_ = purchases.Start(ctx, c, fmt.Sprint(i), Order{Customer: "ann", Show: "s", Count: 2})
			})
		}

		c.Hurt(30 * time.Second)
		c.Heal()
		owner := map[int]string{}
		for i := range 40 {
			id, want := fmt.Sprint(i), 1
			got, err := purchases.Run(c.Context(), c, id, Order{Customer: "ann", Show: "s", Count: 2})
			if errors.Is(err, errTaken) {
				want = 0
			} else if err != nil {
				c.Errorf("%s: %v", id, err)
			}

			for _, no := range got.Seats {
				if owner[no] != "" {
					c.Errorf("seat %d is sold to %s and %s", no, owner[no], id)
				}
				owner[no] = id
			}

			if n := b.charges(id); n != want {
				c.Errorf("%s: got %d charges, want %d", id, n, want)
			}
		}

		if len(owner) != 60 {
			c.Errorf("%d seats are sold, want 60", len(owner))
		}
	})
}
