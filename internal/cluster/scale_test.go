package cluster

import (
	"context"
	"fmt"
	"os"
	"runtime/pprof"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/internal/wire"
)

// scaleMembers is the number of members in the scale test: 1,000 in CI, and as many as
// take less than a second elsewhere.
func scaleMembers() int {
	if n, err := strconv.Atoi(os.Getenv("HOLDFAST_SCALE_MEMBERS")); err == nil {
		return n
	}
	return 40
}

// scaleShards is the default number of shards of an entity type.
const scaleShards = 1000

// traffic counts what a leader receives and sends.
type traffic struct{ pushes, pushed, renewals, renewed atomic.Int64 }

// read returns the counts so far: messages and their bytes.
func (t *traffic) read() (pushes, pushed, renewals, renewed int64) {
	return t.pushes.Load(), t.pushed.Load(), t.renewals.Load(), t.renewed.Load()
}

// countingTransport counts what its node pushes.
type countingTransport struct {
	Transport
	seen *traffic
}

// Ask implements remote.Transport.
func (c countingTransport) Ask(ctx context.Context, to member.Node, s remote.Service, payload []byte) ([]byte, error) {
	if s == servicePush {
		c.seen.pushes.Add(1)
		c.seen.pushed.Add(int64(len(payload)))
	}
	return c.Transport.Ask(ctx, to, s, payload)
}

// withLabel runs f with a profiler label, which the goroutines of f inherit.
func withLabel(side string, f func()) {
	pprof.Do(context.Background(), pprof.Labels("side", side), func(context.Context) { f() })
}

// bootWithLabel starts a process whose goroutines have a label in CPU profiles.
func (r *rig) bootWithLabel(side, at string, change ...func(*Config)) (n *node) {
	withLabel(side, func() {
		n = r.boot(at, change...)
		labels := pprof.WithLabels(context.Background(), pprof.Labels("side", side))
		c := n.Cluster
		for s, h := range map[remote.Service]remote.Handler{
			serviceRenew: c.onRenew, serviceJoin: c.onJoin, servicePropose: c.onPropose,
			servicePush: requireReply(c.onPush), serviceSuspect: requireReply(c.onSuspect), serviceFloor: requireReply(c.onFloor),
		} {
			// The goroutine that reads a connection has the label of the node that opened it.
			n.tr.Handle(s, func(m remote.Message) { pprof.SetGoroutineLabels(labels); h(m) })
		}
	})
	return n
}

