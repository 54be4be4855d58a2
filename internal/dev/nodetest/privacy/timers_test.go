package privacy_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/sharding"
)

// A transferred timer brings a secret to a durable entity. The move stores no copy of it, and AfterCall receives it
// only with the requests that contain it.
func TestEraseAfterTransferredTimer(t *testing.T) {
	slowtest.Skip(t)
	profiles := persistence.NewState[string]("profile")
	save := persistence.Update(profiles, "save", func(_, text string) (string, error) { return text, nil }, strings.Clone)
	erase := persistence.Erase(profiles, "erase", func(string, struct{}) ([]string, error) { return nil, nil }, strings.Clone)

	drafts := sharding.NewType[int]("draft")
	drafts.Handoff, drafts.TransferTimers, drafts.Remember = sharding.HandoffTransfer, true, true
	sharding.HandleContext(drafts, "flush", func(ctx context.Context, id string, _ *int, text string) (string, error) {
		return save.Ask(ctx, sharding.RouterOf(ctx), id, text)
	})
	edit := sharding.HandleContext(drafts, "edit", func(ctx context.Context, _ string, _ *int, text string) (int, error) {
		return 0, sharding.StartTimer(ctx, sharding.Timer{Name: "flush", After: time.Minute, Method: "flush", Request: text})
	})

	var revealed atomic.Int32
	configure := func(_ int, c *holdfast.Config) {
		c.StrictTenants = true
		c.AfterCall = func(_ context.Context, c sharding.FinishedCall) {
			if strings.Contains(fmt.Sprint(c), secret) {
				revealed.Add(1)
			}
		}
	}

	cfg := holdfasttest.Config{Runs: 1, Nodes: 2, Entities: []sharding.Entity{profiles, drafts}, Configure: configure}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		wantStored := func(when string, want bool) {
			if places := persistencetest.Find(c, secret, c.Journal()); (len(places) > 0) != want {
				c.Errorf("%s: got the secret in %q, want it to be stored: %v", when, places, want)
			}
		}

		faulttest.Must(edit.Ask(c.Context(), c, eve, secret))
		c.Replace(0)
		c.Replace(1)
		wantStored("after the move", false)

		time.Sleep(time.Minute)
		wantStored("after the timer", true)

		faulttest.Must(erase.Ask(c.Context(), c, eve, struct{}{}))
		c.Replace(0)
		c.Replace(1)
		time.Sleep(time.Minute)
		wantStored("after the erasure", false)
		if got := revealed.Load(); got != 3 {
			c.Errorf("got the secret in %d reports, want it in those of edit, flush and save", got)
		}
	})
}
