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
		{name: "healthy server", pings: []time.Duration{ms, 40 * ms, 2 * ms}},
		{name: "distant server", pings: []time.Duration{200 * ms, 230 * ms}},
		{name: "starved server", pings: []time.Duration{ms, 301 * ms, 2 * ms}, want: 3 * time.Second},
		{name: "limit", pings: []time.Duration{ms, 5 * time.Second}, want: maxSlack},
		{name: "recent lag", pings: []time.Duration{ms, 301 * ms}, later: lagMemory, want: 3 * time.Second},
		{name: "old lag", pings: []time.Duration{ms, 301 * ms}, later: 2 * lagMemory},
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

func TestLagExpiresDuringFastPings(t *testing.T) {
	var m lagMeter
	started := time.Now()
	m.record(started, time.Second)
	for at := time.Second; at <= 2*lagMemory; at += time.Second {
		m.record(started.Add(at), time.Millisecond)
		if got := m.slack(started.Add(at)); (got == 0) != (at == 2*lagMemory) {
			t.Errorf("after %v: got a slack of %v", at, got)
		}
	}
}