// Voters are raft servers; all other members follow the leader's pushes. The test
// prints what that costs the leader.
func TestThousandMembersFollowFiveVoters(t *testing.T) {
	slowtest.Skip(t)
	n := scaleMembers()
	profiler := newProfiler()
	defer profiler.close()
	inBubble(t, func(t *testing.T, r *rig) {
		seen := &traffic{}
		change := func(i int) func(*Config) {
			return func(c *Config) {
				c.Types = map[string]int{"account": scaleShards}
				c.Self.Zone = fmt.Sprintf("z%d", i%3)
			}
		}
		at := func(i int) string { return fmt.Sprintf("10.0.%d.%d:25520", i/250, i%250) }
		lead := r.bootWithLabel("leader", at(0), change(0))
		lead.transport = countingTransport{lead.transport, seen}
		lead.tr.Handle(serviceRenew, func(m remote.Message) {
			seen.renewals.Add(1)
			seen.renewed.Add(int64(len(m.Payload)))
			lead.onRenew(m)
		})
		withLabel("leader", lead.mustForm)
		nodes := []*node{lead}
		for i := 1; i < n; i++ {
			nodes = append(nodes, r.bootWithLabel("member", at(i), change(i)))
		}

		began := time.Now()
		r.joinAll(nodes[1:], lead)
		r.awaitMany(time.Minute, "all nodes are up in all tables and all shards are served", func() bool {
			return allUp(nodes...) && served(nodes...)
		})
		t.Logf("%d members: up in all tables and all shards served %v after the first began to join (no network delay)", n, time.Since(began))
		r.awaitMany(30*time.Second, "five voters and no other raft server", func() bool {
			want := min(5, len(nodes))
			return len(voterIDs(nodes...)) == want && len(raftServers(nodes...)) == want
		})

		var s table.Snapshot
		lead.replica.Read(func(tb *table.Table) { s = tb.Snapshot() })
		raw, err := wire.EncodeTable(s)
		if err != nil {
			t.Fatal(err)
		}

		t.Logf("table: %d bytes with %d shards", len(raw), scaleShards)

		idle := 10 * time.Second
		if n >= 500 {
			idle = time.Minute // a profile has a hundred samples a second, of real time
		}
		profiler.do(true)
		p0, b0, r0, c0 := seen.read()
		time.Sleep(idle)
		p1, b1, r1, c1 := seen.read()
		perSecond := func(from, to int64) int64 { return (to - from) / int64(idle/time.Second) }
		t.Logf("idle leader, each second: %d pushes with %d bytes, %d renewals with %d bytes",
			perSecond(p0, p1), perSecond(b0, b1), perSecond(r0, r1), perSecond(c0, c1))
		if raw, ok := profiler.do(false); ok {
			cpu, err := cpuBySide(raw)
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("idle leader: %.1f %% of a core; all others together: %.1f %%",
				100*float64(cpu["leader"])/float64(idle), 100*float64(cpu["member"])/float64(idle))
		}

		p0, b0, _, _ = seen.read()
		fresh := r.bootWithLabel("member", at(n), change(n))
		began = time.Now()
		r.joinAll([]*node{fresh}, lead)
		nodes = append(nodes, fresh)
		r.awaitMany(10*time.Second, "all nodes see the new one", func() bool { return allUp(nodes...) })
		p1, b1, _, _ = seen.read()
		t.Logf("one more member: in all tables after %v, %d pushes with %d bytes", time.Since(began), p1-p0, b1-b0)
		if perMember := int(b1-b0) / n; perMember > len(raw)/4 {
			t.Errorf("got %d bytes for each member for one change, want the change and not the table of %d", perMember, len(raw))
		}

		if !lead.Leads() {
			t.Errorf("got another leader, want the figures of one")
		}
		inRaft := map[raft.ServerID]bool{}
		for _, s := range raftServers(lead) {
			inRaft[s.ID] = true
		}
		if len(inRaft) > 7 {
			t.Errorf("got %d raft servers for %d members, want at most 7", len(inRaft), n)
		}

		r.awaitMany(10*time.Second, "all others follow without raft", func() bool {
			following := 0
			for _, nd := range nodes {
				if !inRaft[raft.ServerID(nd.self.ID)] && nd.replica.Index() == lead.replica.Index() {
					following++
				}
			}
			return following == len(nodes)-len(inRaft)
		})
	})
}

// joinAll lets nodes join together. Each retries as bootstrap does.
func (r *rig) joinAll(nodes []*node, through *node) {
	r.t.Helper()
	var wg sync.WaitGroup
	withLabel("member", func() {
		for _, nd := range nodes {
			wg.Go(func() {
				ctx := r.within(2 * time.Minute)
				for {
					err := nd.Join(ctx, []string{through.self.Addr})
					if err == nil {
						return
					}
					if !wait.Sleep(ctx, 200*time.Millisecond) {
						r.t.Errorf("%s: join: %v", nd.self, err)
						return
					}
				}
			})
		}
		wg.Wait()
	})
}

// awaitMany is await for many nodes. It does not print the state of each.
func (r *rig) awaitMany(d time.Duration, what string, cond func() bool) {
	r.t.Helper()
	for start := time.Now(); !cond(); time.Sleep(5 * time.Millisecond) {
		if time.Since(start) > d {
			r.t.Fatalf("waited %v for: %s", d, what)
		}
	}
}

// allUp reports whether all nodes are Up in the table of each.
func allUp(nodes ...*node) bool {
	for _, nd := range nodes {
		v := nd.View()
		if len(v.Members) != len(nodes) {
			return false
		}
		for _, m := range v.Members {
			if m.Status != member.Up {
				return false
			}
		}
	}
	return true
}
