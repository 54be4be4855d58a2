// Command orders receives requests with idempotency keys, and webhooks. Each one adds to a sum, so that tests can see
// how often it has taken effect. It is also built with the latest release.
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// service has the flags and the types of the program.
type service struct {
	flags struct {
		Secret string `arg:"--secret,required" help:"Secret of the webhooks."`
		Pause  string `arg:"--pause" help:"If this file exists, one payment deletes it and hangs between its commands."`
	}

	add      sharding.Method[int, int]
	read     sharding.Method[struct{}, int]
	payments *workflow.Type[int, int]
	debts    *workflow.Type[struct{}, int]
}

const repaid = workflow.SignalName[int]("repaid")

// placeOrder returns another ID each time it runs, and counts its runs.
func (s *service) placeOrder(ctx context.Context, r sharding.Router, _ string, cents int) (string, error) {
	id := rand.Text()
	if _, err := s.add.Ask(ctx, r, id, cents); err != nil { //holdfastvet:ignore the tests need an ID that is not recorded
		return "", err
	}
	_, err := s.add.Ask(sharding.Live(ctx), r, "orders", 1)
	return id, err
}

// bookPayment is the workflow of one message.
func (s *service) bookPayment(ctx context.Context, w *workflow.Run, cents int) (int, error) {
	if _, err := s.add.Ask(ctx, w, "first", cents); err != nil {
		return 0, err
	}

	//holdfastvet:ignore the pause changes no step, and lasts until a test kills the node
	if s.flags.Pause != "" && os.Remove(s.flags.Pause) == nil {
		slog.InfoContext(ctx, "payment is between its commands") //nolint:sloglint // package app has set the default logger
		//holdfastvet:ignore as above
		<-ctx.Done()
	}
	return s.add.Ask(ctx, w, "second", cents)
}

// collectDebt adds up the signals that it receives.
func (s *service) collectDebt(ctx context.Context, w *workflow.Run, _ struct{}) (int, error) {
	for {
		cents, err := repaid.Receive(ctx, w, 24*time.Hour)
		if err == nil {
			_, err = s.add.Ask(ctx, w, "signaled", cents)
		}
		if err != nil {
			return 0, err
		}
	}
}

func (s *service) routes(n *holdfast.Node) http.Handler {
	m := api.New(n).Public()
	api.Handle(m, "GET /sums/{id}", s.read)
	api.Handle(m, "POST /sums/{id}", s.add)
	api.HandleFunc(m, "POST /orders", s.placeOrder)
	api.HandleFunc(m, "POST /debts/{id}", func(ctx context.Context, r sharding.Router, id string, _ int) (string, error) {
		return id, s.debts.Start(ctx, r, id, struct{}{})
	})
	api.Webhook(m.Signed(s.flags.Secret), "POST /repayments/{id}", s.debts, repaid)
	m.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `<!doctype html><title>Orders</title><link rel="icon" href="data:,">`)
	})

	// This is the recipe in docs/how-to/http.md.
	m.Signed(s.flags.Secret).HandleFunc("POST /events", func(w http.ResponseWriter, r *http.Request) {
		var cents int
		err := json.NewDecoder(r.Body).Decode(&cents)
		if err == nil {
			err = s.payments.Start(r.Context(), n, r.Header.Get("Webhook-Id"), cents)
		}
		if err != nil && !errors.Is(err, workflow.ErrReused) {
			m.WriteError(w, r, err)
		}
	})
	return m
}

func main() {
	var s service
	sums := persistence.NewState[int]("sum")
	s.add = persistence.Update(sums, "add", func(sum, n int) (int, error) { return sum + n, nil },
		func(sum int) int { return sum })
	s.read = persistence.Query(sums, "read", func(sum int, _ struct{}) (int, error) { return sum, nil })
	s.payments, s.debts = workflow.New("payment", s.bookPayment), workflow.New("debt", s.collectDebt)
	sums.Shards, s.payments.Shards, s.debts.Shards = 8, 8, 4

	entities := []sharding.Entity{sums, s.payments, s.debts}
	app.Main(holdfast.Config{Cluster: "orders", Entities: entities, HTTP: &holdfast.HTTP{Handler: s.routes}}, &s.flags)
}
