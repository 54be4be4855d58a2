package persistence_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

type Profile struct {
	Name    string
	Changes int
}

func newProfiles() (*persistence.Type[Profile, Profile], sharding.Method[string, string]) {
	profiles := persistence.NewState[Profile]("profile")
	rename := persistence.Update(profiles, "rename", func(p Profile, name string) (Profile, error) {
		if name == "" {
			return p, errAmount
		}
		return Profile{name, p.Changes + 1}, nil
	}, func(p Profile) string { return fmt.Sprint(p.Name, p.Changes) })
	return profiles, rename
}

func TestDurableStateKeepsOnlyLatestRevision(t *testing.T) {
	profiles, rename := newProfiles()
	read := persistence.QueryResult(profiles, "read", func(_ context.Context, r persistence.Result[Profile], _ struct{}) (string, error) {
		return fmt.Sprint(r.State.Name, " at ", r.Seq), nil
	})
	store := memory.New()
	n := newNode(t, "node-1", profiles, store, 1)
	for i, name := range []string{"x", "y", "z"} {
		if got, err := rename.Ask(t.Context(), n, "a", name); err != nil || got != fmt.Sprint(name, i+1) {
			t.Fatalf("got %q %v, want %s%d", got, err, name, i+1)
		}
	}

	_, err := rename.Ask(t.Context(), n, "a", "")
	wantCode(t, err, "")
	key := sharding.CommandID(t.Context(), "key")
	for epoch := range uint64(3) { // and on other nodes
		if got, err := rename.Ask(key, n, "a", "w"); err != nil || got != "w4" {
			t.Fatalf("got %q %v, want the first reply, w4", got, err)
		}
		if got, err := read.Ask(t.Context(), n, "a", struct{}{}); err != nil || got != "w at 4" {
			t.Fatalf("got %q %v, want w at 4", got, err)
		}
		n = newNode(t, "node-2", profiles, store, epoch+2)
	}

	page, err := store.Read(t.Context(), journal.Stream{Shard: journal.Shard{Type: "profile", Index: n.shard("a")}, ID: "a"}, 0, 0)
	if err != nil || len(page.Events) != 1 || page.Events[0].Type != "state" || page.Forgotten != 3 {
		t.Fatalf("got %+v %v, want the last state only", page, err)
	}
	r, err := profiles.Load(t.Context(), store, "a")
	if err != nil || r.State.Name != "w" || r.Seq != 4 {
		t.Fatalf("got %+v %v, want w at 4", r, err)
	}
}

func TestOlderDurableStateIsUpcast(t *testing.T) {
	profiles, rename := newProfiles()
	store := memory.New()
	shardtest.MustAsk(t.Context(), t, rename, newNode(t, "node-1", profiles, store, 1), "a", "x")
	type profileV2 struct{ Names []string }
	next := persistence.NewState[profileV2]("profile")
	persistence.EventVersion(next, "state", 2, func(_ uint16, payload []byte) (profileV2, error) {
		var old Profile
		err := sharding.DefaultCodec{}.Unmarshal(payload, &old)
		return profileV2{[]string{old.Name}}, err
	})
	add := persistence.Update(next, "rename", func(p profileV2, name string) (profileV2, error) {
		return profileV2{append([]string{name}, p.Names...)}, nil
	}, func(p profileV2) string { return strings.Join(p.Names, " ") })
	if got, err := add.Ask(t.Context(), newNode(t, "node-2", next, store, 2), "a", "y"); err != nil || got != "y x" {
		t.Fatalf("got %q %v, want y x", got, err)
	}

	_, err := newNode(t, "node-3", profiles, store, 3).start(t.Context(), "a")
	wantCode(t, err, sharding.Unreadable)
	if !contains(err, "event 2", "version 2", "update the program") {
		t.Fatalf("got %v, want it to name event, version and remedy", err)
	}
}

func TestEventSizeTriggersSnapshot(t *testing.T) {
	b, store := newBank(), memory.New()
	b.accounts.SnapshotBytes = 40 // {"Amount":1} has 12 bytes
	n := newNode(t, "node-1", b.accounts, store, 1)
	st := journal.Stream{Shard: journal.Shard{Type: "account", Index: n.shard("a")}, ID: "a"}
	for i := range 9 {
		if i == 2 {
			n.passivate("a") // what was there before counts too
		}
		b.mustDeposit(t, n, "a", 1, i+1)
		snap, _, err := store.Snapshot(t.Context(), st)
		if want := uint64((i + 1) / 4 * 4); err != nil || snap.Seq != want {
			t.Fatalf("after event %d: got the snapshot at %d %v, want at %d", i+1, snap.Seq, err, want)
		}
	}
}

