package gateway

import (
	"maps"
	"math/rand/v2"
	"testing"
	"time"
)

// exchange delivers each hub's announcements to all others.
func exchange(now time.Time, all ...*presence) {
	for _, from := range all {
		for _, h := range from.announce(now) {
			for _, to := range all {
				to.onAnnouncement(&h, now)
			}
		}
	}
}

func everybody(string) bool { return true }

func TestPresenceOfALostNodeEnds(t *testing.T) {
	now := time.Unix(1000, 0)
	a, b := newPresence("a", 100), newPresence("b", 100)
	a.adjustDevices("anna", 1)
	b.adjustDevices("ben", 1)
	b.adjustDevices("anna", 1)
	for range 3 {
		exchange(now, a, b)
	}
	if got := a.changes(now); len(got) != 2 || a.shown["anna"] != 2 || a.shown["ben"] != 1 {
		t.Fatalf("got %v, want two devices of anna and one of ben", a.shown)
	}

	for _, tt := range []struct {
		name   string
		after  time.Duration
		member func(string) bool
	}{
		{"no member any more", time.Second, func(node string) bool { return node != "b" }},
		{"silent", silence + time.Second, everybody},
	} {
		t.Run(tt.name, func(t *testing.T) {
			now := now
			b.sendFull = true
			exchange(now, a, b)
			a.changes(now)
			now = now.Add(tt.after)
			a.expire(now, tt.member)
			a.changes(now)
			if a.shown["anna"] != 1 || a.shown["ben"] != 1 {
				t.Errorf("at once: got %v, want ben still shown, and anna's own device", a.shown)
			}
			a.changes(now.Add(linger))
			if _, there := a.shown["ben"]; there {
				t.Errorf("later: got %v, want ben gone", a.shown)
			}
		})
	}
}

func TestQuickReturnHidesDeparture(t *testing.T) {
	now := time.Unix(1000, 0)
	p := newPresence("a", 1)
	p.adjustDevices("anna", 1)
	p.changes(now)
	p.adjustDevices("anna", -1)
	if got := p.changes(now.Add(time.Second)); len(got) != 0 {
		t.Errorf("on leaving: got %v, want nothing yet", got)
	}

	p.adjustDevices("anna", 1)
	if got := p.changes(now.Add(2 * time.Second)); len(got) != 0 {
		t.Errorf("on coming back: got %v, want nothing", got)
	}
	p.adjustDevices("anna", -1)
	p.changes(now.Add(10 * time.Second))
	if got := p.changes(now.Add(10*time.Second + linger)); len(got) != 1 || got[0].Devices != 0 {
		t.Errorf("after leaving for good: got %v, want anna gone", got)
	}
}

// TestPresenceAgreesWhateverIsLost loses, repeats and delays announcements.
func TestPresenceAgreesWhateverIsLost(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 1))
		now := time.Unix(1000, 0)
		all := []*presence{newPresence("a", 5), newPresence("b", 9), newPresence("c", 1)}
		names := []string{"anna", "ben", "cleo"}
		var late []here
		for range 100 {
			now = now.Add(time.Duration(random.IntN(2000)) * time.Millisecond)
			p := all[random.IntN(len(all))]
			if name := names[random.IntN(len(names))]; p.local[name] > 0 && random.IntN(2) == 0 {
				p.adjustDevices(name, -1)
			} else {
				p.adjustDevices(name, 1)
			}

			if random.IntN(30) == 0 { // the hub restarts
				bye := p.farewell()
				late = append(late, bye)
				*p = *newPresence(p.self, p.version+1)
			}

			for _, from := range all {
				for _, h := range from.announce(now) {
					switch random.IntN(4) {
					case 0: // lost
					case 1:
						late = append(late, h)
					default:
						for _, to := range all {
							to.onAnnouncement(&h, now)
						}
					}
				}
			}

			if len(late) > 0 && random.IntN(3) == 0 {
				for _, to := range all {
					to.onAnnouncement(&late[random.IntN(len(late))], now)
				}
			}
		}

		for range 8 { // nothing is lost any more
			now = now.Add(heartbeat)
			for _, p := range all {
				p.expire(now, everybody)
			}
			exchange(now, all...)
		}

		now = now.Add(askEvery)
		want := map[string]int{}
		for _, p := range all {
			for name, n := range p.local {
				want[name] += n
			}
		}

		for _, p := range all {
			p.changes(now)
			p.changes(now.Add(linger))
			if !maps.Equal(p.shown, want) {
				t.Fatalf("seed %d: node %s shows %v, want %v", seed, p.self, p.shown, want)
			}
		}
	}
}
