package growth

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/internal/wiring/services"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	largeRoster = 200_000
	members     = largeRoster / memberBytes
)

// withRoster runs a test on a node with the roster "m", which has the given size and a current snapshot.
func withRoster(t *testing.T, r rosters, size int, test func(m *meter)) {
	measure(t, func(m *meter, _ int) {
		m.start(r.Type)
		m.check(r.fill(m.Context(), m.node, "m", size))
		m.reset()
		test(m)
	}, 0)
}

// visits sends n small commands, and returns the number of members.
func (r rosters) visits(m *meter, n int) (count int) {
	for range n {
		var err error
		count, err = r.visit.Ask(m.Context(), m.node, "m", visit{})
		m.check(err)
	}
	return count
}

func (m *meter) wantRejection(err error) {
	m.Helper()
	if sharding.CodeOf(err) != sharding.Rejected {
		m.Fatalf("got %v, want a rejection", err)
	}
}

func TestSnapshotsOfLargeState(t *testing.T) {
	for name, tt := range map[string]struct {
		size, every, bytes int
		applying           time.Duration
		want               int64
	}{
		"small":         {size: 24_000, want: 8},
		"large":         {size: largeRoster, want: 1},
		"SnapshotEvery": {size: largeRoster, every: 100, want: 8},
		"SnapshotBytes": {size: largeRoster, bytes: 1 << 20, want: 8},
		"slow Apply":    {size: largeRoster, applying: time.Millisecond, want: 8},
	} {
		r := newRosters(func(r roster, v visit) roster {
			time.Sleep(tt.applying)
			return r.apply(v)
		})
		r.SnapshotEvery, r.SnapshotBytes = tt.every, tt.bytes
		withRoster(t, r, tt.size, func(m *meter) {
			r.visits(m, 800)
			if got := m.store.snapshots.Load(); got != tt.want {
				m.Errorf("%s: got %d snapshots in 800 events, want %d", name, got, tt.want)
			}
		})
	}
}

// Each 100 events still delete 500 expired ones.
func TestKeepEventsOfLargeState(t *testing.T) {
	r := newRosters(roster.apply)
	r.KeepEvents = 10 * time.Second
	withRoster(t, r, largeRoster, func(m *meter) {
		r.visits(m, 1400)
		time.Sleep(20 * time.Second)
		r.visits(m, 300)
		if page, err := m.store.Read(m.Context(), record.ForReading("roster", "m"), 0, 1); page.Forgotten != 1500 || err != nil {
			m.Errorf("got %d deleted events, %v; want 1500", page.Forgotten, err)
		}
	})
}

func TestLargeStateIsLoadedOnce(t *testing.T) {
	r := newRosters(roster.apply)
	transact := func(ctx context.Context, m *meter, other string, joining int) error {
		return persistence.Transact(ctx, m.node, r.visit.On("m", visit{1}, nil), r.visit.On(other, visit{joining}, nil))
	}
	id := func(m *meter, i int) context.Context {
		return sharding.CommandID(m.Context(), fmt.Sprint("message-", i%12))
	}
	for name, tt := range map[string]struct {
		round  func(m *meter, i int)
		joined int
	}{
		"duplicates": {func(m *meter, i int) {
			_, err := r.visit.Ask(id(m, i), m.node, "m", visit{1})
			m.check(err)
		}, 12},
		"duplicate transactions": {func(m *meter, i int) { m.check(transact(id(m, i), m, "z", 0)) }, 12},
		"rare rejections": {func(m *meter, _ int) {
			_, err := r.visit.Ask(m.Context(), m.node, "m", visit{-1})
			m.wantRejection(err)
			r.visits(m, 300)
		}, 0},
		"rollbacks": {func(m *meter, _ int) {
			m.wantRejection(transact(m.Context(), m, "y", -1))
			m.check(transact(m.Context(), m, "z", 0))
		}, 24},
	} {
		withRoster(t, r, largeRoster, func(m *meter) {
			for i := range 24 {
				tt.round(m, i)
			}
			if got, loads := r.visits(m, 1), m.store.loads.Load(); got != members+tt.joined || loads != 1 {
				m.Errorf("%s: got %d members and %d loads, want %d and 1", name, got, loads, members+tt.joined)
			}
		})
	}
}

// A rejected change is reverted even if the node has released the second copy.
func TestSecondCopyIsReleased(t *testing.T) {
	r := newRosters(roster.apply)
	r.PassivateAfter = -1 // prevents its eviction
	spoil := persistence.Handle(r.Type, "spoil", func(r roster, modify bool) ([]visit, error) {
		if modify {
			clear(r.Members)
		}
		return nil, sharding.Reject("no")
	}, func(roster) int { return 0 })
	withRoster(t, r, largeRoster, func(m *meter) {
		for _, modify := range []bool{false, true} {
			_, err := spoil.Ask(m.Context(), m.node, "m", modify)
			m.wantRejection(err)
			services.Of(m.node).Gate.Memory().Force(admission.Evicting)
			time.Sleep(time.Second)
		}
		if got, loads := r.visits(m, 1), m.store.loads.Load(); got != members || loads != 2 {
			m.Errorf("got %d members and %d loads, want %d and 2", got, loads, members)
		}
	})
}
