package persistence_test

import (
	"context"
	"fmt"
	"math/big"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestCleanRejections(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name                     string
		declared, checked, dirty bool
		wantSeats, wantProblems  int
	}{
		{"reverted by default", false, true, true, 1, 0},
		{"not compared in production", true, false, true, 2, 0},
		{"reported in tests", true, true, true, 1, 1},
		{"true declaration", true, true, false, 1, 0},
	} {
		shows := persistence.NewState[map[string]bool]("show")
		shows.CleanRejections = tt.declared
		take := persistence.Update(shows, "take", func(seats map[string]bool, seat string) (map[string]bool, error) {
			if seats == nil {
				return map[string]bool{seat: true}, nil
			}
			if tt.dirty {
				seats[seat] = true
			}
			return nil, sharding.Reject("sold-out")
		}, func(seats map[string]bool) int { return len(seats) })
		count := persistence.Query(shows, "count", func(seats map[string]bool, _ struct{}) (int, error) { return len(seats), nil })
		var found []error
		var o persistence.BindOptions
		if tt.checked {
			o.Check = func(problem error) { found = append(found, problem) }
		}

		n := newNodeWith(t, "node-1", shows, memory.New(), 1, o)
		for i := range 2 {
			if _, err := take.Ask(context.Background(), n, "a", fmt.Sprint(i)); (err == nil) != (i == 0) {
				t.Fatalf("%s: got %v for seat %d, want only the second seat to be rejected", tt.name, err, i)
			}
		}

		if got, err := count.Ask(context.Background(), n, "a", struct{}{}); got != tt.wantSeats || err != nil {
			t.Errorf("%s: got %d seats, %v; want %d", tt.name, got, err, tt.wantSeats)
		}
		if len(found) != tt.wantProblems || (len(found) > 0 && !strings.Contains(found[0].Error(), "CleanRejections")) {
			t.Errorf("%s: got the problems %v, want %d", tt.name, found, tt.wantProblems)
		}
	}
}

// The checks of the test kits accept the same values as production code.
func TestChecksAcceptNormalizedValues(t *testing.T) {
	t.Parallel()
	type priced struct {
		Price pgtype.Numeric
		Tags  *[]string
	}
	items := persistence.NewType("item", func(_, e priced) priced {
		e.Price = pgtype.Numeric{Int: new(big.Int).Mul(e.Price.Int, big.NewInt(100)), Exp: e.Price.Exp, Valid: true}
		return e
	})
	items.SnapshotEvery = 1
	set := persistence.Handle(items, "set", func(_ priced, cents int64) ([]priced, error) {
		return []priced{{pgtype.Numeric{Int: big.NewInt(cents), Valid: true}, new([]string)}}, nil
	}, func(p priced) int { return len(*p.Tags) })
	store := memory.New()
	n := newNodeWith(t, "node-1", items, store, 1, persistence.BindOptions{Check: func(problem error) { t.Error(problem) }})
	for _, cents := range []int64{1200, 1201} {
		if _, err := set.Ask(context.Background(), n, "a", cents); err != nil {
			t.Fatal(err)
		}
	}

	if err := items.Verify(context.Background(), store, "a"); err != nil {
		t.Error(err)
	}
}
