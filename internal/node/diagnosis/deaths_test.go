package diagnosis

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

// A node that exits during its shutdown is reported as dead only if it still had shards.
func TestShutdownDeathRequiresOwnedShards(t *testing.T) {
	for _, c := range []struct {
		name  string
		moved bool
		want  int
	}{
		{"after its shards have moved", true, 0},
		{"before", false, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDeaths("a", func() {})
			node := func(id member.NodeID, s member.Status) member.Member {
				return member.Member{Node: member.Node{ID: id}, Status: s}
			}
			owned := func(by member.NodeID) []placement.Change {
				return []placement.Change{{Key: placement.Key{Type: "cart"}, Row: placement.Shard{State: placement.Running, Owner: by}}}
			}
			d.TableReset(table.Snapshot{Members: []member.Member{node("a", member.Up), node("b", member.Up)}, Shards: owned("b")})
			d.TableChanged(table.Delta{Members: []member.Member{node("b", member.Leaving)}})
			if c.moved {
				d.TableChanged(table.Delta{Shards: owned("a")})
			}

			d.TableChanged(table.Delta{Members: []member.Member{node("b", member.Down)}})
			if got := d.findProblems(time.Now().Add(time.Minute), 1); len(got) != c.want {
				t.Errorf("got %v, want %d problems", got, c.want)
			}
		})
	}
}

func TestDeathExcludesReleasedShards(t *testing.T) {
	woken := false
	d := newDeaths("a", func() { woken = true })
	shards := func(from, to int, row placement.Shard) (all []placement.Change) {
		for n := from; n < to; n++ {
			all = append(all, placement.Change{Key: placement.Key{Type: "cart", Shard: n}, Row: row})
		}
		return all
	}
	row := func(s placement.State, owner, to member.NodeID) placement.Shard {
		return placement.Shard{State: s, Owner: owner, To: to}
	}
	members := []member.Member{{Node: member.Node{ID: "a"}, Status: member.Up}, {Node: member.Node{ID: "b"}, Status: member.Up}}
	d.TableReset(table.Snapshot{Members: members, Shards: shards(0, 10, row(placement.Running, "b", ""))})
	d.TableChanged(table.Delta{Shards: shards(0, 6, row(placement.Moving, "b", "a"))})
	d.TableChanged(table.Delta{Shards: shards(0, 3, row(placement.Unassigned, "", "a"))})
	d.TableChanged(table.Delta{Shards: shards(0, 6, row(placement.Running, "a", ""))})
	members[1].Status = member.Down
	d.TableChanged(table.Delta{Members: members[1:], Shards: shards(6, 10, row(placement.Unassigned, "", ""))})
	d.TableChanged(table.Delta{Shards: shards(6, 10, row(placement.Running, "a", ""))})
	got := d.findProblems(time.Now().Add(time.Minute), 1)
	if len(got) != 1 || !strings.Contains(got[0].What, "took over its 4 shards") || !woken {
		t.Errorf("got %+v, want the death of b with 4 shards", got)
	}
}

// history is the table of a cluster as node a follows it.
type history struct{ *deaths }

func (h history) status(s member.Status, ids ...member.NodeID) {
	for _, id := range ids {
		h.TableChanged(table.Delta{Members: []member.Member{{Node: member.Node{ID: id}, Status: s}}})
	}
}

// owner gives the first shards to a node, or to none.
func (h history) owner(id member.NodeID, shards int) {
	row := placement.Shard{State: placement.Running, Owner: id}
	if id == "" {
		row.State = placement.Unassigned
	}
	for n := range shards {
		h.TableChanged(table.Delta{Shards: []placement.Change{{Key: placement.Key{Type: "cart", Shard: n}, Row: row}}})
	}
}

// Shards that a node lost before it recovered do not count toward its later death.
func TestDeathExcludesEarlierLosses(t *testing.T) {
	h := history{newDeaths("a", func() {})}
	h.status(member.Up, "a", "b", "c")
	h.owner("b", 10)
	h.owner("", 10) // it is cut off for a while
	h.owner("c", 10)
	h.owner("b", 4)
	h.status(member.Down, "b")
	h.owner("", 4)
	h.owner("a", 4)
	if got := h.findProblems(time.Now(), 2); len(got) != 1 || !strings.Contains(got[0].What, "; a took over its 4 shards") {
		t.Errorf("got %+v, want that a took over 4 shards", got)
	}
}

// A node that joins reads in a moment what happened in the days before.
func TestOlderNodesUptimeIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := history{newDeaths("a", func() {})}
		h.status(member.Up, "old")
		h.status(member.Joining, "a")
		h.status(member.Up, "a", "young")
		time.Sleep(5 * time.Second)
		h.status(member.Down, "old", "young")
		got := h.findProblems(time.Now(), 1)
		if len(got) != 2 || !strings.HasPrefix(got[0].What, "old died;") || !strings.HasPrefix(got[1].What, "young died 5.0 s after starting") {
			t.Fatalf("got %+v, want the age of the young node only", got)
		}
		for _, p := range got {
			if !strings.HasSuffix(p.Callers, "by 1 node instead of 3") {
				t.Errorf("%s: got %q, want both deaths counted", p.About, p.Callers)
			}
		}
	})
}

// If refused connections are not trusted, a crashed node is downed only after several seconds.
func TestReplacementBeforeDeathEndsProblem(t *testing.T) {
	for silent, replaced := range map[bool]bool{true: true, false: false} {
		synctest.Test(t, func(t *testing.T) {
			h := history{newDeaths("a", func() {})}
			h.status(member.Up, "a", "b")
			h.owner("b", 4)
			time.Sleep(time.Minute)
			h.status(member.Up, "c")
			if silent {
				h.owner("", 4)
				h.owner("a", 4)
			}
			time.Sleep(5 * time.Second)
			h.status(member.Down, "b")
			if got := h.findProblems(time.Now(), 2); len(got) != 1 || got[0].Ended.IsZero() == replaced {
				t.Errorf("silent %v: got %+v, want one problem with replaced %v", silent, got, replaced)
			}
		})
	}
}

// Nodes that crash together are downed after their replacements have joined. The last of these has not seen
// the others arrive, so it must not wait for more.
func TestNewNodeIgnoresEarlierSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := history{newDeaths("new2", func() {})}
		h.status(member.Up, "a", "dead1", "dead2", "new1")
		h.owner("a", 4)
		h.status(member.Up, "new2")
		time.Sleep(7 * time.Second)
		h.status(member.Down, "dead1", "dead2")
		for _, p := range h.findProblems(time.Now(), 3) {
			if p.Ended.IsZero() {
				t.Errorf("got %+v, want no open problem", p)
			}
		}
		h.status(member.Down, "a")
		if got := h.findProblems(time.Now(), 2); len(got) != 1 || !got[0].Ended.IsZero() {
			t.Errorf("got %+v, want an open problem for the node that had shards", got)
		}
	})
}
