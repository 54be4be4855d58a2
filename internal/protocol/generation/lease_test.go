package generation

import (
	"testing"
	"time"
)

func TestNewNodeWaitsLongerThanLeaderLease(t *testing.T) {
	start := time.Unix(1000, 0)
	for _, lasts := range []time.Duration{3 * time.Second, time.Minute, 10 * time.Minute} {
		var l Lease
		l.Touched(start, lasts)
		row := Row{Version: 7, Lease: lasts}
		var w Watch
		w.Saw(row, start)
		left, ok := w.Left(row, start)
		if !ok {
			t.Fatal("the row promises a lease, and the newcomer does not count")
		}
		// The leader's clock is as slow as allowed, the new node's as fast.
		leader, newcomer := float64(l.Left(start))/0.98, float64(left)/1.02
		if newcomer <= leader {
			t.Errorf("lease %v: the newcomer claims after %v, the leader confirms until %v", lasts, time.Duration(newcomer), time.Duration(leader))
		}
	}
}

func TestOnlyUnchangedRowWithLeaseExpires(t *testing.T) {
	start := time.Unix(1000, 0)
	row := Row{Version: 7, Lease: time.Minute}
	late := start.Add(63 * time.Second)
	tests := []struct {
		name string
		saw  []Row
		row  Row
		at   time.Time
		want bool
	}{
		{"unchanged for longer than the lease", []Row{row}, row, late, true},
		{"unchanged, but not for long enough", []Row{row}, row, start.Add(62 * time.Second), false},
		{"never seen before", nil, row, late, false},
		{"written since", []Row{row}, Row{Version: 8, Lease: time.Minute}, late, false},
		{"no lease is promised", []Row{{Version: 7}}, Row{Version: 7}, late, false},
	}
	for _, tt := range tests {
		var w Watch
		for _, r := range tt.saw {
			w.Saw(r, start)
		}
		if got := w.Over(tt.row, tt.at); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestLeaseIsIdleUntilLeaderRenewsIt(t *testing.T) {
	start := time.Unix(1000, 0)
	first, later := Row{Version: 7, Lease: time.Minute}, Row{Version: 8, Lease: time.Minute}
	var w Watch
	if w.Idle(first) {
		t.Error("a row that was never seen is idle")
	}

	w.Saw(first, start)
	w.Saw(first, start.Add(time.Second))
	if !w.Idle(first) || w.Idle(later) {
		t.Errorf("got idle %v, and for a row not seen yet %v, want true and false", w.Idle(first), w.Idle(later))
	}

	w.Saw(later, start.Add(2*time.Second))
	w.Saw(later, start.Add(3*time.Second))
	if w.Idle(later) {
		t.Error("the row is idle although a leader has renewed its lease")
	}

	w = Watch{}
	w.Saw(Row{Version: 7}, start)
	if w.Idle(Row{Version: 7}) {
		t.Error("a row without a lease is idle")
	}
}
