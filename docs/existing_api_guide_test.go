package docs_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// This file has the service that how-to/http.md quotes.

// TopUp is the request POST /cards/7/top-ups?transactionId=t1&amount=50.
type TopUp struct {
	Ref    string `json:"transactionId" required:"true" maxLength:"40"`
	Amount int    `json:"amount" required:"true" minimum:"1"`
}

func cardRoutes(n *holdfast.Node) http.Handler {
	m := api.New(n).Public()
	m.Error = writeCardError

	money := m.WithOptions(api.Options{Query: []string{"*"}, KeyField: "transactionId"})
	money.Write = writeBalance
	api.Handle(money, "POST /cards/{id}/top-ups", topUp)

	refunds := m.WithOptions(api.Options{KeyField: "id", Statuses: []int{http.StatusCreated, http.StatusOK}})
	api.HandleFunc(refunds, "PUT /refunds/{id}", refundToCard)
	return m
}

// writeBalance sends the reply as plain text.
func writeBalance(w http.ResponseWriter, _ *http.Request, status int, reply any) {
	w.Header().Set("Content-Type", "text/plain")
	w.WriteHeader(status)
	_, _ = fmt.Fprint(w, reply)
}

// writeCardError sends the code as plain text, and only the statuses that the clients know.
func writeCardError(w http.ResponseWriter, _ *http.Request, _ error, p httpapi.Problem) {
	if p.Status == http.StatusUnprocessableEntity {
		p.Status = http.StatusBadRequest
	}
	http.Error(w, p.Code, p.Status)
}

// GiftCard is the state of a card. TopUps has the amount for each transaction ID.
type GiftCard struct {
	Balance int
	TopUps  map[string]int
}

var errRefReused = sharding.Reject("transaction-id-reused")

func (c GiftCard) topUp(q TopUp) (GiftCard, error) {
	if amount, seen := c.TopUps[q.Ref]; seen && amount == q.Amount {
		return c, nil // a late retry
	} else if seen {
		return c, errRefReused
	}

	if c.TopUps == nil {
		c.TopUps = map[string]int{}
	}
	c.TopUps[q.Ref] = q.Amount
	c.Balance += q.Amount
	return c, nil
}

func (c GiftCard) credit(amount int) (GiftCard, error) {
	c.Balance += amount
	return c, nil
}

func (c GiftCard) balance() int { return c.Balance }

var (
	giftCards  = persistence.NewState[GiftCard]("card")
	topUp      = persistence.Update(giftCards, "top-up", GiftCard.topUp, GiftCard.balance)
	creditCard = persistence.Update(giftCards, "credit", GiftCard.credit, GiftCard.balance)
)

// CardRefund is both the request and the state that reserves its ID.
type CardRefund struct {
	Card   string `json:"card" required:"true"`
	Amount int    `json:"amount" required:"true" minimum:"1"`
}

var (
	errRefunded = sharding.Reject("already-refunded")

	cardRefunds = persistence.NewState[CardRefund]("refund")
	claimRefund = persistence.Update(cardRefunds, "claim", func(stored, q CardRefund) (CardRefund, error) {
		switch stored {
		case CardRefund{}:
			return q, nil
		case q:
			return stored, errRefunded
		}
		return stored, errRefReused
	}, func(CardRefund) struct{} { return struct{}{} })
)

func refundToCard(ctx context.Context, r sharding.Router, id string, q CardRefund) (struct{}, error) {
	card := api.CallerOf(ctx).Scope(q.Card)
	err := persistence.Transact(ctx, r, claimRefund.On(id, q, nil), creditCard.On(card, q.Amount, nil))
	if errors.Is(err, errRefunded) { // a late retry
		api.SetStatus(ctx, http.StatusOK)
		return struct{}{}, nil
	}
	return struct{}{}, err
}

func TestExistingAPIGuide(t *testing.T) {
	cfg := holdfasttest.Config{
		Nodes: 1, Runs: 1, StrictRetries: true, Entities: []sharding.Entity{giftCards, cardRefunds}, Handler: cardRoutes,
	}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		// These commands have no key, like those whose key has expired.
		_, err := topUp.Ask(c.Context(), c, "7", TopUp{"old", 5})
		_, refundErr := refundToCard(c.Context(), c, "old", CardRefund{"7", 5})
		if err := errors.Join(err, refundErr); err != nil {
			c.Fatal(err)
		}

		for _, step := range []struct{ method, path, body, want string }{
			{"POST", "/cards/7/top-ups?transactionId=t1&amount=50", "", "200 60"},
			{"POST", "/cards/7/top-ups?transactionId=t2&amount=0", "", "400 field-value"},
			{"PUT", "/refunds/r1", `{"card":"7","amount":1}`, "201"},
			{"PUT", "/refunds/r1", `{"card":"7","amount":1}`, "201"},
			{"PUT", "/refunds/old", `{"card":"7","amount":5}`, "200"},
			{"PUT", "/refunds/old", `{"card":"7","amount":6}`, "400 command-reused"},
			{"POST", "/cards/7/top-ups?transactionId=t1&amount=50", "", "200 60"},
			{"POST", "/cards/7/top-ups?transactionId=old&amount=5", "", "200 61"},
		} {
			req, err := http.NewRequestWithContext(c.Context(), step.method, "http://cards"+step.path, strings.NewReader(step.body))
			if err != nil {
				c.Fatal(err)
			}
			resp, err := c.Client().Do(req)
			if err != nil {
				c.Fatal(err)
			}
			body, err := io.ReadAll(resp.Body)
			if err := errors.Join(err, resp.Body.Close()); err != nil {
				c.Fatal(err)
			}

			if got := strings.TrimSpace(fmt.Sprint(resp.StatusCode, " ", string(body))); got != step.want {
				c.Errorf("%s %s: got %s, want %s", step.method, step.path, got, step.want)
			}
		}
	})
}
