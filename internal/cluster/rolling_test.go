package cluster

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

var draw = flag.Bool("draw", false, "write the picture of a rolling update into docs/explanation")

// TestRollingUpdateMovesEachShardOnce replaces all nodes of a cluster, as ECS does with a maximum
// of 200 %. The new nodes start, and then the old ones leave together. The leader is among these,
// so it changes halfway.
func TestRollingUpdateMovesEachShardOnce(t *testing.T) {
	slowtest.Skip(t)
	inBubble(t, func(t *testing.T, r *rig) {
		const n, shards = 4, 48
		r.drain = 250 * time.Millisecond
		version := "1.0.0"
		r.change = func(c *Config) {
			c.Types = map[string]int{"account": shards}
			c.Moves = 6
			c.Self.AppVersion = version
			c.Self.Zone = string(rune('a' + r.seq%2))
		}
		old := r.form(n)
		ownerHistory := &ownerHistory{rig: r, began: time.Now(), rows: make([][]ownerSpan, shards)}
		old[0].Observe(ownerHistory)
		version = "1.1.0"
		var fresh []*node
		for i := range n {
			time.Sleep(time.Second)
			fresh = append(fresh, r.join(addr(n+1+i), old[0]))
		}

		fresh[0].Observe(ownerHistory)
		r.await(testTimeout, "all shards have gone ahead to the new nodes", func() bool { return served(fresh...) })
		time.Sleep(time.Second)
		for _, o := range old {
			if err := o.Leave(r.within(20 * time.Second)); err != nil {
				t.Fatal(err)
			}
		}

		for _, o := range old {
			if !r.leave(o) {
				t.Fatalf("%s: got that no node took its shards", o.self)
			}
		}

		r.await(testTimeout, "the new nodes serve alone", func() bool { return served(fresh...) && len(fresh[0].View().Members) == n })
		time.Sleep(2 * time.Second)
		p := fresh[0].Placement().Types[0]
		if p.Update.Number != 1 || p.Update.Mixed || p.Update.Had != n {
			t.Errorf("update got %+v, want the first one, over, with %d members before", p.Update, n)
		}

		owners := map[member.NodeID]int{}
		for i, row := range p.Shards {
			if got := row.Moves.In(1); got != 1 {
				t.Errorf("shard %d moved %d times in the update, want once", i, got)
			}
			owners[row.Owner]++
		}

		for _, f := range fresh {
			if owners[f.self.ID] != shards/n {
				t.Errorf("%s owns %d shards, want %d", f.self, owners[f.self.ID], shards/n)
			}
		}
		ownerHistory.drawPicture(t, append(slices.Clone(old), fresh...))
	})
}

// ownerSpan is a time span in which a shard has one owner, "" for none. It ends with the next span.
type ownerSpan struct {
	at     time.Duration
	owner  member.NodeID
	moving bool
}

// ownerHistory records the shard owners of a cluster. It observes several nodes, because each may
// leave.
type ownerHistory struct {
	rig   *rig
	began time.Time
	index uint64
	rows  [][]ownerSpan
}

func (f *ownerHistory) TableReset(s table.Snapshot) { f.addChanges(s.Index, s.Shards) }

func (f *ownerHistory) TableChanged(d table.Delta) { f.addChanges(d.Index, d.Shards) }

func (f *ownerHistory) addChanges(index uint64, changes []placement.Change) {
	f.rig.owners.mu.Lock()
	defer f.rig.owners.mu.Unlock()
	if index <= f.index {
		return // already recorded from another node
	}
	f.index = index
	for _, c := range changes {
		s := ownerSpan{at: time.Since(f.began), owner: c.Row.Owner, moving: c.Row.State == placement.Moving}
		rows := f.rows[c.Shard]
		if n := len(rows); n > 0 && rows[n-1].owner == s.owner && rows[n-1].moving == s.moving {
			continue // the owner has not changed
		}
		f.rows[c.Shard] = append(rows, s)
	}
}

