package connections

import (
	"testing"
)

func TestRequestsNearMemoryLimit(t *testing.T) {
	const limit, offered, quarter = 400 << 20, 5000, 2559
	for name, tt := range map[string]struct {
		disabled          bool
		percent, body     int64
		handlers, sockets int
		want              int
	}{
		"below the limit":       {percent: 89, want: offered},
		"above the limit":       {percent: 91, want: quarter + 1},
		"without the setting":   {disabled: true, percent: 200, want: offered},
		"streamed bodies":       {percent: 91, body: 1 << 30, want: 984},
		"handlers with streams": {percent: 91, handlers: 1000, want: quarter + 1000},
		"hijacked sockets":      {percent: 91, sockets: 1000, want: quarter + 1},
	} {
		t.Run(name, func(t *testing.T) {
			p := newProcess(0, limit*tt.percent/100, 0, 0)
			p.SetShedding(Shedding{Enabled: !tt.disabled, MemoryLimit: limit})
			for i := range tt.handlers + tt.sockets {
				if _, err := p.Add(Request{InHandler: i < tt.handlers}); err != nil {
					t.Fatal(err)
				}
			}

			admitted := 0
			for range offered {
				if p.BeginRequest(t.Context(), tt.body, nil) {
					admitted++
				} else {
					p.EndRequest(tt.body)
				}
			}
			if rejected := int(p.ShedCounts()["rejected"]); admitted != tt.want || admitted+rejected != offered {
				t.Errorf("got %d admitted and %d rejected requests, want %d admitted", admitted, rejected, tt.want)
			}
		})
	}
}

func TestRejectionsStopWellBelowLimit(t *testing.T) {
	p := newProcess(0, 0, 0, 0)
	p.SetShedding(Shedding{Enabled: true, MemoryLimit: 100 << 20})
	for range 1000 {
		p.BeginRequest(t.Context(), 0, nil)
	}

	for _, step := range []struct {
		mib  int64
		want bool
	}{{80, true}, {91, false}, {80, false}, {59, true}, {80, true}} {
		p.live = step.mib << 20
		if got := p.BeginRequest(t.Context(), 0, nil); got != step.want {
			t.Errorf("at %d MiB: got %t, want %t", step.mib, got, step.want)
		}
	}
}
