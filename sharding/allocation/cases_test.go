package allocation_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/casetest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/sharding/allocation"
)

// The rows come from the behaviour of Akka and Pekko. Other rows of the same
// schema run when HOLDFAST_CASES names their directory. What testdata/README.md
// changes is named where it is asserted. Rows that ask for a decision go through
// placement.Plan, as in a cluster.

func readCases(t *testing.T, into any) {
	t.Helper()
	casetest.Read(t, "testdata", "allocation.json", into)
}

type caseMember struct{ Host, Status, Version string }

type caseRegion struct {
	Region string
	caseMember
	Shards []string
}

type leastShardRow struct {
	ID, Strategy, Op string
	Regions          []caseRegion
	Shard            string
	Cluster          *struct {
		Members     []caseMember
		Unreachable []string
	}
	AbsoluteLimit   int      `json:"absolute_limit"`
	RelativeLimit   float64  `json:"relative_limit"`
	Threshold       int      `json:"rebalance_threshold"`
	MaxSimultaneous int      `json:"max_simultaneous_rebalance"`
	InProgress      []string `json:"in_progress"`

	WantRegion       string   `json:"expect_region"`
	WantShards       []string `json:"expect_shards"`
	WantOrder        []string `json:"expect_order"`
	WantCounts       []int    `json:"expect_counts_after"`
	WantCountsSorted []int    `json:"expect_counts_after_sorted"`
}

func (r leastShardRow) strategy(t *testing.T) allocation.Strategy {
	t.Helper()
	s := allocation.LeastShard{AbsoluteLimit: r.AbsoluteLimit, RelativeLimit: r.RelativeLimit}
	switch r.Strategy {
	case "least-shard":
	case "least-shard-legacy":
		s = allocation.LeastShard{Threshold: max(1, r.Threshold), MaxSimultaneous: r.MaxSimultaneous}
	default:
		t.Fatalf("strategy %q is unknown", r.Strategy)
	}
	if err := s.Validate(); err != nil {
		t.Fatal(err)
	}
	return s
}

func statusOf(t *testing.T, name string) member.Status {
	t.Helper()
	s, ok := map[string]member.Status{
		"": member.Up, "Up": member.Up, "Joining": member.Joining, "Leaving": member.Leaving, "Exiting": member.Exiting,
		"Down": member.Down, "Removed": member.Removed,
		"WeaklyUp": member.Joining, "PreparingForShutdown": member.Up, "ReadyForShutdown": member.Up, // testdata/README.md
	}[name]
	if !ok {
		t.Fatalf("status %q is unknown", name)
	}
	return s
}

// scene is a cluster with one entity type, made from a row.
type scene struct {
	t       *testing.T
	table   *placement.Table
	members []member.Member
	silent  map[member.NodeID]bool
	numbers map[string]int // of shards, in the order of their names
	names   []string
	order   []string // of regions
}

// newScene makes regions in the order of the row, which is that of the addresses
// here, and their shards in the order of their assignment.
func newScene(t *testing.T, regions []caseRegion, inProgress []string, more ...string) *scene {
	t.Helper()
	s := &scene{t: t, silent: map[member.NodeID]bool{}, numbers: map[string]int{}}
	all := append(slices.Clone(inProgress), more...)
	for _, r := range regions {
		all = append(all, r.Shards...)
	}

	slices.SortFunc(all, byNumber)
	s.names = slices.Compact(all)
	for i, name := range s.names {
		s.numbers[name] = i
	}

	var rows []placement.Change
	for range s.names {
		rows = append(rows, placement.Change{Key: placement.Key{Type: "t", Shard: len(rows)}})
	}
	for _, name := range inProgress { // those of nobody are on their way as well
		rows[s.numbers[name]].Row = placement.Shard{State: placement.Moving, Owner: "elsewhere", Epoch: 1, Since: 1}
	}

	epoch := uint64(0)
	for i, r := range regions {
		id := member.NodeID(r.Region)
		s.order = append(s.order, r.Region)
		s.members = append(s.members, member.Member{
			Node: member.Node{ID: id, Addr: fmt.Sprintf("10.0.%d.%d:1", i/200, i%200)}, Status: statusOf(t, r.Status), AppVersion: r.Version,
		})
		for _, name := range r.Shards {
			epoch++
			row := placement.Shard{State: placement.Running, Owner: id, Epoch: epoch, Since: epoch}
			if slices.Contains(inProgress, name) {
				row.State = placement.Moving
			}
			rows[s.numbers[name]].Row = row
		}
	}

	if len(rows) == 0 {
		rows = append(rows, placement.Change{Key: placement.Key{Type: "t"}})
	}
	tab, err := placement.Load(rows)
	if err != nil {
		t.Fatal(err)
	}
	s.table = tab
	return s
}

