package wire

import (
	"fmt"
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	clusterv1 "github.com/holdfast-go/holdfast/proto/cluster/v1"
)

// MaxLoads is the largest number of shards in a load report.
const MaxLoads = 512

func loadToPB(r *placement.LoadReport) []*clusterv1.TypeLoad {
	if r == nil {
		return nil
	}
	byType := map[string]*clusterv1.TypeLoad{}
	var out []*clusterv1.TypeLoad
	of := func(name string) *clusterv1.TypeLoad {
		if byType[name] == nil {
			byType[name] = &clusterv1.TypeLoad{Type: name}
			out = append(out, byType[name])
		}
		return byType[name]
	}
	for _, s := range r.Shards[:min(len(r.Shards), MaxLoads)] {
		t := of(s.Type)
		t.Shards, t.Loads = append(t.Shards, uint32(s.Shard)), append(t.Loads, float32(s.Load))
	}

	for name, rest := range r.Rest {
		t := of(name)
		t.HasRest, t.Rest = true, float32(rest)
	}
	slices.SortFunc(out, func(a, b *clusterv1.TypeLoad) int {
		if a.Type < b.Type {
			return -1
		}
		return 1
	})
	return out
}

func loadFromPB(id member.NodeID, types []*clusterv1.TypeLoad) (*placement.LoadReport, error) {
	if len(types) == 0 {
		return nil, nil //nolint:nilnil // no report is not an error
	}
	r := &placement.LoadReport{Node: id, Rest: map[string]float64{}}
	for _, t := range types {
		if len(t.GetShards()) != len(t.GetLoads()) || len(r.Shards)+len(t.GetShards()) > MaxLoads {
			return nil, fmt.Errorf("wire: load of %q: %d shards with %d loads, at most %d together are allowed", t.GetType(), len(t.GetShards()), len(t.GetLoads()), MaxLoads)
		}
		for i, n := range t.GetShards() {
			if n >= placement.MaxShards {
				return nil, fmt.Errorf("wire: load of %q: shard %d is over the bound of %d", t.GetType(), n, placement.MaxShards)
			}
			r.Shards = append(r.Shards, placement.ShardLoad{Key: placement.Key{Type: t.GetType(), Shard: int(n)}, Load: float64(t.GetLoads()[i])})
		}
		if t.GetHasRest() {
			r.Rest[t.GetType()] = float64(t.GetRest())
		}
	}
	return r, nil
}
