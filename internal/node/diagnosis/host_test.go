package diagnosis

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/problems"
)

func TestContainerMemoryExcludesFileCache(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, _, ok := cgroupMemory(dir); ok {
		t.Error("got a limit where there is no control group")
	}

	write("memory.current", "1000\n")
	write("memory.max", "max\n")
	if _, _, ok := cgroupMemory(dir); ok {
		t.Error("got a limit where there is none")
	}

	write("memory.max", "2000\n")
	write("memory.stat", "anon 700\ninactive_file 300\nactive_file 1\n")
	if used, limit, ok := cgroupMemory(dir); !ok || used != 700 || limit != 2000 {
		t.Errorf("got %v of %v, %v, want 700 of 2000", used, limit, ok)
	}

	dir = t.TempDir() // as version 1 has it
	write("memory.usage_in_bytes", "1000\n")
	write("memory.limit_in_bytes", "2000\n")
	write("memory.stat", "inactive_file 100\ntotal_inactive_file 300\n")
	if used, limit, ok := cgroupMemory(dir); !ok || used != 700 || limit != 2000 {
		t.Errorf("version 1: got %v of %v, %v, want 700 of 2000", used, limit, ok)
	}
}

func TestFindContainerCgroup(t *testing.T) {
	for own, want := range map[string]string{
		"0::/\n":                                "/cg",
		"0::/system.slice/bank.service\n":       "/cg/system.slice/bank.service",
		"9:cpu:/x\n4:memory:/docker/1f\n0::/\n": "/cg/memory/docker/1f",
	} {
		if got := cgroupDirs("/cg", own, "memory"); !slices.Contains(got, want) || !slices.Contains(got, "/cg/memory") || !slices.Contains(got, "/cg") {
			t.Errorf("%q: got %q, want %s and the roots", own, got, want)
		}
	}
}

func TestReadContainerThrottledTime(t *testing.T) {
	for stat, want := range map[string]time.Duration{
		"usage_usec 7\nnr_periods 5\nnr_throttled 3\nthrottled_usec 2500000\n": 2500 * time.Millisecond, // version 2
		"nr_periods 5\nnr_throttled 3\nthrottled_time 2500000000\n":            2500 * time.Millisecond, // version 1
		"usage_usec 7\n": 0,
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "cpu.stat"), []byte(stat), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := throttledTime([]string{filepath.Join(dir, "missing"), dir}); got != want {
			t.Errorf("%q: got %v, want %v", stat, got, want)
		}
	}
}

// A busy machine is late now and then. Only a node that is late most of the time is starved.
func TestMostlyLateNodeIsStarved(t *testing.T) {
	now, held := time.Now(), time.Duration(0)
	p := &pace{self: "node-1", left: func() time.Duration { return 3 * time.Second }, ttl: 3 * time.Second, throttled: func() time.Duration { return held }}
	looks := func(n, lateEvery int) int {
		for i := range n {
			by := time.Duration(0)
			if i%lateEvery == 0 {
				by = 2 * late
			}
			now = now.Add(often)
			p.recordDelay(now, by)
		}
		return len(p.findProblems(t.Context(), now))
	}
	if looks(100, 3) != 0 {
		t.Error("a node that is late a third of the time counts as starved")
	}
	if looks(20, 1) != 1 {
		t.Error("a node that is always late does not count as starved")
	}
	if looks(30, 100) != 0 {
		t.Error("a node that is in time again still counts as starved")
	}

	for range 20 {
		now, held = now.Add(often), held+often*time.Duration(runtime.GOMAXPROCS(0))/2
		p.recordDelay(now, 0)
	}
	if len(p.findProblems(t.Context(), now)) != 1 {
		t.Error("a node whose container is held back half of the time does not count as starved")
	}
}

// A single pause does not count.
func TestRepeatedPausesCountAsStarvation(t *testing.T) {
	now, held := time.Now(), time.Duration(0)
	p := &pace{self: "node-1", left: func() time.Duration { return 3 * time.Second }, ttl: 3 * time.Second, throttled: func() time.Duration { return held }}
	p.recordDelay(now, 20*time.Second)
	if len(p.findProblems(t.Context(), now)) != 0 {
		t.Error("a node that was stopped once counts as starved")
	}
	for range 3 {
		now = now.Add(2 * time.Second)
		p.recordDelay(now, 2*time.Second-often)
	}
	if len(p.findProblems(t.Context(), now)) != 1 {
		t.Error("a node that worked three times in 6 s does not count as starved")
	}
}

