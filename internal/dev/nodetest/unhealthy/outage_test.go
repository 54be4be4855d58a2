package unhealthy

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/cluster"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sbr"
)

// An outage is a way in which a store fails.
type outage string

const (
	down     outage = "down"
	hanging  outage = "hanging"
	readOnly outage = "read-only" // as PostgreSQL is while it waits for a synchronous standby
)

// failingStore has an outage of the claim row while failing is set.
type failingStore struct {
	journal.Journal

	outage  outage
	failing *atomic.Bool
}

func (s failingStore) Unwrap() journal.Journal { return s.Journal }

func (s failingStore) fail(ctx context.Context, err error) error {
	if s.outage == down {
		return journal.ErrUnavailable
	}
	wait.Sleep(ctx, 12*time.Second) // the timeout of the PostgreSQL store
	return err
}

func (s failingStore) ReadClaim(ctx context.Context, name string) (journal.Claim, error) {
	if s.failing.Load() && s.outage != readOnly {
		return journal.Claim{}, s.fail(ctx, journal.ErrUnavailable)
	}
	return s.Journal.ReadClaim(ctx, name)
}

func (s failingStore) SwapClaim(ctx context.Context, name string, old uint64, next journal.Claim) (journal.Claim, bool, error) {
	if s.failing.Load() {
		return journal.Claim{}, false, s.fail(ctx, journal.ErrUnknown)
	}
	return s.Journal.SwapClaim(ctx, name, old, next)
}

// A crashCase is a loss of nodes at the start of an outage of 40 s.
type crashCase struct {
	name           string
	nodes, lost    int
	silent         bool // the nodes are partitioned from all others instead of killed
	rules          holdfast.SplitBrain
	storeLostAfter time.Duration

	// These are the numbers of nodes that must outlast an unreadable and a read-only store. The others must exit early.
	wantUnreadable, wantReadOnly int
	wantStates                   bool
}

// The cases follow "Failures during an outage of the store" in docs/internals/generations.md.
func TestCrashDuringOutage(t *testing.T) {
	sample := slowtest.Every(4)
	half := holdfast.SplitBrain{RequireHalf: true}
	for _, tt := range []crashCase{
		{name: "majority", nodes: 3, lost: 1, wantUnreadable: 2, wantReadOnly: 2, wantStates: true},
		{name: "majority", nodes: 5, lost: 1, wantUnreadable: 4, wantReadOnly: 4, wantStates: true},
		{name: "half", nodes: 2, lost: 1, wantUnreadable: 1, wantReadOnly: 1, wantStates: true},
		{name: "minority", nodes: 3, lost: 2, wantUnreadable: 1, wantReadOnly: 1},
		{name: "minority", nodes: 5, lost: 4, wantUnreadable: 1, wantReadOnly: 1},
		{name: "minority", nodes: 5, lost: 3, wantUnreadable: 2, wantReadOnly: 1},
		{name: "no proof", nodes: 3, lost: 2, silent: true, wantReadOnly: 1},
		{name: "no vote", nodes: 6, lost: 5, wantReadOnly: 1},
		{name: "RequireHalf", nodes: 2, lost: 1, rules: half, wantUnreadable: 1, wantReadOnly: 1, wantStates: true},
		{name: "RequireHalf", nodes: 3, lost: 2, rules: half},
		{name: "RequireHalf", nodes: 5, lost: 3, rules: half},
		{name: "strategy", nodes: 3, lost: 2, rules: holdfast.SplitBrain{Strategy: sbr.StaticQuorum{QuorumSize: 2}}},
		{name: "no lease", nodes: 2, lost: 1, storeLostAfter: -1},
		{name: "no lease", nodes: 3, lost: 2, storeLostAfter: -1},
	} {
		for _, o := range []outage{down, hanging, readOnly} {
			t.Run(fmt.Sprintf("%s/%d of %d/%s", tt.name, tt.lost, tt.nodes, o), func(t *testing.T) {
				sample.Select(t)
				var failing atomic.Bool
				runHotel(t, tt.config(o, &failing), func(h hotel) { tt.check(h, o, &failing) })
			})
		}
	}
}

func (tt crashCase) config(o outage, failing *atomic.Bool) holdfasttest.Config {
	store := sync.OnceValue(func() journal.Journal { return memory.New() })
	return holdfasttest.Config{Nodes: tt.nodes, Configure: func(_ int, c *holdfast.Config) {
		c.Journal, c.SplitBrain, c.StoreLostAfter = failingStore{store(), o, failing}, tt.rules, tt.storeLostAfter
	}}
}

