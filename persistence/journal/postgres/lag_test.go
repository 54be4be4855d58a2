package postgres

import (
	"log/slog"
	"strings"
	"testing"
	"time"
)

// recordInTurn records pings that follow each other, and finish at end.
func (m *lagMeter) recordInTurn(end time.Time, pings ...time.Duration) {
	for _, took := range pings {
		end = end.Add(-took)
	}
	for _, took := range pings {
		end = end.Add(took)
		m.record(end, took)
	}
}

func TestSlack(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		name        string
		pings       []time.Duration
		later, want time.Duration
	}{
		{name: "no ping"},
		{name: "healthy server", pings: []time.Duration{ms, 40 * ms, 30 * ms}},
		{name: "distant server", pings: []time.Duration{200 * ms, 230 * ms, 220 * ms}},
		{name: "lost packet", pings: []time.Duration{ms, 301 * ms, 2 * ms}},
		{name: "starved server", pings: []time.Duration{ms, 301 * ms, 90 * ms, 2 * ms}, want: 3 * time.Second},
		{name: "limit", pings: []time.Duration{ms, time.Second, 3 * time.Second}, want: maxSlack},
		{name: "old lag", pings: []time.Duration{ms, 301 * ms, 90 * ms}, later: lagMemory},
		{name: "recovery", pings: []time.Duration{ms, 301 * ms, 90 * ms, ms, ms, ms, ms, ms}},
		{name: "failover to a distant server", pings: []time.Duration{ms, 80 * ms, 80 * ms, 80 * ms, 80 * ms, 80 * ms, 80 * ms}},
	} {
		var m lagMeter
		now := time.Now()
		m.recordInTurn(now, tt.pings...)

		if got := m.slack(now.Add(tt.later)); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

// A pause delays the pings of all connections that are used during it.
func TestSinglePauseIsNoLag(t *testing.T) {
	var m lagMeter
	resumed := time.Now()
	m.record(resumed.Add(-2*time.Second), time.Millisecond)
	for i, took := range []time.Duration{time.Second, 900 * time.Millisecond, 100 * time.Millisecond} {
		m.record(resumed.Add(time.Duration(i)*time.Millisecond), took)
	}
	if got := m.slack(resumed); got != 0 {
		t.Errorf("after one pause: got a slack of %v, want none", got)
	}

	later := resumed.Add(time.Second)
	m.record(later, 100*time.Millisecond)
	if got := m.slack(later); got != maxSlack {
		t.Errorf("after a second pause: got a slack of %v, want %v", got, maxSlack)
	}
}

func TestSlowNetworkIsNotReportedAsLag(t *testing.T) {
	for fastest, want := range map[time.Duration]time.Duration{0: 300 * time.Millisecond, time.Second: 0} {
		s := &Store{cfg: Config{lag: new(lagMeter)}}
		s.cfg.lag.recordInTurn(time.Now().Add(time.Hour), fastest, fastest+100*time.Millisecond, fastest+300*time.Millisecond)

		if got := s.CPULag(); got != want {
			t.Errorf("with a fastest ping of %v: got %v, want %v", fastest, got, want)
		}
	}
}

func TestLagWarning(t *testing.T) {
	const ms = time.Millisecond
	var out strings.Builder
	var m lagMeter
	log, now := slog.New(slog.NewTextHandler(&out, nil)), time.Now()

	for _, step := range []struct {
		name  string
		later time.Duration
		pings []time.Duration
		want  int // the total number of warnings
	}{
		{"healthy server", time.Minute, []time.Duration{ms, 40 * ms, 30 * ms}, 0},
		{"distant server", time.Minute, []time.Duration{300 * ms, 330 * ms, 320 * ms}, 0},
		{"lost packet", time.Minute, []time.Duration{ms, time.Second, ms}, 0},
		{"small lag", time.Minute, []time.Duration{ms, 100 * ms, 100 * ms}, 0},
		{"large lag", time.Minute, []time.Duration{ms, 300 * ms, 300 * ms}, 1},
		{"soon after the warning", time.Minute, []time.Duration{ms, 300 * ms, 300 * ms}, 1},
		{"long after the warning", lagWarningInterval, []time.Duration{ms, 300 * ms, 300 * ms}, 2},
	} {
		now = now.Add(step.later)
		m.recordInTurn(now, step.pings...)
		m.warn(t.Context(), log, now)

		if got := strings.Count(out.String(), "level=WARN"); got != step.want {
			t.Errorf("%s: got %d warnings, want %d:\n%s", step.name, got, step.want, out.String())
		}
	}
}
