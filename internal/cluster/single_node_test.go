package cluster

import (
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
)

// locks are the locks of a store that is a Witness. Each node counts as a process of its own.
type locks struct {
	mu   sync.Mutex
	held map[string]bool // by the process that holds it
}

// witnessArbiter is an arbiter that is a Witness, as one process uses it.
type witnessArbiter struct {
	*memArbiter
	locks   *locks
	process string
}

func (w witnessArbiter) Attest() string {
	w.locks.mu.Lock()
	defer w.locks.mu.Unlock()
	w.locks.held[w.process] = true
	return "disk/1"
}

func (w witnessArbiter) Ended(lock string) bool {
	w.locks.mu.Lock()
	defer w.locks.mu.Unlock()
	return lock == "disk/1" && len(w.locks.held) == 0
}

// releaseLock frees the lock of a dead node, as the kernel does.
func (l *locks) releaseLock(n *node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.held, string(n.self.ID))
}

// withLocks gives all nodes of the rig a witnessArbiter.
func withLocks(r *rig) *locks {
	l := &locks{held: map[string]bool{}}
	r.change = func(c *Config) { c.Arbiter = witnessArbiter{r.arbiter, l, string(c.Self.ID)} }
	return l
}

// claimedLock returns the lock that the claim row names.
func (r *rig) claimedLock() string {
	r.t.Helper()
	row, err := generation.Parse(r.arbiter.claim())
	if err != nil {
		r.t.Fatal(err)
	}
	return row.Lock
}

// A new node serves immediately if the lock of the only process is free. A refused connection alone
// does not prove that no other process has a session.
func TestKilledLoneNodeIsReplacedWithoutWait(t *testing.T) {
	slowtest.Skip(t)
	for _, ended := range []bool{true, false} {
		inBubble(t, func(t *testing.T, r *rig) {
			l := withLocks(r)
			for i := range 3 {
				n := r.boot(addr(1 + i))
				took := r.formSoon(n)
				if atOnce := took < 500*time.Millisecond; atOnce != (ended || i == 0) {
					t.Errorf("node %d, the lock of the last one free: %v: served after %v", i+1, ended, took)
				}
				time.Sleep(time.Minute)
				n.kill()
				if ended {
					l.releaseLock(n)
				}
			}
		})
	}
}

func TestLockIsNamedOnlyWhileOneNodeMayHaveSession(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		l := withLocks(r)
		first := r.boot(addr(1))
		first.mustForm()
		if r.claimedLock() == "" {
			t.Error("a lone node: the claim names no lock")
		}

		second := r.join(addr(2), first)
		if got := r.claimedLock(); got != "" {
			t.Errorf("two nodes: the claim names lock %q", got)
		}
		time.Sleep(time.Minute)
		if got := r.claimedLock(); got != "" {
			t.Errorf("two nodes after a minute: the claim names lock %q", got)
		}

		first.kill()
		second.kill()
		l.releaseLock(first)
		l.releaseLock(second)
		next := r.boot(addr(3))
		if took := r.formSoon(next); took < next.cfg.Timing.SessionTTL {
			t.Errorf("after two nodes: served after %v, want a wait for their sessions", took)
		}
		r.await(testTimeout, "the claim names the lock again", func() bool { return r.claimedLock() != "" })
	})
}