// loseNodes kills or partitions the first tt.lost nodes, and returns the others.
func (tt crashCase) loseNodes(h hotel) (survivors []*holdfast.Node) {
	for i := tt.lost; i < tt.nodes; i++ {
		survivors = append(survivors, h.Node(i))
	}

	for i := range tt.lost {
		if !tt.silent {
			h.Kill(i)
			continue
		}
		for other := i + 1; other < tt.nodes; other++ {
			h.Cut(i, other)
		}
	}
	return survivors
}

func (tt crashCase) check(h hotel, o outage, failing *atomic.Bool) {
	want := tt.wantUnreadable
	if o == readOnly {
		want = tt.wantReadOnly
	}

	for i := 5; i < tt.nodes; i++ { // leaves the five votes to the first nodes
		h.Replace(i)
		time.Sleep(settleTime)
	}
	owned := map[*holdfast.Node]int{}
	for i := range tt.nodes {
		owned[h.Node(i)] = countRooms(h.Node(i))
	}

	failing.Store(true)
	defer failing.Store(false)
	survivors := tt.loseNodes(h)
	time.Sleep(25 * time.Second)
	survivors = slices.DeleteFunc(survivors, func(n *holdfast.Node) bool { return n.Err() != nil })
	if len(survivors) != want {
		h.Fatalf("got %d running nodes after 25s, want %d", len(survivors), want)
	}
	if want == 0 {
		return
	}

	time.Sleep(15 * time.Second)
	failing.Store(false)
	h.Heal()
	time.Sleep(settleTime)

	states := 0
	for _, n := range survivors {
		if err := n.Err(); err != nil {
			h.Fatalf("a survivor has exited: %v", err)
		}
		if tt.wantStates {
			states += owned[n]
		}
	}
	if got := h.addGuests(survivors[0], 0); got != states && !tt.silent {
		h.Errorf("got %d states, want %d", got, states)
	}
}

// The last of three nodes does not wait indefinitely.
func TestLastNodeExitsWithoutStore(t *testing.T) {
	for _, o := range []outage{down, hanging, readOnly} {
		t.Run(string(o), func(t *testing.T) {
			var failing atomic.Bool
			tt := crashCase{nodes: 3, lost: 2}
			runHotel(t, tt.config(o, &failing), func(h hotel) {
				failing.Store(true)
				defer failing.Store(false)
				h.wantExit(tt.loseNodes(h)[0], 55*time.Second, 75*time.Second, holdfast.ErrStoreLost)
			})
		})
	}
}

// A survivor's own setting delays its exit, but only the claim row can let a minority continue.
func TestRequireHalfOfCrashedNodeAppliesAfterOutage(t *testing.T) {
	cfg := holdfasttest.Config{Nodes: 3, Configure: func(node int, c *holdfast.Config) {
		c.SplitBrain.RequireHalf = node == 0
	}}
	runHotel(t, cfg, func(h hotel) {
		h.StoreDown(40 * time.Second)
		survivor := crashCase{nodes: 3, lost: 2}.loseNodes(h)[0]
		h.wantExit(survivor, 39*time.Second, 55*time.Second, cluster.ErrLostQuorum)
	})
}

// A survivor that has lost only its own access to the store waits too. Its replacements continue after it has exited.
func TestReplacementsFollowSurvivorWithoutStore(t *testing.T) {
	for _, o := range []outage{down, readOnly} {
		t.Run(string(o), func(t *testing.T) {
			var failing atomic.Bool
			store := sync.OnceValue(func() journal.Journal { return memory.New() })
			cfg := holdfasttest.Config{Nodes: 3, Configure: func(_ int, c *holdfast.Config) {
				c.Journal = store()
				if !failing.Load() { // the node is not a replacement
					c.Journal = failingStore{store(), o, &failing}
				}
			}}

			runHotel(t, cfg, func(h hotel) {
				failing.Store(true)
				defer failing.Store(false)
				survivor := crashCase{nodes: 3, lost: 2}.loseNodes(h)[0]
				h.wantExit(survivor, 55*time.Second, 75*time.Second, holdfast.ErrStoreLost)

				time.Sleep(settleTime)
				if got := h.addGuests(h.Node(0), 1); got != rooms {
					h.Errorf("got %d guests, want %d", got, rooms)
				}
			})
		})
	}
}