// drawPicture draws a line for each shard, coloured by owner, and checks the picture in the docs.
func (f *ownerHistory) drawPicture(t *testing.T, nodes []*node) {
	t.Helper()
	f.rig.owners.mu.Lock()
	defer f.rig.owners.mu.Unlock()
	end := time.Since(f.began)
	const left, top, width, line = 60, 64, 720, 8
	x := func(at time.Duration) float64 { return left + width*at.Seconds()/end.Seconds() }
	blues := []string{"#9ecae1", "#6baed6", "#4292c6", "#2171b5"}
	oranges := []string{"#fdae6b", "#fd8d3c", "#f16913", "#d94801"}
	colour := map[member.NodeID]string{}
	for i, n := range nodes {
		if half := len(nodes) / 2; i < half {
			colour[n.self.ID] = blues[i%len(blues)]
		} else {
			colour[n.self.ID] = oranges[(i-half)%len(oranges)]
		}
	}

	var b strings.Builder
	height := top + line*len(f.rows) + 30
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="11">`+"\n", left+width+20, height)
	fmt.Fprintf(&b, `<rect width="100%%" height="100%%" fill="#ffffff"/>`+"\n")
	fmt.Fprintf(&b, `<text x="%d" y="18" font-size="13">%d shards over nodes during a rolling update: %d old nodes (blue), %d new ones (orange)</text>`+"\n", left, len(f.rows), len(nodes)/2, len(nodes)/2)
	for i, n := range nodes {
		fmt.Fprintf(&b, `<rect x="%d" y="30" width="12" height="12" fill="%s"/><text x="%d" y="40">node %d</text>`+"\n", left+i*80, colour[n.self.ID], left+i*80+16, i+1)
	}

	for i, spans := range f.rows {
		y := top + i*line
		if i%8 == 0 {
			fmt.Fprintf(&b, `<text x="6" y="%d">shard %d</text>`+"\n", y+line, i)
		}
		for j, s := range spans {
			until := end
			if j+1 < len(spans) {
				until = spans[j+1].at
			}
			fill := colour[s.owner]
			if s.owner == "" || s.moving {
				fill = "#252525" // no node runs it
			}
			fmt.Fprintf(&b, `<rect x="%.1f" y="%d" width="%.1f" height="%d" fill="%s"/>`+"\n", x(s.at), y, max(0.5, x(until)-x(s.at)), line-1, fill)
		}
	}

	for s := time.Duration(0); s <= end; s += 2 * time.Second {
		fmt.Fprintf(&b, `<text x="%.1f" y="%d" text-anchor="middle">%d s</text>`+"\n", x(s), height-10, int(s.Seconds()))
	}
	b.WriteString("</svg>\n")
	for i, spans := range f.rows {
		ran := slices.DeleteFunc(slices.Clone(spans), func(s ownerSpan) bool { return s.owner == "" || s.moving })
		if len(ran) != 2 {
			t.Errorf("shard %d: got %+v, want it to run on an old and on a new node", i, spans)
		}
	}
	checkPicture(t, b.String(), len(f.rows))
}

// checkPicture checks that the picture in the docs has the same number of shards, and that each
// changes its colour once. The times differ between runs. With -draw it first replaces the picture.
func checkPicture(t *testing.T, svg string, shards int) {
	t.Helper()
	const name = "../../docs/internals/rolling-update.svg"
	if *draw {
		if err := os.WriteFile(name, []byte(svg), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	have, err := os.ReadFile(name)
	if err != nil {
		t.Fatalf("%v: draw it with: go test ./internal/cluster -run TestRollingUpdateMovesEachShardOnce -draw", err)
	}
	for _, colour := range []string{"#9ecae1", "#d94801"} {
		if !bytes.Contains(have, []byte(colour)) {
			t.Errorf("the picture in the docs has no %s: draw it again with -draw", colour)
		}
	}

	for _, picture := range []string{string(have), svg} {
		if got := countRuns(picture); got != 2*shards {
			t.Errorf("a picture shows %d runs of shards on nodes, want %d: each shard on an old and on a new node", got, 2*shards)
		}
	}
}

// countRuns returns the number of bars in a picture that show a shard on a node.
func countRuns(svg string) int {
	n := 0
	for l := range strings.SplitSeq(svg, "\n") {
		if strings.HasPrefix(l, "<rect x=") && strings.Contains(l, `height="7"`) && !strings.Contains(l, "#252525") {
			n++
		}
	}
	return n
}

// A canary, or a rollout that was undone, leaves members with different versions permanently.
func TestLastingVersionMixIsRebalanced(t *testing.T) {
	slowtest.Long(t)
	for added, within := range map[int]time.Duration{1: stallAfter, 2: abandonAfter} {
		inBubble(t, func(t *testing.T, r *rig) {
			r.change = func(c *Config) {
				c.Self.AppVersion = "1"
				c.Timing = Timing{Heartbeat: 10 * time.Second, SessionTTL: 30 * time.Second, Renew: 2 * time.Second, StableAfter: time.Minute}
			}
			nodes := r.form(2)
			for i := range added {
				nodes = append(nodes, r.join(addr(3+i), nodes[0], func(c *Config) { c.Self.AppVersion = "3" }))
			}
			time.Sleep(within - 20*time.Second)
			if wantServing := map[int][]*node{1: nodes[:2], 2: nodes[2:]}[added]; !served(wantServing...) {
				t.Errorf("%d added: shards were rebalanced before the update had stalled", added)
			}
			r.awaitBalanced(nodes...)
		})
	}
}
