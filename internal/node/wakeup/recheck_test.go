package wakeup

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

func TestRechecksAfterChanges(t *testing.T) {
	shard := func(entityType string, s placement.State) table.Delta {
		return table.Delta{Shards: []placement.Change{{Key: placement.Key{Type: entityType}, Row: placement.Shard{State: s}}}}
	}
	status := func(s member.Status) table.Delta {
		return table.Delta{Members: []member.Member{{Status: s}}}
	}
	released, assigned := shard("account", placement.Unassigned), shard("account", placement.Running)
	once := []int64{0, 100, 1000, 5000, 15000}
	for name, c := range map[string]struct {
		first, second table.Delta
		apart         time.Duration
		want          []int64 // milliseconds
	}{
		"another type":     {shard("order", placement.Unassigned), shard("order", placement.Running), 0, nil},
		"planned move":     {status(member.Leaving), shard("account", placement.Moving), 0, nil},
		"quick move":       {released, assigned, 10 * time.Millisecond, once},
		"slow move":        {released, assigned, time.Second / 2, []int64{0, 100, 1000, 1100, 2000, 6000, 16000}},
		"down and removed": {status(member.Down), status(member.Removed), time.Minute, once},
		"only removed":     {status(member.Exiting), status(member.Removed), 0, once},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var got []int64
				began := time.Now()
				r := New(nil, nil, func(string) { got = append(got, time.Since(began).Milliseconds()) }, nil)
				r.inboxes["account"] = &inbox{}
				go func() { _ = r.Run(t.Context()) }()
				r.TableChanged(c.first)
				time.Sleep(c.apart)
				r.TableChanged(c.second)
				time.Sleep(time.Hour)
				synctest.Wait()
				if !slices.Equal(got, c.want) {
					t.Errorf("got reads at %v ms, want %v", got, c.want)
				}
			})
		})
	}
}
