package changes_test

import (
	"context"
	"errors"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/record/mark"
	holdfastrelease "github.com/holdfast-go/holdfast/internal/record/release"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// deployCounter stores one entity, and returns the release that has done so.
func deployCounter(w *world) holdfast.Config {
	counters := persistence.NewType("counter", func(sum, n int) int { return sum + n })
	add := persistence.Handle(counters, "add", func(_, n int) ([]int, error) { return []int{n}, nil }, func(sum int) int { return sum })
	w.deploy(release(counters), func(ctx context.Context, n *holdfast.Node) { must(add.Ask(ctx, n, "a", 1)) })
	return release(counters)
}

func TestStoreOfAnotherCluster(t *testing.T) {
	inWorld(t, func(w *world) {
		cfg := deployCounter(w)
		cfg.Cluster = "staging"
		if got, out := w.failures(w.Context(), cfg, holdfast.CheckOptions{}); got != "counter/startup/cluster" {
			w.Errorf("got the failures %q, want the cluster:\n%s", got, out)
		}
		if _, ok := errors.AsType[*journal.ForeignError](w.try(cfg, nil)); !ok {
			w.Error("got no ForeignError from the node, want one")
		}
	})
}

// A node and CheckStore accept a store whose oldest release is this one, and reject one that requires the next.
func TestOldestReleaseOfStore(t *testing.T) {
	inWorld(t, func(w *world) {
		cfg := deployCounter(w)
		for version, want := range []string{"", "journal/startup/store"} {
			oldest := journal.Claim{Generation: holdfastrelease.Number + uint64(version)}
			if _, swapped, err := w.store.SwapClaim(w.Context(), mark.FormatRow, uint64(version), oldest); !swapped {
				w.Fatalf("cannot write the row: %v", err)
			}

			if got, out := w.failures(w.Context(), cfg, holdfast.CheckOptions{}); got != want {
				w.Errorf("release %d: got the failures %q, want %q:\n%s", oldest.Generation, got, want, out)
			}
			err := w.try(cfg, nil)
			if (want == "" && err != nil) || (want != "" && !errors.Is(err, mark.ErrNewerFormat)) {
				w.Errorf("release %d: got %v from the node, want an error only with the failure %q", oldest.Generation, err, want)
			}
		}
	})
}