// A node that joins gets the table with all that happened since it was saved.
func TestDeathsBeforeJoinAreIgnored(t *testing.T) {
	d := newDeaths("node-3.a", func() {})
	with := func(id member.NodeID, s member.Status) table.Delta {
		return table.Delta{Members: []member.Member{{Node: member.Node{ID: id}, Status: s}}}
	}
	for _, c := range []table.Delta{with("node-1.a", member.Up), with("node-2.a", member.Up), with("node-2.a", member.Down), with("node-3.a", member.Up)} {
		d.TableChanged(c)
	}
	if told := d.findProblems(time.Now(), 2); len(told) > 0 {
		t.Errorf("got %+v, want nothing of before", told)
	}
	d.TableChanged(with("node-1.a", member.Down))
	if told := d.findProblems(time.Now(), 1); len(told) != 1 {
		t.Errorf("got %+v, want the death that it has seen", told)
	}
}

// A new generation gives shards anew, at first also to nodes of which it does not know yet that
// they are dead.
func TestReturnedShardsAreNotTakeovers(t *testing.T) {
	d := newDeaths("node-1.a", func() {})
	up := func(id member.NodeID) member.Member {
		return member.Member{Node: member.Node{ID: id}, Status: member.Up}
	}
	shard := func(state placement.State, owner member.NodeID) []placement.Change {
		return []placement.Change{{Key: placement.Key{Type: "account"}, Row: placement.Shard{State: state, Owner: owner}}}
	}
	d.applyChanges(time.Now(), []member.Member{up("node-1.a"), up("node-2.b")}, shard(placement.Running, "node-2.b"))
	d.applyChanges(time.Now(), nil, shard(placement.Unassigned, ""))
	d.applyChanges(time.Now(), nil, shard(placement.Running, "node-2.b"))
	dead := up("node-2.b")
	dead.Status = member.Down
	d.applyChanges(time.Now(), []member.Member{dead}, shard(placement.Running, "node-1.a"))
	if got := d.findProblems(time.Now(), 1); len(got) != 1 || !strings.HasSuffix(got[0].What, "; node-1 took over its 1 shard within 1 ms") || got[0].Callers != "calls are served by 1 node instead of 2" {
		t.Errorf("got %+v, want node-1 alone", got)
	}
}

// The table tells first that a node is down, and then, one after the other, who has its shards.
func TestDeathReportIncludesOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDeaths("node-1.a", func() {})
		node := func(id member.NodeID, s member.Status) member.Member {
			return member.Member{Node: member.Node{ID: id}, Status: s}
		}
		shard := func(i int, owner member.NodeID) placement.Change {
			return placement.Change{Key: placement.Key{Type: "account", Shard: i}, Row: placement.Shard{State: placement.Running, Owner: owner}}
		}
		d.applyChanges(time.Now(), []member.Member{node("node-1.a", member.Up), node("node-2.b", member.Up), node("node-3.c", member.Up)}, []placement.Change{shard(0, "node-2.b"), shard(1, "node-2.b"), shard(2, "node-3.c")})
		time.Sleep(time.Hour)
		lost := shard(0, "")
		lost.Row.State = placement.Unassigned
		d.applyChanges(time.Now(), []member.Member{node("node-2.b", member.Down)}, []placement.Change{lost, shard(1, "node-1.a")})
		if got := d.findProblems(time.Now(), 2); len(got) != 0 {
			t.Errorf("got %+v while a shard is on its way, want nothing yet", got)
		}

		time.Sleep(2 * settled)
		got := d.findProblems(time.Now(), 2)
		if len(got) != 1 || got[0].Level != problems.Outage || got[0].What != "node-2 died, and left 1 of its 2 shards without an owner" {
			t.Errorf("got %+v, want an outage", got)
		}
		d.applyChanges(time.Now(), nil, []placement.Change{shard(0, "node-3.c")})
		if got := d.findProblems(time.Now(), 2); len(got) != 1 || got[0].Level != problems.Risk || got[0].What != "node-2 died; node-1 and node-3 took over its 2 shards within 2.0 s" {
			t.Errorf("got %+v, want who took over", got)
		}

		d.applyChanges(time.Now(), []member.Member{node("node-4.d", member.Up)}, nil)
		if got := d.findProblems(time.Now(), 3); len(got) != 1 || got[0].Outcome != "node-4 has replaced it" {
			t.Errorf("got %+v, want who replaced it", got)
		}
		if got := d.findProblems(time.Now(), 3); len(got) != 0 {
			t.Errorf("got %+v, want it told once", got)
		}
	})
}

func TestTimesAreWrittenAsPeopleDo(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0: "1 ms", 41 * time.Millisecond: "41 ms", 2100 * time.Millisecond: "2.1 s", 10 * time.Second: "10s", time.Minute: "1m", 90 * time.Second: "1m30s", 2 * time.Hour: "2h", 130 * time.Minute: "2h10m",
	} {
		if got := formatDuration(d); got != want {
			t.Errorf("%v: got %q, want %q", d, got, want)
		}
	}
}
