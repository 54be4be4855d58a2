package sharding_test

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/sharding"
)

type (
	purse struct{ Total int }
	// The next release counts in cents, and says so.
	units     struct{ Amount int }
	cents     struct{ Cents int }
	moreUnits struct {
		Amount int
		Note   string
	}
	textUnits struct {
		Amount int
		Pad    string
	}
	textCents struct {
		Cents int
		Pad   string
	}
)

// purses is a type whose methods have the given requests and replies.
func purses[Q, R any](amount func(Q) int, reply func(int) R) (*sharding.Type[purse], sharding.Method[Q, R]) {
	t := sharding.NewType[purse]("purse")
	t.Shards = 1
	return t, sharding.Handle(t, "pay", func(p *purse, q Q) (R, error) {
		p.Total += amount(q)
		return reply(p.Total), nil
	})
}

func beside(t *testing.T, old, next sharding.Entity) (w *world, caller *shardtest.Node) {
	t.Helper()
	w = newWorld(t, 1, nil, old)
	w.start(nil, next)
	return w, w.Nodes[1]
}

func TestRenamedReplyFieldIsReported(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := func(n int) int { return n }
		old, _ := purses(n, func(n int) units { return units{n} })
		next, pay := purses(n, func(n int) cents { return cents{n} })
		_, caller := beside(t, old, next)
		got, err := pay.Ask(within(t, time.Minute), caller, "a", 5)
		if err == nil || !sharding.MayHaveRun(err) || !strings.Contains(err.Error(), `reply of method "pay", which has run: it has Amount, which this program does not know, and lacks Cents`) {
			t.Errorf("got %+v %v, want an error that names both fields and says that the call has run", got, err)
		}
		if got, err := pay.Ask(within(t, time.Minute), caller, "b", 0); err != nil || got != (cents{}) {
			t.Errorf("got %+v %v, want 0, which has no other name", got, err)
		}
	})
}

func TestAddedMessageFieldsAreCompatible(t *testing.T) {
	bubble(t, func(t *testing.T) {
		less, payLess := purses(func(q units) int { return q.Amount }, func(n int) units { return units{n} })
		more, payMore := purses(func(q moreUnits) int { return q.Amount }, func(n int) moreUnits { return moreUnits{n, "new"} })
		_, caller := beside(t, less, more)
		if got, err := payMore.Ask(within(t, time.Minute), caller, "a", moreUnits{5, ""}); err != nil || got.Amount != 5 {
			t.Errorf("by the new program: got %+v %v, want 5", got, err)
		}
		if _, err := payMore.Ask(within(t, time.Minute), caller, "a", moreUnits{5, "x"}); err == nil || sharding.MayHaveRun(err) {
			t.Errorf("with the new field: got %v, want a call that has not run", err)
		}
		_, caller = beside(t, more, less)
		if got, err := payLess.Ask(within(t, time.Minute), caller, "a", units{5}); err != nil || got.Amount != 5 {
			t.Errorf("by the old program: got %+v %v, want 5", got, err)
		}
	})
}

func TestRenamedRequestFieldAwaitsNewOwner(t *testing.T) {
	for name, pad := range map[string]string{"small": "", "large": strings.Repeat("x", 10_000)} {
		subtest(t, name, func(t *testing.T) {
			n := func(n int) int { return n }
			old, _ := purses(func(q textUnits) int { return q.Amount }, n)
			next, pay := purses(func(q textCents) int { return q.Cents }, n)
			w, caller := beside(t, old, next)
			_, err := pay.Ask(within(t, time.Second), caller, "a", textCents{5, pad})
			wantCode(t, err, sharding.UnknownMethod)
			if err == nil || !strings.Contains(err.Error(), `cannot read the request of method "pay": it has Cents, which this program does not know, and lacks Amount`) || !strings.Contains(err.Error(), "the call has not run") {
				t.Errorf("at the deadline: got %v, want both fields, and that the call has not run", err)
			}

			done := asking(within(t, time.Minute), pay, caller, "a", textCents{5, pad})
			elapse(time.Second)
			w.Move(placement.Key{Type: "purse"}, caller)
			if err := <-done; err != nil {
				t.Errorf("after the move: got %v", err)
			}
			if got, err := pay.Ask(within(t, time.Minute), caller, "a", textCents{}); err != nil || got != 5 {
				t.Errorf("got %d %v, want 5: the call that waited has run once, and the other one never", got, err)
			}
		})
	}
}
