package partition_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/partition"
	"github.com/holdfast-go/holdfast/sbr"
)

func timing() partition.Timing {
	return partition.Timing{
		Election: 2 * time.Second, SessionEnds: 3 * time.Second, ShardsMove: 3120 * time.Millisecond, Downed: 8120 * time.Millisecond,
		Hopeless: 2 * time.Second, GiveUp: 13 * time.Second, Patience: 20 * time.Second,
	}
}

// summary returns each side as "name: fate (verdict rule)".
func summary(s partition.Simulation) string {
	var sides []string
	for _, o := range s.Outcomes {
		text := fmt.Sprintf("%s: %v (%v %s)", o.Name, o.Fate, o.Judgement.Verdict, o.Judgement.Reason.Rule)
		if o.AfterAbdication {
			text += " after abdication"
		}
		if o.AfterLease {
			text += " after the lease"
		}
		sides = append(sides, text)
	}
	return strings.Join(sides, "; ")
}

func TestSimulationPredictsSurvivor(t *testing.T) {
	abcde := crew("a@10.0.0.1/1a", "b@10.0.0.2/1b", "c@10.0.0.3/1c", "d@10.0.0.4/1a", "e@10.0.0.5/1b")
	for _, tt := range []struct {
		name       string
		members    []sbr.Member
		voters     string // "" means all
		strategy   sbr.Strategy
		expression string
		change     func(*partition.Cluster)
		want       string
		survivors  int
		conclusion string
	}{
		{
			name: "nothing is cut", members: abcde, expression: "*",
			want: "*: goes-on (continue everybody-reachable)", survivors: 1, conclusion: "all members reach each other: nothing happens",
		},
		{
			name: "a member that is already down is ignored", members: append(crew("x@10.0.0.9//down"), abcde[:2]...), voters: "ab", expression: "*",
			strategy: sbr.DownAll{},
			want:     "*: goes-on (continue everybody-reachable)", survivors: 1, conclusion: "nothing happens",
		},
		{
			name: "a zone of three is cut off", members: abcde, expression: "1a|1b,1c",
			want: "1a: stops (stop others-may-have-quorum); 1b,1c: goes-on (continue voter-quorum)", survivors: 1, conclusion: "1b,1c keeps running with 3 of 5 voters; all others stop",
		},
		{
			name: "three zones, each cut off", members: abcde, expression: "1a|1b|1c",
			want: "1a: stops (stop others-may-have-quorum); 1b: stops (stop others-may-have-quorum); 1c: stops (stop others-may-have-quorum)", survivors: 0,
			conclusion: "no side keeps running: all nodes stop, and their replacements form a new cluster when the old voters are proved dead or have been silent for 20s",
		},
		{
			name: "a zone dies with proof", members: abcde, expression: "dead:1b|*",
			want: "*: goes-on (continue voter-quorum)", survivors: 1, conclusion: "* keeps running with 3 of 5 voters",
		},
		{
			name: "two of three die with proof, and loss is not allowed", members: abcde[:3], expression: "a|dead:b,c",
			want: "a: stops (stop fewer-than-half-of-the-voters)", survivors: 0,
		},
		{
			name: "two of three die with proof, and loss is allowed", members: abcde[:3], expression: "a|dead:b,c",
			change: func(c *partition.Cluster) { c.AllowLossy = true },
			want:   "a: contends (may-force fewer-than-half-of-the-voters)", survivors: 1, conclusion: "a claims the next generation and keeps running; all others stop",
		},
		{
			name: "two of three vanish without proof", members: abcde[:3], expression: "a|gone:b,c",
			change: func(c *partition.Cluster) { c.AllowLossy = true },
			want:   "a: stops (stop others-may-have-quorum)", survivors: 0,
		},
		{
			name: "the same, and the claim has a lease", members: abcde[:3], expression: "a|gone:b,c",
			change: func(c *partition.Cluster) { c.AllowLossy, c.Timing.Lease = true, time.Minute },
			want:   "a: contends (may-force fewer-than-half-of-the-voters) after the lease", survivors: 1, conclusion: "a claims the next generation and keeps running; all others stop",
		},
		{
			name: "the leader of the others renews its lease", members: abcde, expression: "1a|*",
			change: func(c *partition.Cluster) { c.AllowLossy, c.Timing.Lease = true, time.Minute },
			want:   "1a: stops (stop others-may-have-quorum); *: goes-on (continue voter-quorum)", survivors: 1,
		},
		{
			name: "two nodes, cut", members: abcde[:2], expression: "a|b",
			want: "a: contends (may-force half-of-the-voters); b: contends (may-force half-of-the-voters)", survivors: 1,
			conclusion: "a and b claim the next generation on the same row: one wins and keeps running, the others stop with exit code 17; a tries first",
		},
		{
			name: "two nodes without a store, cut", members: abcde[:2], expression: "a|b",
			change: func(c *partition.Cluster) { c.Store = false },
			want:   "a: stops (stop no-store); b: stops (stop no-store)", survivors: 0,
		},
		{
			name: "two nodes without a store, one dead", members: abcde[:2], expression: "a|dead:b",
			change: func(c *partition.Cluster) { c.Store = false },
			want:   "a: contends (may-force half-of-the-voters)", survivors: 1, conclusion: "a keeps running without a store",
		},
		{
			name: "fewer members with more voters", members: abcde, voters: "abc", expression: "a,b|*",
			want: "a,b: goes-on (continue voter-quorum); *: stops (stop others-may-have-quorum)", survivors: 1,
		},
		{
			name: "a voter that is down counts for no side", members: append(crew("x@10.0.0.9//down"), abcde[:2]...), voters: "abx", expression: "a|b",
			want: "a: stops (stop others-may-have-quorum); b: stops (stop others-may-have-quorum)", survivors: 0,
		},
		{
			name: "the quorum is too small for static-quorum", members: abcde, voters: "abc", expression: "a,b|*", strategy: sbr.StaticQuorum{QuorumSize: 3},
			want: "a,b: stops (stop no-quorum); *: stops (stop fewer-than-half-of-the-voters) after abdication", survivors: 0,
		},
		{
			name: "strict keep-oldest: the others abdicate, and then the oldest claims", members: abcde, expression: "a,b|*", strategy: sbr.KeepOldest{Strict: true},
			change: func(c *partition.Cluster) { c.AllowLossy = true },
			want:   "a,b: contends (may-force fewer-than-half-of-the-voters) after abdication; *: stops (stop oldest-elsewhere)", survivors: 1,
		},
		{
			name: "strict keep-oldest without AllowLossy: no side survives", members: abcde, expression: "a,b|*", strategy: sbr.KeepOldest{Strict: true},
			want: "a,b: stops (stop fewer-than-half-of-the-voters) after abdication; *: stops (stop oldest-elsewhere)", survivors: 0,
		},
		{
			name: "down-all", members: abcde, expression: "1a|*", strategy: sbr.DownAll{},
			want: "1a: stops (stop down-all); *: stops (stop down-all)", survivors: 0,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p, err := partition.Parse(tt.expression)
			if err != nil {
				t.Fatal(err)
			}
			c := partition.Cluster{Members: tt.members, Voters: all(tt.members), Store: true, Timing: timing()}
			if tt.voters != "" {
				c.Voters = nil
				for _, r := range tt.voters {
					c.Voters = append(c.Voters, member.NodeID(r))
				}
			}

			if tt.change != nil {
				tt.change(&c)
			}
			got, err := partition.Simulate(tt.strategy, c, p)
			if err != nil {
				t.Fatal(err)
			}
			if summary(got) != tt.want || got.Survivors != tt.survivors {
				t.Errorf("got %d survivors of\n%s, want %d of\n%s", got.Survivors, summary(got), tt.survivors, tt.want)
			}
			if !strings.Contains(got.Conclusion, tt.conclusion) {
				t.Errorf("conclusion got %q, want %q in it", got.Conclusion, tt.conclusion)
			}
		})
	}
}

