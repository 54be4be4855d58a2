package docs_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// This file tests the payout of how-to/workflows.md against simulated providers.

var flags = struct{ Provider string }{"https://provider.test"}

// Decision is the provider's response.
type Decision struct {
	Status string `json:"status"`
}

// send must return ErrDeclined only if nothing was paid. Its other errors are retried.
func send(ctx context.Context, idempotencyKey string, p Payout) (string, error) {
	d, err := api.Post[Decision](ctx, flags.Provider+"/payments", idempotencyKey, p)
	if e, ok := errors.AsType[*api.ServiceError](err); ok && e.Status == http.StatusPaymentRequired {
		return "", ErrDeclined
	}
	if err != nil {
		return "", errors.New(err.Error()) // unlike err, this is never permanent
	}

	switch d.Status {
	case "sent":
		return d.Status, nil
	case "declined":
		return "", ErrDeclined
	}
	return "", errors.New("the payment is not confirmed: " + d.Status)
}

const openingBalance, confirmation = 10_000, `{"status":"sent"}`

func runPayouts(t *testing.T, nodes int, f func(c *holdfasttest.Cluster)) {
	cfg := holdfasttest.Config{Runs: 1, Nodes: nodes, StrictRetries: true, Entities: []sharding.Entity{accounts, payouts}}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		faulttest.Must(move.Ask(c.Context(), c, "alice", Move{openingBalance}))
		f(c)
	})
}

// wantWithdrawn checks that exactly n payouts of 10 have left the account.
func wantWithdrawn(c *holdfasttest.Cluster, n int) {
	if got := openingBalance - faulttest.Must(read.Ask(c.Context(), c, "alice", struct{}{})).Balance; got != int64(10*n) {
		c.Errorf("got %d withdrawn, want %d", got, 10*n)
	}
}

func TestPayoutKeepsTotal(t *testing.T) {
	for _, declines := range []bool{false, true} {
		runPayouts(t, 3, func(c *holdfasttest.Cluster) {
			var sent sync.Map // by idempotency key
			c.Serve(flags.Provider, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if declines {
					w.WriteHeader(http.StatusPaymentRequired)
					return
				}
				_, repeated := sent.Swap(r.Header.Get("Idempotency-Key"), true)
				time.Sleep(30 * time.Millisecond)
				if !repeated {
					panic(http.ErrAbortHandler)
				}
				_, _ = fmt.Fprint(w, confirmation)
			}))
			faulttest.CancelAtEachStep(c, payouts, func(ctx context.Context, id string) (string, error) {
				return id, payouts.Start(ctx, c, id, Payout{"alice", 10})
			})

			paid := 0
			for range sent.Range {
				paid++
			}
			wantWithdrawn(c, paid)
			if paid == 0 && !declines {
				c.Error("nothing was paid")
			}
		})
	}
}

func TestPayoutWithTroubledProvider(t *testing.T) {
	pending := faulttest.Trouble{Name: "pending", Status: http.StatusOK, Body: `{"status":"pending"}`}
	runPayouts(t, 1, func(c *holdfasttest.Cluster) {
		for i, trouble := range append(faulttest.Troubles(), pending) {
			p := &faulttest.Provider{Trouble: trouble, Success: confirmation}
			c.Serve(flags.Provider, p)
			got, err := payouts.Run(c.Context(), c, trouble.Name, Payout{"alice", 10})
			if n := p.Count("/payments"); got != "sent" || n != 1 {
				c.Errorf("%s: got %q, %v and %d payments, want one", trouble.Name, got, err, n)
			}
			wantWithdrawn(c, i+1)
		}
	})
}

func TestPayoutRefundedAfterDecline(t *testing.T) {
	runPayouts(t, 1, func(c *holdfasttest.Cluster) {
		for status, body := range map[int]string{http.StatusPaymentRequired: "", http.StatusOK: `{"status":"declined"}`} {
			c.Serve(flags.Provider, &faulttest.Provider{Trouble: faulttest.Trouble{Status: status, Body: body}})
			if _, err := payouts.Run(c.Context(), c, fmt.Sprint(status), Payout{"alice", 10}); !errors.Is(err, ErrDeclined) {
				c.Errorf("status %d: got %v, want ErrDeclined", status, err)
			}
			wantWithdrawn(c, 0)
		}
	})
}

// The next owner's request arrives while the provider is still working on the crashed node's request.
func TestPayoutAfterCrashDuringPayment(t *testing.T) {
	const count = 12
	runPayouts(t, 3, func(c *holdfasttest.Cluster) {
		var paid sync.Map // by idempotency key; false while the payment is in progress
		c.Serve(flags.Provider, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			key := r.Header.Get("Idempotency-Key")
			if stored, repeated := paid.LoadOrStore(key, false); !repeated {
				time.Sleep(15 * time.Second)
				paid.Store(key, true)
			} else if done, _ := stored.(bool); !done {
				w.WriteHeader(http.StatusConflict)
				return
			}
			_, _ = fmt.Fprint(w, confirmation)
		}))
		for i := range count {
			faulttest.Must(i, payouts.Start(c.Context(), c, fmt.Sprint("p", i), Payout{"alice", 10}))
		}

		time.Sleep(200 * time.Millisecond)
		c.Kill(1)
		time.Sleep(time.Minute)
		c.Heal()

		for i := range count {
			if s := faulttest.Must(payouts.Status(c.Context(), c, fmt.Sprint("p", i))); s.Stage != workflow.Done {
				c.Errorf("%s: got the stage %s (%s), want done", s.ID, s.Stage, s.Why)
			}
		}
		payments := 0
		for range paid.Range {
			payments++
		}
		wantWithdrawn(c, payments)
	})
}
