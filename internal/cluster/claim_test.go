package cluster

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"
)

// One of two voters has left and stopped, but the row still names both.
func TestSilentLastVoterIsNotReplacedImmediately(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(2)
		survivor := nodes[0]
		r.leave(nodes[1])
		r.await(testTimeout, "the survivor is alone", func() bool { return survivor.SessionValid() && len(survivor.View().Members) == 1 })
		fresh := r.bootCutOff(addr(2), survivor)
		if err := fresh.Form(r.within(5 * time.Second)); !errors.Is(err, ErrClaimed) {
			t.Errorf("got %v, want ErrClaimed: %s is alone, alive and has a session: %v", err, survivor.self, survivor.SessionValid())
		}
	})
}

// lostAnswerArbiter is an arbiter that carries out every swap, but loses the first few answers.
type lostAnswerArbiter struct {
	*memArbiter
	times int
}

func (d *lostAnswerArbiter) SwapClaim(ctx context.Context, old uint64, next Claim) (Claim, bool, error) {
	row, swapped, err := d.memArbiter.SwapClaim(ctx, old, next)
	d.times--
	if d.times >= 0 {
		return Claim{}, false, errors.New("no answer")
	}
	return row, swapped, err
}

func TestUncertainClaimIsCompleted(t *testing.T) {
	for _, tt := range []struct{ unanswered, forms int }{{1, 1}, {3, 1}, {20, 2}} {
		inBubble(t, func(t *testing.T, r *rig) {
			n := r.boot(addr(1), func(c *Config) { c.Arbiter = &lostAnswerArbiter{r.arbiter, tt.unanswered} })
			forms := 0
			for err := errors.New("not formed"); err != nil && forms < 5; forms++ {
				err = n.Form(r.within(20 * time.Second))
			}
			if g := r.arbiter.nth(n.View().Generation); forms != tt.forms || g != 1 {
				t.Errorf("%d answers lost: got generation %d after %d calls of Form, want 1 after %d", tt.unanswered, g, forms, tt.forms)
			}
		})
	}
}

func TestDeposedLeaderCannotRegisterVoters(t *testing.T) {
	inBubble(t, func(t *testing.T, r *rig) {
		nodes := r.form(3)
		old := leader(nodes...)
		lead := old.leading.Load()
		rest := without(nodes, old)
		r.cutOff(old, rest...)
		r.await(testTimeout, "another leads", func() bool { return leader(rest...) != nil })
		before, _ := r.arbiter.ReadClaim(t.Context())
		if closed, err := lead.closeGeneration(r.within(5 * time.Second)); closed && err == nil {
			t.Error("a deposed leader wrote the voters")
		}
		if after, _ := r.arbiter.ReadClaim(t.Context()); !slices.Equal(after.Voters, before.Voters) {
			t.Errorf("got voters %v, want %v", after.Voters, before.Voters)
		}
	})
}
