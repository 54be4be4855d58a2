package sharding_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/sharding"
)

// twoReleases is a node of the old release, which owns the shard, and one of the new, whose
// type has one more method.
func twoReleases(t *testing.T, old *logEntity, configure func(*sharding.Config)) (w *world, owner, caller *shardtest.Node, put, more sharding.Method[note, int]) {
	t.Helper()
	newer, put := logType()
	newer.journal, more = old.journal, addMethod[note, int](&newer.definition, "more")
	w = newWorld(t, 1, configure, old)
	w.start(configure, newer)
	owner, caller = w.Nodes[0], w.Nodes[1]
	w.SetMember(owner.Self(), func(m *member.Member) { m.AppVersion = "1.4" })
	w.SetMember(caller.Self(), func(m *member.Member) { m.AppVersion = "1.5" })
	return w, owner, caller, put, more
}

func TestUnsupportedCallAwaitsNewOwner(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, _ := logType()
		w, _, caller, put, more := twoReleases(t, typ, nil)
		_, err := more.Ask(within(t, time.Second), caller, "a", note{Sender: "late"})
		wantCode(t, err, sharding.UnknownMethod)
		if err == nil || !strings.Contains(err.Error(), `owner node-a runs version 1.4 of the program, which has no method "more"; the call has not run`) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("at the deadline: got %v, want the owner, its version, the method, and that it has not run", err)
		}

		done := asking(within(t, time.Minute), more, caller, "a", note{Sender: "ask"})
		elapse(time.Second)
		if _, err := put.Ask(within(t, time.Second), caller, "a", note{Sender: "known"}); err != nil {
			t.Errorf("a call that the owner knows: got %v, want it to go past", err)
		}

		w.Move(shard0, caller)
		if err := <-done; err != nil {
			t.Errorf("after the move: got %v", err)
		}
		typ.wantSequence(t, "a/ask", 1)
		if got := typ.get("a/late"); len(got) > 0 {
			t.Errorf("a call that was said not to have run: got %v", got)
		}
	})
}

// I5 holds for calls that wait for another program, too, whatever is on its way.
func TestUnsupportedTellsKeepOrder(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const n = 200
		typ, _ := logType()
		w, owner, caller, put, more := twoReleases(t, typ, nil)
		w.Net.Delay(caller.Self(), owner.Self(), 3*time.Millisecond)
		w.Net.Delay(owner.Self(), caller.Self(), 2*time.Millisecond)
		for i := range n {
			m := put
			if i%7 == 5 {
				m = more
			}
			shardtest.MustTell(within(t, time.Minute), t, m, caller, "a", note{Sender: "teller", N: i})
			if i%10 == 0 {
				elapse(time.Millisecond)
			}
		}

		elapse(time.Second)
		typ.wantSequence(t, "a/teller", 5)
		if _, err := put.Ask(within(t, time.Second), caller, "b", note{Sender: "other"}); err != nil {
			t.Errorf("another entity of the shard: got %v, want it to be served", err)
		}

		w.Move(shard0, caller)
		elapse(time.Second)
		typ.wantSequence(t, "a/teller", n)
		if lost := caller.Lost.Load(); lost > 0 {
			t.Errorf("got %d lost tells, want none", lost)
		}
		typ.check(t)
	})
}

func TestUnsupportedCallsAreLimited(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, _ := logType()
		w, _, caller, _, more := twoReleases(t, typ, func(c *sharding.Config) { c.BufferCalls = 5 })
		for i := range 5 {
			shardtest.MustTell(within(t, 10*time.Second), t, more, caller, "a", note{Sender: "t", N: i})
			elapse(10 * time.Millisecond)
		}

		wantCode(t, more.Tell(within(t, time.Second), caller, "a", note{}), sharding.Overloaded)
		_, err := more.Ask(within(t, time.Second), caller, "b", note{})
		wantCode(t, err, sharding.Overloaded)
		if got := caller.Stats()["log"].Buffered; got != 5 {
			t.Errorf("got %d calls that wait, want 5", got)
		}

		elapse(5 * time.Minute)
		if got, lost := caller.Stats()["log"].Buffered, caller.Lost.Load(); got != 0 || lost != 5 {
			t.Errorf("after their deadlines: got %d calls that wait and %d lost, want 0 and 5", got, lost)
		}
		w.Move(shard0, caller)
		elapse(time.Second)
		if got := typ.get("a/t"); len(got) > 0 {
			t.Errorf("expired tells ran: %v", got)
		}
	})
}

func TestUnreadableEntityAwaitsOtherVersion(t *testing.T) {
	bubble(t, func(t *testing.T) {
		old, oldPut := logType()
		var starts atomic.Int32
		old.starting = func() error { // as when it has events of a newer program
			starts.Add(1)
			return sharding.Errorf(sharding.Unreadable, "cannot be loaded: %w", sharding.RetryOnOtherVersion(errors.New("event 3 is newer")))
		}
		w, owner, caller, put, _ := twoReleases(t, old, nil)
		_, err := put.Ask(within(t, time.Second), caller, "a", note{})
		wantCode(t, err, sharding.Unreadable)
		if err == nil || !strings.Contains(err.Error(), "event 3 is newer") || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("at the deadline: got %v, want the event and the deadline", err)
		}

		var wg sync.WaitGroup
		for i := range 50 {
			from, m := caller, put
			if i%2 == 0 { // a call that the old node makes itself
				from = owner
				m = oldPut
			}
			wg.Go(func() {
				elapse(time.Duration(i) * time.Millisecond)
				if _, err := m.Ask(within(t, time.Minute), from, "a", note{Sender: fmt.Sprint(i)}); err != nil {
					t.Errorf("call %d: got %v", i, err)
				}
			})
		}

		elapse(time.Second)
		if got := starts.Load(); got > 4 {
			t.Errorf("got the entity loaded %d times in vain, want once for each node that calls it", got)
		}
		w.Move(shard0, caller)
		wg.Wait()
	})
}

// A call whose time ends while its shard moves to an owner that knows it has either
// run and says so, or says that it has not, or that this is open.
func TestErrorsDuringVersionChange(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const n = 300
		typ, _ := logType()
		w, _, caller, _, more := twoReleases(t, typ, nil)
		errs := make([]error, n)
		var wg sync.WaitGroup
		for i := range n {
			wg.Go(func() {
				_, errs[i] = more.Ask(within(t, time.Duration(990+i/10)*time.Millisecond), caller, fmt.Sprint("e", i), note{Sender: "s", N: i})
			})
		}

		elapse(time.Second)
		w.Move(shard0, caller)
		wg.Wait()
		elapse(time.Second)
		ran := 0
		for i, err := range errs {
			did := slices.Equal(typ.get(fmt.Sprintf("e%d/s", i)), []int{i})
			if did {
				ran++
			}
			if (err == nil && !did) || (err != nil && did && !sharding.MayHaveRun(err)) {
				t.Errorf("call %d: got %v, and ran: %v", i, err, did)
			}
		}

		if ran == 0 || ran == n {
			t.Errorf("got %d of %d calls run: want the move in the midst of them", ran, n)
		}
	})
}