func TestEventTimeline(t *testing.T) {
	members := crew("a@10.0.0.1/1a", "b@10.0.0.2/1b", "c@10.0.0.3/1c", "d@10.0.0.4/1a")
	for _, tt := range []struct {
		expression string
		strategy   sbr.Strategy
		lossy      bool
		want       string
	}{
		{"a|*", nil, false, `a
+3s its sessions expire: commands are refused, and /ready answers 503
+13s its nodes stop with exit code 11 and are replaced, unless they reconnect in time
*
+2s elects a leader in place of a, usually sooner
+3.12s takes over the shards of 1 member elsewhere; nodes that reconnect in time keep their shards
+8.12s downs 1 member elsewhere; nodes that reconnect in time stay
`},
		{"dead:a|gone:d|*", nil, false, `*
+0s downs 1 member proved dead, and takes the shards over
+2s elects a leader in place of a, usually sooner
+3.12s takes over the shards of 1 member elsewhere; nodes that reconnect in time keep their shards
+8.12s downs 1 member elsewhere; nodes that reconnect in time stay
`},
		{"dead:a,b|*", nil, false, `*
+2s its voters (1) stop with exit code 11 and are replaced: too few voters remain to elect a leader
+3s its sessions expire: commands are refused, and /ready answers 503
+3.5s its other nodes (1) stop with exit code 11 and are replaced
`},
		{"dead:a,b|*", nil, true, `*
+0s claims the next generation; it may lose the last moves of shards, and executes nothing until the old sessions have expired
+3.12s executes again if it won the claim
`},
		{"a,b|c,d", sbr.LeaseMajority{}, true, `a,b
+3s its sessions expire: commands are refused
+3s claims the next generation
c,d
+3s its sessions expire: commands are refused
+5s claims the next generation
`},
		{"a|*", sbr.KeepOldest{Strict: true}, true, `a
+3s its sessions expire: commands are refused
+8.12s claims the next generation, and the other side has abdicated; it may lose the last moves of shards, and executes nothing until the old sessions have expired
+11.24s executes again if it won the claim
*
+8.12s the strategy stops this side although it has the quorum: its nodes stop with exit code 18, and it gives up its generation in the store
`},
		{"*", nil, false, "*\n"},
	} {
		p, err := partition.Parse(tt.expression)
		if err != nil {
			t.Fatal(err)
		}
		c := partition.Cluster{
			Members: members, Voters: all(members)[:3], Leader: "a", Store: true, AllowLossy: tt.lossy, Timing: timing(),
		}
		if tt.expression == "a,b|c,d" {
			c.Voters = all(members)
		}

		got, err := partition.Simulate(tt.strategy, c, p)
		if err != nil {
			t.Fatal(err)
		}
		var text strings.Builder
		for _, o := range got.Outcomes {
			fmt.Fprintln(&text, o.Name)
			for _, e := range o.Events {
				fmt.Fprintf(&text, "+%v %s\n", e.At, e.What)
			}
		}

		if text.String() != tt.want {
			t.Errorf("%s, got:\n%swant:\n%s", tt.expression, text.String(), tt.want)
		}
	}
}