func TestSnapshotAtStopAvoidsReplay(t *testing.T) {
	b := newBank()
	b.accounts.SnapshotAtStop = 5
	store := &faulty{Journal: memory.New()}
	n := newNode(t, "node-1", b.accounts, store, 1)
	stop := func(id string) {
		n.live[id].Stop(t.Context())
		n.passivate(id)
	}
	replayed := func(id string, balance int) int {
		t.Helper()
		before := store.read
		b.wantBalance(t, n, id, balance)
		return store.read - before
	}
	for i := range 4 {
		b.mustDeposit(t, n, "a", 1, i+1)
	}

	stop("a")
	if got := replayed("a", 4); got != 4 {
		t.Errorf("below the number: got %d events replayed, want 4", got)
	}
	b.mustDeposit(t, n, "a", 1, 5)
	stop("a")
	if got := replayed("a", 5); got != 0 {
		t.Errorf("got %d events replayed, want none", got)
	}

	// A state that user code may have spoilt is not stored, nor one of a node
	// that has lost the shard.
	for i := range 5 {
		b.mustDeposit(t, n, "b", 1, i+1)
	}

	live := n.live["b"]
	if _, err := b.deposit.Ask(t.Context(), n, "b", Deposit{13}); err == nil {
		t.Fatal("got no error")
	}
	live.Stop(t.Context())
	if got := replayed("b", 5); got != 5 {
		t.Errorf("after a failure: got %d events replayed, want 5", got)
	}

	n.invalid = true
	stop("b")
	n.invalid = false
	if got := replayed("b", 5); got != 5 {
		t.Errorf("without the right: got %d events replayed, want 5", got)
	}
}

func TestEffectRunsOnceAfterWrite(t *testing.T) {
	b := newBank()
	store := &faulty{Journal: memory.New()}
	var got []string
	persistence.Effect(b.accounts, func(ctx context.Context, r persistence.Result[Account], events []Deposited) {
		stored, err := b.accounts.Load(ctx, store, r.ID)
		if err != nil || stored.Seq != r.Seq || stored.State != r.State {
			t.Errorf("got an effect of %+v, and %+v %v in the store", r, stored, err)
		}
		got = append(got, fmt.Sprint(r.ID, " ", r.State.Balance, events))
	})
	n := newNode(t, "node-1", b.accounts, store, 1)
	key := sharding.CommandID(t.Context(), "key")
	for range 3 {
		shardtest.MustAsk(key, t, b.deposit, n, "a", Deposit{10})
		n.passivate("a")
	}

	b.mustDeposit(t, n, "a", 0, 10) // no event
	if _, err := b.withdraw.Ask(t.Context(), n, "a", Withdraw{99}); err == nil {
		t.Fatal("got no refusal")
	}
	store.fault = failWith(journal.ErrUnavailable)
	if _, err := b.deposit.Ask(t.Context(), n, "a", Deposit{1}); err == nil {
		t.Fatal("got no error")
	}
	if want := "[a 10 [{10}]]"; fmt.Sprint(got) != want {
		t.Errorf("got effects %v, want %v", got, want)
	}
}

func TestCommandTimeMatchesEventTime(t *testing.T) {
	store := memory.New()
	type stamped struct{ At time.Time }
	stamps := persistence.NewType("stamp", func(_, e stamped) stamped { return e })
	stamp := persistence.HandleResult(stamps, "stamp", func(_ context.Context, r persistence.Result[stamped], _ struct{}) ([]stamped, error) {
		return []stamped{{r.Now}}, nil
	}, func(r persistence.Result[stamped]) time.Time { return r.State.At })
	now := time.Date(2026, 3, 4, 5, 6, 7, 8, time.FixedZone("x", 3600))
	n := newNodeWith(t, "node-1", stamps, store, 1, persistence.BindOptions{Now: func() time.Time { return now }})
	for i, d := range []time.Duration{0, time.Hour, -24 * time.Hour} { // a clock may be set back
		now = now.Add(d)
		if got, err := stamp.Ask(t.Context(), n, "a", struct{}{}); err != nil || got != now.UTC() {
			t.Fatalf("got %v %v, want %v", got, err, now.UTC())
		}
		for rec, err := range stamps.History(t.Context(), store, "a", uint64(i)) {
			if err != nil || !rec.Time.Equal(now) {
				t.Fatalf("got an event of %v %v, want %v", rec.Time, err, now)
			}
		}
	}
}
