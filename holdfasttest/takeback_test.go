package holdfasttest

import (
	"context"
	"encoding/json"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

type (
	units struct{ Amount int }
	cents struct{ Cents int }
)

// accounts is a release of a program that counts in units, or, from the next one on, in cents.
type accounts struct {
	persistence.Bindable
	pay sharding.Method[int, int] // takes and returns cents
}

func accountsInUnits() accounts {
	t := persistence.NewType("account", func(s, e units) units { return units{s.Amount + e.Amount} })
	persistence.Event[units](t, "paid")
	return accounts{t, persistence.Handle(t, "pay", func(_ units, n int) ([]units, error) { return []units{{n / 100}}, nil }, func(s units) int { return s.Amount * 100 })}
}

func accountsInCents(written bool) accounts {
	t := persistence.NewType("account", func(s, e cents) cents { return cents{s.Cents + e.Cents} })
	persistence.EventVersion(t, "paid", 2, func(_ uint16, payload []byte) (cents, error) {
		var old units
		err := json.Unmarshal(payload, &old)
		return cents{old.Amount * 100}, err
	})
	if written {
		persistence.WriteVersion(t, "paid", 1, func(c cents) ([]byte, error) { return json.Marshal(units{c.Cents / 100}) })
	}
	return accounts{t, persistence.Handle(t, "pay", func(_ cents, n int) ([]cents, error) { return []cents{{n}}, nil }, func(s cents) int { return s.Cents })}
}

func TestUnsafeRollbackIsDetected(t *testing.T) {
	slowtest.Skip(t)
	defer debug.SetGCPercent(debug.SetGCPercent(gcPercent)) // as Run does
	before := accountsInUnits()
	play := func(next accounts, rounds *int) string {
		return runOnce(t, Config{Entities: []sharding.Entity{before}}.withDefaults(), 1, func(c *Cluster) {
			sum := 0
			c.TakeBack([]sharding.Entity{next}, func(node int, updated bool) {
				pay := before.pay
				if updated {
					pay = next.pay
				}
				ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
				defer cancel()
				sum += 100
				if got, err := pay.Ask(ctx, c.Node(node), "a", 100); err != nil || got != sum {
					c.Errorf("got %d, %v, want %d", got, err, sum)
				}
				*rounds++
			})
		})
	}
	rounds := 0
	if failure := play(accountsInCents(true), &rounds); failure != "" || rounds != 3*(1+2+2+3+3+3) {
		t.Errorf("with WriteVersion: got %d calls and %s, want one by each node after each of 13 steps", rounds, failure)
	}

	got := play(accountsInCents(false), &rounds)
	for _, want := range []string{"the release of Config.Entities refuses", "account/a", `a "paid"`, "it has version 2, this program supports versions up to 1", "persistence.WriteVersion"} {
		if !strings.Contains(got, want) {
			t.Errorf("without it: got %s, want it to contain %q", got, want)
		}
	}
}
