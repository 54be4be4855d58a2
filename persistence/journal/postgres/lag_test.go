package postgres

import (
	"testing"
	"time"
)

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
		for _, took := range tt.pings {
			m.record(now, took)
		}

		if got := m.slack(now.Add(tt.later)); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestSlowNetworkIsNotReportedAsLag(t *testing.T) {
	for fastest, want := range map[time.Duration]time.Duration{0: 300 * time.Millisecond, time.Second: 0} {
		s := &Store{cfg: Config{lag: new(lagMeter)}}
		for _, delay := range []time.Duration{0, 100 * time.Millisecond, 300 * time.Millisecond} {
			s.cfg.lag.record(time.Now().Add(time.Hour), fastest+delay)
		}

		if got := s.Lag(); got != want {
			t.Errorf("with a fastest ping of %v: got %v, want %v", fastest, got, want)
		}
	}
}