func TestInvalidClusterIsRefused(t *testing.T) {
	members := crew("a@10.0.0.1", "b@10.0.0.2")
	p, err := partition.Parse("a|b")
	if err != nil {
		t.Fatal(err)
	}

	for _, tt := range []struct {
		name     string
		c        partition.Cluster
		strategy sbr.Strategy
		want     []string
	}{
		{"no members", partition.Cluster{}, nil, []string{"there are no members"}},
		{"no voters", partition.Cluster{Members: members}, nil, []string{"there are no voters: name at least one"}},
		{"one id twice", partition.Cluster{Members: append(members, members[0]), Voters: []member.NodeID{"a"}}, nil, []string{"member a is listed twice"}},
		{
			"strangers and twins vote",
			partition.Cluster{Members: members, Voters: []member.NodeID{"a", "z", "a"}},
			sbr.StaticQuorum{},
			[]string{"voter z is not a member", "voter a is listed twice", "quorum-size is 0"},
		},
	} {
		_, err := partition.Simulate(tt.strategy, tt.c, p)
		for _, want := range tt.want {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q in it", tt.name, err, want)
			}
		}
	}
}

// TestAtMostOneSideSurvives tries every partition of up to six members with every
// strategy, with sides that are dead or gone, and members of every status.
func TestAtMostOneSideSurvives(t *testing.T) {
	slowtest.Skip(t)
	rnd := rand.New(rand.NewPCG(11, 12))
	statuses := []member.Status{member.Up, member.Up, member.Up, member.Up, member.Joining, member.Leaving, member.Exiting, member.Down}
	fates := map[string]int{}
	checked := 0
	for n := 1; n <= 6; n++ {
		strategies := []sbr.Strategy{
			nil,
			sbr.KeepMajority{Role: "r"},
			sbr.StaticQuorum{QuorumSize: n/2 + 1},
			sbr.StaticQuorum{QuorumSize: 1, Role: "r"},
			sbr.KeepOldest{},
			sbr.KeepOldest{DownIfAlone: true, Strict: true},
			sbr.KeepOldest{Role: "r", Strict: true},
			sbr.DownAll{},
			sbr.LeaseMajority{},
		}
		partitions(n, func(side []int) {
			for range 4 {
				c := partition.Cluster{Store: rnd.IntN(3) > 0, AllowLossy: rnd.IntN(2) == 0, Timing: timing()}
				for i := range n {
					m := sbr.Member{Member: member.Member{
						Node: member.Node{ID: member.NodeID(rune('a' + i)), Addr: fmt.Sprintf("10.0.0.%d:1", i)}, Status: statuses[rnd.IntN(len(statuses))], JoinedAt: uint64(n - i),
					}}
					if rnd.IntN(2) == 0 {
						m.Roles = []string{"r"}
					}
					c.Members = append(c.Members, m)
				}

				for _, i := range rnd.Perm(n)[:1+rnd.IntN(n)] {
					c.Voters = append(c.Voters, c.Members[i].ID)
				}
				p, ok := expression(t, rnd, c.Members, side)
				if !ok {
					continue
				}

				for _, s := range strategies {
					got, err := partition.Simulate(s, c, p)
					if err != nil {
						t.Fatalf("%v of %+v: %v", p, c, err)
					}
					checked++
					assertOneGoesOn(t, c, p, got, fates)
				}
			}
		})
	}

	t.Logf("%d simulated: %v", checked, fates)
	for _, f := range []partition.Fate{partition.Stops, partition.GoesOn, partition.Contends} {
		if fates[f.String()] == 0 {
			t.Errorf("fates got %v, want some of each", fates)
		}
	}

	if fates["after abdication"] == 0 {
		t.Errorf("fates got %v, want some after an abdication", fates)
	}
}