func byNumber(a, b string) int {
	x, ex := strconv.Atoi(a)
	y, ey := strconv.Atoi(b)
	if ex == nil && ey == nil {
		return cmp.Compare(x, y)
	}
	return cmp.Compare(a, b)
}

func (s *scene) plan(with allocation.Strategy) placement.Decision {
	return placement.Plan(placement.Input{
		Table: s.table, Members: s.members, Suspended: func(id member.NodeID) bool { return s.silent[id] },
		Strategy: func(string) allocation.Strategy { return with },
	}, placement.Policy{MaxMoves: 1 << 20, MaxOps: 1 << 20})
}

// moves are the shards that a decision takes from their owners, and what regions
// count afterwards, in their order.
func (s *scene) moves(d placement.Decision) (shards []string, counts []int) {
	shards = []string{}
	at := map[member.NodeID]int{}
	for _, row := range s.table.Shards("t") {
		if row.Owner != "" {
			at[row.Owner]++
		}
	}

	for _, op := range d.Ops {
		if op.Kind != placement.BeginMove {
			continue
		}
		row, _ := s.table.Get(op.Key)
		at[row.Owner]--
		at[op.Node]++
		shards = append(shards, s.names[op.Key.Shard])
	}

	slices.SortFunc(shards, byNumber)
	for _, region := range s.order {
		counts = append(counts, at[member.NodeID(region)])
	}
	return shards, counts
}

func TestLeastShardCases(t *testing.T) {
	var file struct {
		Rows []leastShardRow `json:"least_shard_cases"`
	}
	readCases(t, &file)
	if len(file.Rows) == 0 {
		t.Fatal("no rows found in least_shard_cases")
	}

	for _, row := range file.Rows {
		t.Run(row.ID, func(t *testing.T) {
			switch row.Op {
			case "allocate":
				s := newScene(t, row.Regions, nil, row.Shard)
				d := s.plan(row.strategy(t))
				if i := slices.IndexFunc(d.Ops, func(op placement.Op) bool { return op.Key.Shard == s.numbers[row.Shard] }); i < 0 || string(d.Ops[i].Node) != row.WantRegion {
					t.Errorf("ops got %v, want %s at %s", d.Ops, row.Shard, row.WantRegion)
				}
			case "rebalance":
				checkRebalance(t, row)
			case "order":
				var nodes []allocation.Node
				for _, r := range row.Regions {
					nodes = append(nodes, allocation.Node{ID: member.NodeID(r.Region), Status: statusOf(t, r.Status), Version: r.Version, Shards: len(r.Shards)})
				}
				slices.SortStableFunc(nodes, allocation.Suitability)
				var got []string
				for _, n := range nodes {
					got = append(got, string(n.ID))
				}
				if !slices.Equal(got, row.WantOrder) {
					t.Errorf("order got %v, want %v", got, row.WantOrder)
				}
			default:
				t.Fatalf("op %q is unknown", row.Op)
			}
		})
	}
}

