package protocol

import (
	"cmp"
	"slices"
	"testing"
	"time"
)

// numbered is a task that only has a number.
type numbered int

func (*numbered) run() {}

func TestEventsHappenInOrderUnlessTheyAreCancelled(t *testing.T) {
	type planned struct {
		at     time.Duration
		task   *numbered
		ticket ticket
	}
	k := newKernel(1)
	// From the same moment to several rounds of the windows later.
	delays := [...]time.Duration{0, us, ms, 100 * ms, 4 * (nWindows << windowBits)}
	var waiting []planned // in the order in which they were scheduled
	for n := range numbered(20_000) {
		switch {
		case len(waiting) == 0 || k.oneIn(2):
			d := k.between(0, delays[k.rng.IntN(len(delays))])
			waiting = append(waiting, planned{k.now + d, &n, k.schedule(d, nil, &n)})
		case k.oneIn(3):
			i := k.rng.IntN(len(waiting))
			if x := waiting[i]; !k.cancel(x.ticket, x.task) || k.cancel(x.ticket, x.task) {
				t.Fatalf("event %d is not cancelled exactly once", *x.task)
			}
			waiting = slices.Delete(waiting, i, i+1)
		default:
			want := slices.MinFunc(waiting, func(a, b planned) int { return cmp.Compare(a.at, b.at) })
			if got := k.next(want.at - 1); got != nil {
				t.Fatalf("got an event at %v, want none before %v", got.at, want.at)
			}
			if got := k.next(want.at); got == nil || got.t != want.task || k.now != want.at {
				t.Fatalf("got %+v at %v, want event %d at %v", got, k.now, *want.task, want.at)
			}
			if k.cancel(want.ticket, want.task) {
				t.Fatalf("event %d is cancelled after it has happened", *want.task)
			}
			waiting = slices.DeleteFunc(waiting, func(x planned) bool { return x == want })
		}
	}
}
