package actor

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
)

func TestActorsOfKindShareProps(t *testing.T) {
	s := newSystem(t, Config{})
	var undelivered atomic.Int64
	k, err := NewKind(s, Props[int]{Mailbox: 2, Undelivered: func(int) { undelivered.Add(1) }})
	if err != nil {
		t.Fatal(err)
	}

	const n = 3
	for i := range n { // one after another: the end of one must not affect the next
		begun, gate := make(chan struct{}), make(chan struct{})
		r, err := k.Spawn(&fake[int]{receive: func(_ *Context[int], m int) error {
			begun <- struct{}{}
			<-gate
			return nil
		}})
		if err != nil {
			t.Fatal(err)
		}

		mustTell(t, r, 1)
		<-begun
		mustTell(t, r, 2)
		mustTell(t, r, 3)
		if err := r.Tell(4); !errors.Is(err, ErrMailboxFull) {
			t.Errorf("actor %d: got %v with two queued, want %v", i, err, ErrMailboxFull)
		}

		r.Stop()
		close(gate)
		mustEnd(t, r.Wait)
		if got, want := undelivered.Load(), int64(2*(i+1)); got != want {
			t.Errorf("actor %d: got %d handed back, want %d", i, got, want)
		}
	}

	fails, err := k.Spawn(&fake[int]{receive: func(*Context[int], int) error { panic("no") }})
	if err != nil {
		t.Fatal(err)
	}
	mustTell(t, fails, 1)
	mustEnd(t, fails.Wait)
	if _, ok := errors.AsType[*RestartLimitError](fails.Err()); !ok {
		t.Errorf("got %v, want an actor of a kind to stop at its first failure", fails.Err())
	}
	wantErr(t, errorOf(k.Spawn(nil)), ErrNilBehavior)
}

func TestNewKindReportsAllProblems(t *testing.T) {
	p := props(fake[int]{})
	p.Mailbox, p.Within, p.Name = -1, -1, "x"
	_, err := NewKind(newSystem(t, Config{}), p)
	for _, want := range []string{"New, MaxRestarts and Name", "Mailbox is -1", "Within is"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to say %q", err, want)
		}
	}
}
