package growth

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// This file uses only the public API, so that it can be copied into an earlier release for comparison.

// memberBytes is the encoded size of a roster's member.
const memberBytes = 50

type (
	roster struct {
		Members map[string]rosterEntry
		Visits  int
	}
	rosterEntry struct {
		Note string `json:",omitempty"`
	}
	// visit adds members to a roster. A negative number is rejected.
	visit struct{ Joining int }
)

func (r roster) apply(v visit) roster {
	if r.Members == nil {
		r.Members = map[string]rosterEntry{}
	}
	for range v.Joining {
		r.Members[fmt.Sprintf("%033d", len(r.Members))] = rosterEntry{}
	}
	r.Visits++
	return r
}

type rosters struct {
	*persistence.Type[roster, visit]
	// visit replies with the number of members.
	visit sharding.Method[visit, int]
}

func newRosters(apply func(roster, visit) roster) rosters {
	t := persistence.NewType("roster", apply)
	t.Shards = 2
	return rosters{t, persistence.Handle(t, "visit", func(_ roster, v visit) ([]visit, error) {
		if v.Joining < 0 {
			return nil, sharding.Reject("negative")
		}
		return []visit{v}, nil
	}, func(r roster) int { return len(r.Members) })}
}

// fill grows a roster to a size in bytes, with 100 events whose command IDs are their numbers.
func (r rosters) fill(ctx context.Context, n *holdfast.Node, id string, size int) error {
	_, err := r.visit.Ask(ctx, n, id, visit{size / memberBytes})
	for i := 1; i < 100 && err == nil; i++ {
		_, err = r.visit.Ask(sharding.CommandID(ctx, fmt.Sprint(i)), n, id, visit{})
	}
	return err
}

// BenchmarkLargeState measures the calls of one entity in a journal in memory. A load is measured at different
// distances from the latest snapshot, also with an Apply that copies its map.
func BenchmarkLargeState(b *testing.B) {
	for _, kB := range []int{1, 100, 1000} {
		for _, operation := range []string{"command", "rejection", "duplicate", "load", "load-copying"} {
			b.Run(fmt.Sprintf("%dkB/%s", kB, operation), func(b *testing.B) { benchmarkRoster(b, kB*1000, operation) })
		}
	}
}

func benchmarkRoster(b *testing.B, size int, operation string) {
	ctx, store := b.Context(), memory.New()
	r := newRosters(func(r roster, v visit) roster {
		if operation == "load-copying" {
			r.Members = maps.Clone(r.Members)
		}
		return r.apply(v)
	})
	n, err := holdfast.Start(ctx, holdfast.Config{
		Cluster: "growth", Entities: []sharding.Entity{r.Type}, Journal: store, Logger: slog.New(slog.DiscardHandler),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
	})
	if err != nil {
		b.Fatal(err)
	}

	err = r.fill(ctx, n, "a", size)
	for i := 0; b.Loop() && err == nil; i++ {
		switch operation {
		case "command":
			_, err = r.visit.Ask(ctx, n, "a", visit{})
		case "rejection":
			if _, got := r.visit.Ask(ctx, n, "a", visit{-1}); sharding.CodeOf(got) != sharding.Rejected {
				b.Fatalf("got %v, want a rejection", got)
			}
		case "duplicate":
			_, err = r.visit.Ask(sharding.CommandID(ctx, fmt.Sprint(1+i%99)), n, "a", visit{})
		default:
			b.StopTimer()
			for k := 0; k < 7+size/3000 && err == nil; k++ {
				_, err = r.visit.Ask(ctx, n, "a", visit{})
			}
			b.StartTimer()
			if err == nil {
				_, err = r.Load(ctx, store, "a")
			}
		}
	}

	if err := errors.Join(err, n.Shutdown(ctx)); err != nil {
		b.Fatal(err)
	}
}
