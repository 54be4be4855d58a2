//go:build system

package api_test

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// A message that is resent after three days counts once, whatever the store's retention period is.
func TestWebhookResentAfterDays(t *testing.T) {
	const day = 24 * time.Hour
	debts := workflow.New("debt", func(ctx context.Context, w *workflow.Run, _ struct{}) (sum int, err error) {
		for p := (paid{}); p.Cents != 1 && err == nil; sum += p.Cents {
			p, err = payment.Receive(ctx, w, 30*day)
		}
		return sum, err
	})

	for _, tt := range []struct {
		retention time.Duration
		want      int
	}{{day, 121}, {7 * day, 121}} {
		t.Run(fmt.Sprint(tt.retention), func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "journal.db")
			// The days pass before the second cluster starts, because an idle store is much cheaper to simulate.
			for _, after := range []time.Duration{0, 76 * time.Hour} {
				var store *sqlite.Store
				cfg := holdfasttest.Config{
					Runs: 1, Nodes: 1, Entities: []sharding.Entity{debts},
					Configure: func(_ int, c *holdfast.Config) { c.Journal = store },
					Setup: func(ctx context.Context, env *holdfasttest.Env) (err error) {
						if store, err = sqlite.Open(ctx, sqlite.Config{Path: path, Retention: tt.retention}); err != nil {
							return err
						}
						env.Defer(store.Close)
						time.Sleep(after)
						return nil
					},
				}
				holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
					m := quietMux(c.Node(0))
					api.Webhook(m.Signed(secret), "POST /payments/{id}", debts, payment)
					deliver := func(id string, cents int) {
						q := request{"POST", "/payments/1", asJSON, fmt.Sprintf(`{"cents":%d}`, cents), 204, ""}
						q.send(t, m, signature(t, secret, id, q.body, time.Now())...)
					}
					if err := debts.Start(c.Context(), c, "1", struct{}{}); err != nil {
						c.Fatal(err)
					}

					deliver(fmt.Sprint("new-", after), 10)
					time.Sleep(10 * time.Minute) // the store deletes expired records
					deliver("resent", 100)
					if after == 0 {
						return
					}
					deliver("last", 1)
					if got, err := debts.Wait(c.Context(), c, "1"); got != tt.want {
						c.Errorf("got %d cents, %v, want %d", got, err, tt.want)
					}
				})
			}
		})
	}
}