func checkRebalance(t *testing.T, row leastShardRow) {
	t.Helper()
	s := newScene(t, row.Regions, row.InProgress)
	if row.Cluster != nil {
		known := map[string]int{}
		for i, r := range row.Regions {
			known[r.Host] = i
		}
		for _, m := range row.Cluster.Members {
			i, ok := known[m.Host]
			if !ok { // a member without a region
				i = len(s.members)
				s.members = append(s.members, member.Member{Node: member.Node{ID: member.NodeID("member " + m.Host), Addr: m.Host + ":1"}})
				known[m.Host] = i
			}
			s.members[i].Status, s.members[i].AppVersion = statusOf(t, m.Status), m.Version
		}

		for _, host := range row.Cluster.Unreachable {
			s.silent[s.members[known[host]].ID] = true
		}
	}

	shards, counts := s.moves(s.plan(row.strategy(t)))
	slices.SortFunc(row.WantShards, byNumber)
	if !slices.Equal(shards, row.WantShards) {
		t.Errorf("shards got %v, want %v", shards, row.WantShards)
	}
	if row.WantCounts != nil && !slices.Equal(counts, row.WantCounts) {
		t.Errorf("counts got %v, want %v", counts, row.WantCounts)
	}

	slices.Sort(counts)
	if row.WantCountsSorted != nil && !slices.Equal(counts, row.WantCountsSorted) {
		t.Errorf("counts got %v, want %v", counts, row.WantCountsSorted)
	}
}

// span reads "1..20 uniform", or a number.
func span(t *testing.T, v any) (lo, hi float64) {
	t.Helper()
	switch v := v.(type) {
	case float64:
		return v, v
	case string:
		text, _, _ := strings.Cut(v, " ")
		a, b, ok := strings.Cut(text, "..")
		if !ok {
			b = a
		}
		lo, err1 := strconv.ParseFloat(a, 64)
		hi, err2 := strconv.ParseFloat(b, 64)
		if err1 == nil && err2 == nil {
			return lo, hi
		}
	}
	t.Fatalf("%v is no range", v)
	return 0, 0
}

func TestLeastShardEvensOutWithinTheRoundsOfTheRows(t *testing.T) {
	slowtest.Skip(t)
	var file struct {
		Rows []struct {
			ID         string
			Regions    any
			Shards     any `json:"shards_per_region"`
			Iterations int
			Absolute   any `json:"absolute_limit"`
			Relative   any `json:"relative_limit"`
			MaxRounds  int `json:"max_rounds"`
		} `json:"random_properties"`
	}
	readCases(t, &file)
	if len(file.Rows) == 0 {
		t.Fatal("no rows found in random_properties")
	}

	for _, row := range file.Rows {
		t.Run(row.ID, func(t *testing.T) {
			const seed = 8
			rng := rand.New(rand.NewPCG(seed, 0))
			within := func(v any) int {
				lo, hi := span(t, v)
				return int(lo) + rng.IntN(int(hi-lo)+1)
			}
			for range max(10, row.Iterations) {
				lo, hi := span(t, row.Relative)
				with := allocation.LeastShard{AbsoluteLimit: within(row.Absolute), RelativeLimit: lo + rng.Float64()*(hi-lo)}
				var regions []caseRegion
				total := 0
				for i := range within(row.Regions) {
					r := caseRegion{Region: fmt.Sprintf("R%03d", i)}
					for range within(row.Shards) {
						total++
						r.Shards = append(r.Shards, fmt.Sprintf("%05d", total))
					}
					regions = append(regions, r)
				}

				if total == 0 {
					continue
				}
				s := newScene(t, regions, nil)
				for round := 0; ; round++ {
					_, counts := s.moves(placement.Decision{})
					if slices.Max(counts)-slices.Min(counts) <= 1 {
						break
					}
					if round == row.MaxRounds {
						t.Fatalf("seed %d: not even after %d rounds with %+v: %v", seed, round, with, counts)
					}
					s.arrive(s.plan(with), uint64(1000*(round+1)))
				}
			}
		})
	}
}

