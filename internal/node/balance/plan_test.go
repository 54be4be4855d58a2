package balance

import (
	"testing"
	"time"
)

func TestPlanner(t *testing.T) {
	for _, tt := range []struct {
		name   string
		own    Load
		others []Load
		// sticky makes every client return to the same node.
		sticky            bool
		period            time.Duration
		wantOpen, wantAsk int
	}{
		{"uneven but fits", Load{900, 1000}, []Load{{0, 1000}}, false, time.Hour, 900, 0},
		{"nearly full", Load{990, 1000}, []Load{{400, 1000}, {50, 1000}}, false, time.Hour, 800, 190},
		{"just after a crash", Load{990, 1000}, []Load{{0, 1000}}, false, time.Minute, 990, 0},
		{"all nearly full", Load{1000, 1000}, []Load{{850, 1000}, {800, 1000}}, false, time.Hour, 1000, 0},
		{"little room", Load{1000, 1000}, []Load{{780, 1000}}, false, time.Hour, 980, 20},
		{"no reports", Load{1000, 1000}, nil, false, time.Hour, 1000, 0},
		{"one place each", Load{1, 1}, []Load{{0, 1}}, false, time.Hour, 1, 0},
		{"sticky balancer", Load{1000, 1000}, []Load{{0, 1000}}, true, 24 * time.Hour, 1000, 8 * attempts * 200},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var p planner
			asked, began := 0, time.Unix(1e9, 0)
			for now := began; now.Sub(began) < tt.period; now = now.Add(stepEvery) {
				n := p.step(now, tt.own, tt.others)
				asked += n
				if n > tt.own.Open/shedShare {
					t.Fatalf("got %d of %d clients in one step", n, tt.own.Open)
				}
				if n > 0 && !tt.sticky {
					tt.own.Open -= n
					tt.others[len(tt.others)-1].Open += n
				}
			}

			if tt.own.Open != tt.wantOpen || asked != tt.wantAsk {
				t.Errorf("got %d connections after asking %d clients, want %d after %d", tt.own.Open, asked, tt.wantOpen, tt.wantAsk)
			}
		})
	}
}
