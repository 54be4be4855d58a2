package cluster

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
)

// noLease disables the lease on a node.
func noLease(c *Config) { c.Timing.Lease = -1 }

// formSoon forms a cluster and retries as package bootstrap does. It returns how long that took.
func (r *rig) formSoon(n *node) (took time.Duration) {
	r.t.Helper()
	began := time.Now()
	for {
		n.Earlier(r.within(5 * time.Second))
		err := n.Form(r.within(30 * time.Second))
		if err == nil {
			return time.Since(began)
		}
		if !errors.Is(err, ErrClaimed) || time.Since(began) > testTimeout {
			r.t.Fatalf("%s did not form a generation within %v: %v", n.self, time.Since(began), err)
		}
		time.Sleep(time.Second)
	}
}

func TestClusterRecoversAfterLeaseWhenAllHostsVanish(t *testing.T) {
	slowtest.Skip(t)
	for _, before := range []time.Duration{time.Second, time.Hour} {
		inBubble(t, func(t *testing.T, r *rig) {
			nodes := r.form(3)
			fresh := r.boot(addr(9))
			for _, n := range nodes {
				r.vanish(n)
			}
			time.Sleep(before)
			took := r.formSoon(fresh)
			if took < time.Minute || took > 75*time.Second {
				t.Errorf("after %v: served again after %v, want the lease of 1m0s and little more", before, took)
			}
		})
	}
}

func TestNoNewGenerationWhileLeaderRenewsLease(t *testing.T) {
	slowtest.Skip(t)
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		fresh := r.bootCutOff(addr(9), nodes...)
		for range 300 {
			fresh.Earlier(r.within(5 * time.Second))
			if err := fresh.Form(r.within(5 * time.Second)); !errors.Is(err, ErrClaimed) {
				t.Fatalf("got %v, want ErrClaimed: the cluster lives", err)
			}
			time.Sleep(time.Second)
		}
		if !served(nodes...) {
			t.Error("the cluster serves no more")
		}
	})
}

func TestSessionsExpireBeforeLeaseDuringStoreOutage(t *testing.T) {
	slowtest.Skip(t)
	inBubble(t, func(t *testing.T, r *rig) {
		var away atomic.Bool
		r.change = func(c *Config) { c.Arbiter = unavailableArbiter{r.arbiter, &away} }
		nodes := r.form(3)
		away.Store(true)
		began := time.Now()
		r.change = nil // the new node reaches the store, but
		fresh := r.bootCutOff(addr(9), nodes...)
		var ended time.Duration
		formed := make(chan time.Duration, 1)
		go func() { formed <- r.formSoon(fresh) }()
		for ended == 0 {
			time.Sleep(10 * time.Millisecond)
			if !nodes[0].SessionValid() && !nodes[1].SessionValid() && !nodes[2].SessionValid() {
				ended = time.Since(began)
			}
			if fresh.SessionValid() {
				t.Fatal("a node of the next generation has a session while members of the last one do")
			}
		}

		<-formed
		if ended < 54*time.Second || ended > 64*time.Second {
			t.Errorf("the members went on for %v without the store, want about their lease of 1m0s", ended)
		}
	})
}

func TestLeaseRequiresSupportOfAllVoters(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		lease := func() time.Duration {
			row, err := generation.Parse(r.arbiter.claim())
			if err != nil {
				t.Fatal(err)
			}
			return row.Lease
		}
		first := r.form(1)[0]
		r.await(testTimeout, "a lease is promised", func() bool { return lease() == time.Minute })
		r.change = noLease
		old := []*node{r.join(addr(2), first), r.join(addr(3), first)}
		r.awaitBalanced(first, old[0], old[1])
		if got := lease(); got != 0 {
			t.Errorf("the claim promises a lease of %v, and two voters do not know of it", got)
		}

		r.change = nil
		fresh := []*node{r.join(addr(4), first), r.join(addr(5), first)}
		for _, n := range old {
			r.leave(n)
		}
		r.awaitBalanced(first, fresh[0], fresh[1])
		r.await(testTimeout, "a lease is promised again", func() bool { return lease() == time.Minute })
	})
}

func TestLeaderWithoutStoreTransfersLeadership(t *testing.T) {
	slowtest.Skip(t)
	inBubble(t, func(t *testing.T, r *rig) {
		var away atomic.Bool
		first := r.boot(addr(1), func(c *Config) { c.Arbiter = unavailableArbiter{r.arbiter, &away} })
		first.mustForm()
		nodes := []*node{first, r.join(addr(2), first), r.join(addr(3), first)}
		r.awaitBalanced(nodes...)
		away.Store(true)
		r.await(testTimeout, "a node that reaches the store leads", func() bool { l := leader(nodes...); return l != nil && l != first })
		for range 1200 {
			time.Sleep(100 * time.Millisecond)
			for _, n := range nodes {
				if !n.SessionValid() {
					t.Fatalf("%s has lost its session, although two nodes reach the store", n.self)
				}
			}
		}
	})
}