// arrive carries moves out.
func (s *scene) arrive(d placement.Decision, index uint64) {
	s.t.Helper()
	all := func(member.NodeID) bool { return true }
	s.table.Apply(index, d.Ops, all)
	for i, row := range s.table.Shards("t") {
		if row.State == placement.Moving {
			key := placement.Key{Type: "t", Shard: i}
			s.table.Apply(index+1, []placement.Op{{Kind: placement.Release, Key: key, Epoch: row.Epoch}, {Kind: placement.Assign, Key: key, Node: row.To}}, all)
		}
	}
}

type hashRow struct {
	ID, Op       string
	Regions      []string
	Allocations  map[string][]string
	Limit        int      `json:"rebalance_limit"`
	InProgress   []string `json:"in_progress"`
	Cluster      string
	Want         map[string]string `json:"expect"`
	WantToRemove []string          `json:"expect_shards"`
}

// onTheRing makes regions at the addresses that the rows' ring has, and shards
// that have the numbers of their names.
func onTheRing(t *testing.T, regions []string, allocations map[string][]string, inProgress []string) *scene {
	t.Helper()
	s := &scene{t: t, silent: map[member.NodeID]bool{}, numbers: map[string]int{}, order: regions}
	rows := make([]placement.Change, 64)
	for i := range rows {
		rows[i].Key = placement.Key{Type: "t", Shard: i}
		s.names = append(s.names, strconv.Itoa(i))
	}

	if allocations != nil { // shards that nobody needs are not unassigned
		for i := range rows {
			rows[i].Row = placement.Shard{State: placement.Running, Owner: "elsewhere", Epoch: 1, Since: 1}
		}
	}

	for _, name := range regions {
		s.members = append(s.members, member.Member{Node: member.Node{ID: member.NodeID(name), Addr: ringAddr(t, name)}, Status: member.Up})
		for i, shard := range allocations[name] {
			row := placement.Shard{State: placement.Running, Owner: member.NodeID(name), Epoch: uint64(i + 1), Since: uint64(i + 1)}
			if slices.Contains(inProgress, shard) {
				row.State = placement.Moving
			}
			n, err := strconv.Atoi(shard)
			if err != nil || n >= len(rows) {
				t.Fatalf("shard %q is not a number below %d", shard, len(rows))
			}
			rows[n].Row = row
		}
	}

	tab, err := placement.Load(rows)
	if err != nil {
		t.Fatal(err)
	}
	s.table = tab
	return s
}

func ringAddr(t *testing.T, region string) string {
	t.Helper()
	if len(region) != 1 {
		t.Fatalf("region %q is not one letter", region)
	}
	return fmt.Sprintf("pekko://myapp@127.0.0.%d:252525", region[0]-'A'+1)
}

func TestConsistentHashCases(t *testing.T) {
	var file struct {
		Rows []hashRow `json:"consistent_hash_cases"`
	}
	readCases(t, &file)
	if len(file.Rows) == 0 {
		t.Fatal("no rows found in consistent_hash_cases")
	}

	for _, row := range file.Rows {
		t.Run(row.ID, func(t *testing.T) {
			with := allocation.ConsistentHash{Limit: row.Limit}
			switch row.Op {
			case "allocate":
				d := onTheRing(t, row.Regions, nil, nil).plan(with)
				for shard, want := range row.Want {
					i := slices.IndexFunc(d.Ops, func(op placement.Op) bool { return strconv.Itoa(op.Key.Shard) == shard })
					if i < 0 || string(d.Ops[i].Node) != want {
						t.Errorf("shard %s: got ops %v, want it at %s", shard, d.Ops, want)
					}
				}
			case "rebalance":
				s := onTheRing(t, slices.Sorted(maps.Keys(row.Allocations)), row.Allocations, row.InProgress)
				disturb(t, s, row.Cluster)
				got, _ := s.moves(s.plan(with))
				slices.SortFunc(row.WantToRemove, byNumber)
				if !slices.Equal(got, row.WantToRemove) {
					t.Errorf("shards got %v, want %v", got, row.WantToRemove)
				}
			default:
				t.Fatalf("op %q is unknown", row.Op)
			}
		})
	}
}

