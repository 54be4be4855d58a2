package bench

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// BenchmarkValues measures what copying and checking values costs per command, on
// one node with a store in memory.
func BenchmarkValues(b *testing.B) {
	type vote struct {
		Voter string
		Count int
	}
	type poll struct{ Votes map[string]int }
	count := func(p poll) int { return len(p.Votes) }
	record := func(p poll, v vote) poll {
		if p.Votes == nil {
			p.Votes = map[string]int{}
		}
		p.Votes[v.Voter] = v.Count
		return p
	}
	errNegative := sharding.Reject("negative")

	plain := sharding.NewType[vote]("plain")
	flatPlain := sharding.Handle(plain, "vote", func(s *vote, v vote) (int, error) { *s = v; return 1, nil })
	flat := persistence.NewType("flat", func(_, v vote) vote { return v })
	flatEvent := persistence.Handle(flat, "vote", func(_, v vote) ([]vote, error) { return []vote{v}, nil }, func(v vote) int { return v.Count })
	events := persistence.NewType("events", record)
	events.SnapshotEvery = -1
	decide := func(_ poll, v vote) ([]vote, error) {
		if v.Count < 0 {
			return nil, errNegative
		}
		return []vote{v}, nil
	}
	mapEvent := persistence.Handle(events, "vote", decide, count)
	clean := persistence.NewType("clean", record)
	clean.SnapshotEvery, clean.CleanRejections = -1, true
	cleanEvent := persistence.Handle(clean, "vote", decide, count)
	states := persistence.NewState[poll]("states")
	mapState := persistence.Update(states, "vote", func(p poll, v vote) (poll, error) { return record(p, v), nil }, count)

	for _, tt := range []struct {
		name           string
		method         sharding.Method[vote, int]
		entries, count int
	}{
		{"flat-plain", flatPlain, 1, 1},
		{"flat-events", flatEvent, 1, 1},
		{"map-events", mapEvent, 10, 1},
		{"map-events", mapEvent, 1000, 1},
		{"map-rejected", mapEvent, 1000, -1},
		{"map-rejected-clean", cleanEvent, 1000, -1},
		{"map-state", mapState, 1000, 1},
	} {
		b.Run(fmt.Sprint(tt.name, "/", tt.entries), func(b *testing.B) {
			ctx, cancel := context.WithTimeout(b.Context(), time.Hour)
			defer cancel()
			node, err := holdfast.Start(ctx, holdfast.Config{
				Cluster: "values", Entities: []sharding.Entity{plain, flat, events, clean, states}, Journal: memory.New(),
				Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, DrainIdle: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
			})
			if err != nil {
				b.Fatal(err)
			}
			defer func() { _ = node.Shutdown(ctx) }()

			for i := range tt.entries {
				if _, err := tt.method.Ask(ctx, node, "a", vote{"voter-" + strconv.Itoa(i), 1}); err != nil {
					b.Fatal(err)
				}
			}

			b.ReportAllocs()
			for b.Loop() {
				if _, err := tt.method.Ask(ctx, node, "a", vote{"voter-0", tt.count}); (err != nil) != (tt.count < 0) {
					b.Fatal(err)
				}
			}
		})
	}
}
