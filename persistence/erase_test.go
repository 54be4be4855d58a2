package persistence_test

import (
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

type (
	person struct {
		Email string
		Gone  bool
		Moves int
	}
	moved struct {
		Email string
		Gone  bool
	}
)

// people is a type whose entities can be erased, as a program of a SnapshotVersion has it.
type people struct {
	*persistence.Type[person, moved]
	move  sharding.Method[string, string]
	erase sharding.Method[struct{}, struct{}]
	clear sharding.Method[struct{}, struct{}]
}

func newPeople(version int) people {
	t := persistence.NewType("person", func(p person, e moved) person { return person{e.Email, e.Gone, p.Moves + 1} })
	t.SnapshotVersion, t.SnapshotEvery = version, 3
	nothing := func(person) struct{} { return struct{}{} }
	return people{
		Type: t,
		move: persistence.Handle(t, "move", func(p person, email string) ([]moved, error) {
			if email == "" {
				return nil, sharding.Reject("no-email")
			}
			return []moved{{Email: email}}, nil
		}, func(p person) string { return fmt.Sprint(p.Email, " ", p.Moves) }),
		erase: persistence.Erase(t, "erase", func(person, struct{}) ([]moved, error) { return []moved{{Gone: true}}, nil }, nothing),
		clear: persistence.Erase(t, "clear", func(person, struct{}) ([]moved, error) { return nil, nil }, nothing),
	}
}

const secret = "anna.example.erase.me"

// An erased entity starts again, and none of its earlier data remains.
func TestEraseStartsEmptyHistory(t *testing.T) {
	for _, how := range []string{"with an event", "without one"} {
		t.Run(how, func(t *testing.T) {
			p, store := newPeople(0), memory.New()
			n := newNode(t, "node-1", p, store, 1)
			erase, left := p.erase, uint64(1)
			if how == "without one" {
				erase, left = p.clear, 0
			}

			for i := range 7 {
				key := sharding.CommandID(t.Context(), fmt.Sprint("c", i))
				shardtest.MustAsk(key, t, p.move, n, "a", secret)
			}
			if erased, err := p.Erased(t.Context(), store, "a"); err != nil || erased {
				t.Errorf("before: got erased %v, %v", erased, err)
			}

			key := sharding.CommandID(t.Context(), "erase")
			for range 2 { // the second time it is a repeat
				shardtest.MustAsk(key, t, erase, n, "a", struct{}{})
			}
			if erased, err := p.Erased(t.Context(), store, "a"); err != nil || !erased {
				t.Errorf("after: got erased %v, %v", erased, err)
			}

			wantNothing(t, store, n.shard("a"))

			// On this node, on another, and with a program that has no use for the snapshot.
			for epoch, version := range []int{0, 0, 1} {
				if epoch > 0 {
					p = newPeople(version)
					n = newNode(t, fmt.Sprint("node-", epoch+1), p, store, uint64(epoch)+1)
				}
				_, err := p.move.Ask(sharding.CommandID(t.Context(), "c3"), n, "a", secret)
				wantCode(t, err, sharding.Failed)
				if !sharding.MayHaveRun(err) || !strings.Contains(err.Error(), "erased") {
					t.Errorf("a repeat: got %v, want that it has run and was erased", err)
				}
				want := fmt.Sprint("b ", left+uint64(epoch)+1)
				if got, err := p.move.Ask(t.Context(), n, "a", "b"); err != nil || got != want {
					t.Errorf("version %d: got %q, %v, want %q", version, got, err, want)
				}
			}

			for i := range 5 { // and over the next snapshots
				want := fmt.Sprint("b ", left+uint64(i)+4)
				if got, err := p.move.Ask(t.Context(), n, "a", "b"); err != nil || got != want {
					t.Fatalf("got %q, %v, want %q", got, err, want)
				}
			}

			p = newPeople(2)
			if r, err := p.Load(t.Context(), store, "a"); err != nil || r.State.Moves != int(left)+8 || r.Seq != 15+left {
				t.Errorf("got %+v, %v, want the new history of %d events", r, err, left+8)
			}
		})
	}
}

// wantNothing looks at all that a store returns.
func wantNothing(t *testing.T, store *memory.Store, shard int) {
	t.Helper()
	st := journal.Stream{Shard: journal.Shard{Type: "person", Index: shard}, ID: "a"}
	page, err := store.Read(t.Context(), st, 0, 0)
	if err != nil {
		t.Fatal(err)
	}

	snap, _, err := store.Snapshot(t.Context(), st)
	if err != nil {
		t.Fatal(err)
	}
	commands, err := store.ListCommands(t.Context(), st, "", 0)
	if err != nil || len(commands.Commands) != 8 {
		t.Fatalf("got %d commands, %v, want the ids of all 8", len(commands.Commands), err)
	}

	text := string(snap.Payload)
	for _, e := range page.Events {
		text += string(e.Payload)
	}
	for _, c := range commands.Commands {
		text += string(c.Reply)
	}
	if strings.Contains(text, secret) {
		t.Errorf("the store still returns %q", text)
	}
}

func TestErasedDurableStateIsEmpty(t *testing.T) {
	profiles, rename := newProfiles()
	erase := persistence.Erase(profiles, "erase", func(Profile, struct{}) ([]Profile, error) { return nil, nil }, func(Profile) struct{} { return struct{}{} })
	store := memory.New()
	n := newNode(t, "node-1", profiles, store, 1)
	shardtest.MustAsk(sharding.CommandID(t.Context(), "c"), t, rename, n, "a", secret)
	shardtest.MustAsk(t.Context(), t, erase, n, "a", struct{}{})
	if erased, err := profiles.Erased(t.Context(), store, "a"); err != nil || !erased {
		t.Errorf("got erased %v, %v", erased, err)
	}
	n = newNode(t, "node-2", profiles, store, 2)
	if got, err := rename.Ask(t.Context(), n, "a", "b"); err != nil || got != "b1" {
		t.Errorf("got %q, %v, want b1, the first change of a new one", got, err)
	}
}

// The program that erases is older than the one that stored the state.
func TestEraseRemovesUnknownFields(t *testing.T) {
	store := memory.New()
	if err := change(t, store, 1, func(p *personV2) { *p = personV2{Name: "anna", Email: secret, Lines: []homeV2{{"Ulm", secret}}} }); err != nil {
		t.Fatal(err)
	}
	typ, _ := stateOf[personV1]()
	erase := persistence.Erase(typ, "erase", func(personV1, string) ([]personV1, error) { return nil, nil }, func(personV1) string { return "" })
	edit := persistence.Update(typ, "edit", func(p personV1, name string) (personV1, error) { p.Name = name; return p, nil }, func(personV1) string { return "" })
	n := newNode(t, "node", typ, store, 2)
	shardtest.MustAsk(t.Context(), t, erase, n, "a", "")
	shardtest.MustAsk(t.Context(), t, edit, n, "a", "ben")
	for rec, err := range typ.History(t.Context(), store, "a", 0) {
		if err != nil {
			t.Fatal(err)
		}
		if len(rec.Event.Lines) > 0 {
			t.Errorf("got %+v, want nothing of before", rec.Event)
		}
	}

	newer, _ := stateOf[personV2]()
	if got, err := newer.Load(t.Context(), store, "a"); err != nil || got.State.Email != "" || got.State.Name != "ben" {
		t.Errorf("got %+v, %v, want only the new name", got.State, err)
	}
}

// Such a type stores no state with its new history, which is all the same whole.
func TestErasedEntityLoadsWithoutSnapshots(t *testing.T) {
	p, store := newPeople(0), memory.New()
	p.SnapshotEvery = -1
	n := newNode(t, "node-1", p, store, 1)
	for range 3 {
		shardtest.MustAsk(t.Context(), t, p.move, n, "a", secret)
	}

	shardtest.MustAsk(t.Context(), t, p.erase, n, "a", struct{}{})
	shardtest.MustAsk(t.Context(), t, p.move, n, "a", "b")
	wantWhole := func(what string, r persistence.Result[person], err error) {
		t.Helper()
		if want := (person{"b", false, 2}); err != nil || r.State != want || r.Seq != 5 {
			t.Errorf("%s: got %+v, %v, want %+v after event 5", what, r, err, want)
		}
	}
	r, err := p.Load(t.Context(), store, "a")
	wantWhole("Load", r, err)
	r, err = persistence.StateAt(t.Context(), p.Type, store, "a", time.Now().Add(time.Hour))
	wantWhole("StateAt", r, err)
	p.SnapshotEvery = 0 // a later program has snapshots
	n = newNode(t, "node-2", p, store, 2)
	if got := shardtest.MustAsk(t.Context(), t, p.move, n, "a", "c"); got != "c 3" {
		t.Errorf("got %q, want c 3", got)
	}

	r, err = persistence.StateAt(t.Context(), p.Type, store, "a", time.Now().Add(time.Hour))
	if err != nil || r.State.Moves != 3 {
		t.Errorf("later: got %+v, %v, want three moves", r, err)
	}
}