func assertOneGoesOn(t *testing.T, c partition.Cluster, p partition.Partition, got partition.Simulation, fates map[string]int) {
	t.Helper()
	goOn, contend := 0, 0
	for _, o := range got.Outcomes {
		fates[o.Fate.String()]++
		if o.AfterAbdication {
			fates["after abdication"]++
		}
		switch o.Fate {
		case partition.GoesOn:
			goOn++
			if !o.Quorum || o.Judgement.Verdict != sbr.Continue {
				t.Errorf("%v: a side survives without the quorum: %v", p, o)
			}
			for _, other := range got.Outcomes {
				if other.Name != o.Name && slices.ContainsFunc(other.Members, func(m sbr.Member) bool {
					return m.Status != member.Exiting && !slices.Contains(o.Judgement.Down, m.ID)
				}) {
					t.Errorf("%v: %v does not down all of %v", p, o, other)
				}
			}
		case partition.Contends:
			contend++
		case partition.Stops:
		}

		if !slices.IsSortedFunc(o.Events, func(a, b partition.Event) int { return int(a.At - b.At) }) {
			t.Errorf("%v: events are out of order: %v", p, o.Events)
		}
	}

	if goOn > 1 || (goOn > 0 && contend > 0) || (!c.Store && contend > 1) {
		t.Errorf("%v: %d continue and %d contend (%+v): %s", p, goOn, contend, c, summary(got))
	}
	if want := min(1, goOn+contend); got.Survivors != want {
		t.Errorf("%v: survivors got %d, want %d: %s", p, got.Survivors, want, summary(got))
	}
	if s := got.Survivor(); (s != nil) != (goOn+contend == 1) {
		t.Errorf("%v: the survivor got %v for %s", p, s, summary(got))
	}
	if got.Conclusion == "" {
		t.Errorf("%v: no conclusion", p)
	}
}

// expression returns the partition as an expression, or false when no member would be
// left.
func expression(t *testing.T, rnd *rand.Rand, members []sbr.Member, side []int) (partition.Partition, bool) {
	t.Helper()
	var sides []string
	living := false
	for s := range slices.Max(side) + 1 {
		var names []string
		for i, m := range members {
			if side[i] == s && m.Status != member.Down {
				names = append(names, string(m.ID))
			}
		}
		if names == nil {
			continue
		}
		condition := []string{"", "", "", "dead:", "gone:"}[rnd.IntN(5)]
		living = living || condition == ""
		sides = append(sides, condition+strings.Join(names, ","))
	}

	if !living {
		return partition.Partition{}, false
	}
	p, err := partition.Parse(strings.Join(sides, "|"))
	if err != nil {
		t.Fatal(err)
	}
	return p, true
}

// partitions yields every partition of n members: the side of each member.
func partitions(n int, yield func(side []int)) {
	side := make([]int, n)
	var place func(i, sides int)
	place = func(i, sides int) {
		if i == n {
			yield(side)
			return
		}
		for s := range sides + 1 {
			side[i] = s
			place(i+1, max(sides, s+1))
		}
	}
	place(0, 0)
}

func TestNamesOfFatesAndConditions(t *testing.T) {
	for got, want := range map[string]string{
		partition.Fate(9).String(): "fate(9)", partition.Alive.String(): "alive", partition.Gone.String(): "gone", partition.Condition(9).String(): "condition(9)",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
