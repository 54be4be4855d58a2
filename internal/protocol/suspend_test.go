package protocol

import (
	"testing"
	"time"
)

// A renewal that was sent before the suspension says nothing about the time after it.
func TestSuspendedSessionNeedsLaterRenewal(t *testing.T) {
	for newer, restored := range map[uint64]bool{0: true, 2: false} {
		b := newBench(t, "a", "b")
		s := NewSession("b", &Generation{Number: 1}, timing, b.facts.Now)
		b.m = s
		confirm := func(asked []Effect) { b.step(Answered{Ref: of[Ask](asked)[0].Ref, Reply: Reply{OK: true}}) }
		valid := func() bool { return s.Until().After(b.facts.Now) }
		confirm(b.step(Tick{}))
		b.step(Suspend{Newer: 1})
		if !valid() {
			t.Fatal("the session's own generation has suspended it")
		}

		earlier := b.pass(timing.Renew)
		b.step(Suspend{Newer: newer})
		confirm(earlier)
		if valid() {
			t.Errorf("newer generation %d: the session is valid after the suspension", newer)
		}

		confirm(b.pass(100 * time.Millisecond))
		if valid() != restored {
			t.Errorf("newer generation %d: got valid %v after a later renewal, want %v", newer, valid(), restored)
		}
	}
}
