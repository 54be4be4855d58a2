package cluster

import (
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

// maxDecisions limits how many decisions a node remembers.
const maxDecisions = 64

// Decision records how this node reacted to a failure. A node makes a decision when other
// members are unreachable, or when it has lost its own session (its permission to run
// entities).
type Decision struct {
	// At is when the node most recently made this decision, and First is when it first
	// made it.
	At, First time.Time
	// Count is how many times in a row the node has made this decision.
	Count int
	// What is the outcome, such as "continue", "stop", "down", "session-over" or
	// "dead". For a node without a session it is the next step, such as "wait" or
	// "form".
	What string
	// Reason explains the decision, including its inputs.
	Reason string
	// About lists the members that the decision concerns. It is empty when the decision
	// concerns this node.
	About []member.Node
}

// decisions holds the latest decisions, oldest first.
type decisions struct {
	mu  sync.Mutex
	all []Decision
}

// record appends a decision. A repetition of the last one only increases its count.
func (d *decisions) record(what, reason string, about ...member.Node) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	if n := len(d.all); n > 0 {
		last := &d.all[n-1]
		if last.What == what && last.Reason == reason && slices.Equal(last.About, about) {
			last.At = now
			last.Count++
			return
		}
	}
	if len(d.all) == maxDecisions {
		d.all = slices.Delete(d.all, 0, 1)
	}
	d.all = append(d.all, Decision{now, now, 1, what, reason, slices.Clone(about)})
}

// Decisions returns the last 64 decisions that this node made about failures, oldest
// first. Decisions of other nodes are not included. Most decisions are made by the
// leader, so its list is the most informative.
func (c *Cluster) Decisions() []Decision {
	c.decisions.mu.Lock()
	defer c.decisions.mu.Unlock()
	return slices.Clone(c.decisions.all)
}

// Silences returns the time since each member last renewed its session. It returns
// nil unless this node is the leader.
func (c *Cluster) Silences() map[member.NodeID]time.Duration {
	l := c.leading.Load()
	if l == nil {
		return nil
	}
	now := time.Now()
	out := map[member.NodeID]time.Duration{}
	members := c.View().Members
	l.read(func(*protocol.Facts) {
		for _, m := range members {
			if l.machine.Book().Heard(m.ID) {
				out[m.ID] = l.machine.Book().Silence(m.ID, now)
			}
		}
	})
	return out
}

// Cordons returns the members that operators have cordoned or are draining.
func (c *Cluster) Cordons() (out map[member.NodeID]placement.Cordon) {
	c.replica.Read(func(t *table.Table) { out = t.Cordons() })
	return out
}
