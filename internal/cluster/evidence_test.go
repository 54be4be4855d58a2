package cluster

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// platform is an Evidence that the test controls.
type platform struct {
	mu      sync.Mutex
	calls   int
	asked   map[member.NodeID]int
	stopped map[member.NodeID]bool
	fails   bool
	hangs   bool
	extra   member.NodeID // always reported as stopped, although the cluster did not ask about it
}

func newPlatform() *platform {
	return &platform{asked: map[member.NodeID]int{}, stopped: map[member.NodeID]bool{}}
}

// Stopped implements Evidence.
func (p *platform) Stopped(ctx context.Context, nodes []member.Node) ([]member.NodeID, error) {
	p.mu.Lock()
	p.calls++
	hangs := p.hangs
	p.mu.Unlock()
	if hangs {
		<-ctx.Done()
		return nil, ctx.Err()
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	var out []member.NodeID
	for _, n := range nodes {
		p.asked[n.ID]++
		if p.stopped[n.ID] {
			out = append(out, n.ID)
		}
	}

	if p.extra != "" {
		out = append(out, p.extra)
	}
	if p.fails {
		return out, errors.New("throttled")
	}
	return out, nil
}

func (p *platform) set(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

func (p *platform) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.calls
}

// vanish kills a node without a trace: its port does not refuse connections, so the other nodes
// have no proof of its death.
func (r *rig) vanish(n *node) {
	r.cutOff(n, without(r.nodes, n)...)
	n.kill()
}

func TestEvidenceMovesShardsBeforeSessionExpires(t *testing.T) {
	for _, who := range []string{"a member", "the leader", "one of two"} {
		t.Run(who, func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				p := newPlatform()
				r.change = func(c *Config) { c.Evidence = p }
				size := 3
				if who == "one of two" {
					size = 2
				}

				nodes := r.form(size)
				victim := leader(nodes...)
				if who == "a member" {
					victim = without(nodes, victim)[0]
				}

				rest := without(nodes, victim)
				p.set(func() { p.stopped[victim.self.ID] = true })
				r.vanish(victim)
				took := r.await(testTimeout, "the others serve all shards", func() bool { return served(rest...) })
				t.Logf("%s: served again after %v", who, took)
				if limit := rest[0].cfg.Timing.SessionTTL; took >= limit {
					t.Errorf("got %v, want less than a session of %v", took, limit)
				}
			})
		})
	}
}

func TestEvidenceIsQueriedOnlyAboutSilentMembers(t *testing.T) {
	slowtest.Skip(t)
	inBubble(t, func(t *testing.T, r *rig) {
		p := newPlatform()
		r.change = func(c *Config) { c.Evidence = p }
		nodes := r.form(5)
		r.watchOwners(3*time.Second, nodes...) // voters are still being added: a renewal
		p.set(func() { p.calls = 0 })
		r.watchOwners(time.Minute, nodes...)
		if got := p.count(); got != 0 {
			t.Errorf("a healthy minute: got %d calls, want none", got)
		}

		victim := without(nodes, leader(nodes...))[0]
		rest := without(nodes, victim)
		r.cutOff(victim, rest...)
		const cut = 2500 * time.Millisecond // it keeps its session
		r.watchOwners(cut, rest...)
		if got := p.count(); got == 0 {
			t.Error("a silent member: got no call")
		}

		r.net.Heal()
		r.watchOwners(3*time.Second, nodes...)
		p.set(func() {
			if n := p.asked[victim.self.ID]; n > 4*int(cut/time.Second+1) {
				t.Errorf("asked %d times about the silent member in %v, want once a second from those that must know", n, cut)
			}
			p.calls = 0
		})
		r.watchOwners(time.Minute, nodes...)
		if got := p.count(); got != 0 {
			t.Errorf("a healthy minute after that: got %d calls, want none", got)
		}
	})
}

func TestFaultyEvidenceIsHarmless(t *testing.T) {
	slowtest.Skip(t)
	for name, set := range map[string]func(p *platform, living member.NodeID){
		"fails":                               func(p *platform, _ member.NodeID) { p.fails = true },
		"hangs":                               func(p *platform, _ member.NodeID) { p.hangs = true },
		"names a node it was not asked about": func(p *platform, living member.NodeID) { p.extra = living },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *rig) {
				p := newPlatform()
				r.change = func(c *Config) { c.Evidence = p }
				nodes := r.form(3)
				victim := without(nodes, leader(nodes...))[0]
				rest := without(nodes, victim)
				p.set(func() { set(p, leader(nodes...).self.ID) })
				r.vanish(victim)
				took := r.await(testTimeout, "the others serve all shards", func() bool { return served(rest...) })
				if limit := 5 * time.Second; took > limit {
					t.Errorf("got %v, want at most %v, as without evidence", took, limit)
				}
				r.watchOwners(15*time.Second, rest...)
				if got := endedNodes(rest...); len(got) != 0 || !served(rest...) || p.count() == 0 {
					t.Errorf("got %d of the others downed, served %v, %d calls, want none, true and some", len(got), served(rest...), p.count())
				}
			})
		})
	}
}

func TestNewNodeFormsWhenEvidenceShowsAllVotersStopped(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		p := newPlatform()
		r.change = func(c *Config) { c.Evidence = p }
		nodes := r.form(3)
		for i, n := range nodes {
			r.vanish(n)
			if i < 2 {
				p.set(func() { p.stopped[n.self.ID] = true })
			}
		}

		fresh := r.bootCutOff(addr(9), nodes...)
		p.set(func() { delete(p.stopped, nodes[0].self.ID) })
		if err := fresh.Form(r.within(5 * time.Second)); !errors.Is(err, ErrClaimed) {
			t.Errorf("two of three may live: got %v, want ErrClaimed", err)
		}

		p.set(func() {
			for _, n := range nodes {
				p.stopped[n.self.ID] = true
			}
		})
		if err := fresh.Form(r.within(20 * time.Second)); err != nil {
			t.Errorf("all have stopped: got %v, want it to form", err)
		}
		r.await(testTimeout, "the newcomer serves", func() bool { return served(fresh) })
	})
}