// disturb makes of the words of a row what they say of the cluster.
func disturb(t *testing.T, s *scene, words string) {
	t.Helper()
	last := &s.members[len(s.members)-1]
	for i := range s.members {
		if strings.Contains(words, "member "+string(s.members[i].ID)) {
			last = &s.members[i]
		}
	}

	switch {
	case words == "":
	case strings.Contains(words, "app versions"):
		s.members[0].AppVersion, last.AppVersion = "1.0.0", "1.0.1"
	case strings.Contains(words, "Joining"):
		last.Status = member.Joining
	case strings.Contains(words, "nreachable"):
		s.silent[last.ID] = true
	default:
		t.Fatalf("cluster %q is not understood", words)
	}
}

func TestExternalCases(t *testing.T) {
	var file struct {
		Rows []struct {
			ID, Op, Lookup, Shard, Requester string
			Want                             json.RawMessage `json:"expect"`
			WantRegion                       string          `json:"expect_region"`
			Allocations                      map[string][]string
			Desired                          map[string]string
			WantShards                       []string `json:"expect_shards"`
		} `json:"external_cases"`
	}
	readCases(t, &file)
	if len(file.Rows) == 0 {
		t.Fatal("no rows found in external_cases")
	}

	for _, row := range file.Rows {
		t.Run(row.ID, func(t *testing.T) {
			switch row.Op {
			case "client.shardLocations":
				// testdata/README.md: pins are columns of the table, which has none of a type that is not there.
				if rows := placement.NewTable().Shards("unknown"); len(rows) != 0 || string(row.Want) != "{}" {
					t.Errorf("got %v, want nothing", rows)
				}
			case "allocate":
				// testdata/README.md: nobody requests a shard. The requester is the node that the
				// shard would go to without a pin: the one with the fewest shards.
				s := newScene(t, []caseRegion{{Region: "X", Shards: []string{"full"}}, {Region: row.Requester}}, nil, "wanted")
				pin := member.NodeID("")
				if strings.Contains(row.Lookup, "address") {
					pin = "gone"
				}
				if strings.Contains(row.Lookup, "registered region X") {
					pin = "X"
				}
				key := placement.Key{Type: "t", Shard: s.numbers["wanted"]}
				s.table.Apply(9, []placement.Op{{Kind: placement.Pin, Key: key, Node: pin}}, nil)
				d := s.plan(allocation.External{})
				if len(d.Ops) != 1 || string(d.Ops[0].Node) != row.WantRegion {
					t.Errorf("ops got %v, want the shard at %s", d.Ops, row.WantRegion)
				}
			case "rebalance":
				var regions []caseRegion
				for _, name := range slices.Sorted(maps.Keys(row.Allocations)) {
					regions = append(regions, caseRegion{Region: name, Shards: row.Allocations[name]})
				}
				s := newScene(t, regions, nil)
				for shard, node := range row.Desired {
					if i, ok := s.numbers[shard]; ok {
						s.table.Apply(9, []placement.Op{{Kind: placement.Pin, Key: placement.Key{Type: "t", Shard: i}, Node: member.NodeID(node)}}, nil)
					}
				}
				if got, _ := s.moves(s.plan(allocation.External{})); !slices.Equal(got, row.WantShards) {
					t.Errorf("shards got %v, want %v", got, row.WantShards)
				}
			default:
				t.Fatalf("op %q is unknown", row.Op)
			}
		})
	}
}
