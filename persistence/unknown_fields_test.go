package persistence_test

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

type (
	homeV1   struct{ City string }
	homeV2   struct{ City, Land string }
	personV1 struct {
		Nick  string `json:",omitempty"`
		Name  string
		Home  homeV1
		Pets  map[string]homeV1
		Lines []homeV1
	}
	personV2 struct {
		Nick  string `json:",omitempty"`
		Name  string
		Home  homeV2
		Pets  map[string]homeV2
		Lines []homeV2
		ID    int64
		Email string `json:",omitempty"`
	}
)

// stateOf is a type that keeps an S, with a command that changes it at will.
func stateOf[S any]() (*persistence.Type[S, S], sharding.Method[string, S]) {
	t := persistence.NewState[S]("person")
	return t, persistence.Query(t, "read", func(s S, _ string) (S, error) { return s, nil })
}

// change runs one command that replaces the state.
func change[S any](t *testing.T, store *memory.Store, epoch uint64, f func(*S)) error {
	t.Helper()
	typ, _ := stateOf[S]()
	edit := persistence.Update(typ, "edit", func(s S, _ string) (S, error) { f(&s); return s, nil }, func(S) string { return "" })
	_, err := edit.Ask(t.Context(), newNode(t, "node", typ, store, epoch), "a", "")
	return err
}

func TestOlderProgramKeepsNewerFields(t *testing.T) {
	store := memory.New()
	const id = 1<<53 + 1
	steps := []error{
		change(t, store, 1, func(p *personV2) {
			*p = personV2{Name: "anna", ID: id, Email: "a@b", Home: homeV2{"Ulm", "D"}, Pets: map[string]homeV2{"x": {"X", "D"}, "y": {"Y", "F"}}}
		}),
		change(t, store, 2, func(p *personV1) {
			p.Name, p.Home.City = "ben", "Bonn"
			delete(p.Pets, "y")
		}),
		change(t, store, 3, func(p *personV2) { p.Nick = "b" }),
		change(t, store, 4, func(p *personV1) { p.Nick = ""; p.Pets["y"] = homeV1{"Z"} }),
	}
	for i, err := range steps {
		if err != nil {
			t.Fatalf("step %d: %v", i+1, err)
		}
	}

	typ, _ := stateOf[personV2]()
	got, err := typ.Load(t.Context(), store, "a")
	p := got.State
	if err != nil || p.Name != "ben" || p.ID != id || p.Email != "a@b" || p.Home != (homeV2{"Bonn", "D"}) || p.Nick != "" ||
		len(p.Pets) != 2 || p.Pets["x"] != (homeV2{"X", "D"}) || p.Pets["y"] != (homeV2{"Z", ""}) {
		t.Errorf("got %+v %v, want what both have written", p, err)
	}
}

func TestUnknownListFieldBlocksCommands(t *testing.T) {
	store := memory.New()
	if err := change(t, store, 1, func(p *personV2) { p.Lines = []homeV2{{"a", "b"}} }); err != nil {
		t.Fatal(err)
	}
	err := change(t, store, 2, func(p *personV1) { p.Name = "ben" })
	wantCode(t, err, sharding.Unreadable)
	if !contains(err, "Lines.Land", "update the program") || sharding.MayHaveRun(err) {
		t.Errorf("got %v, want it to name the field and the remedy", err)
	}
	typ, read := stateOf[personV1]()
	if got, err := read.Ask(t.Context(), newNode(t, "node", typ, store, 3), "a", ""); err != nil || got.Lines[0].City != "a" {
		t.Errorf("got %+v %v, want the state to be read", got, err)
	}
}

func TestRenamedStateFieldIsRejected(t *testing.T) {
	type before struct{ Balance int }
	type after struct{ Cents int }
	type afterTag struct {
		Cents int `json:"cents,omitempty"`
	}
	type moved struct{ Money struct{ Balance int } }
	store := memory.New()
	if err := change(t, store, 1, func(s *before) { s.Balance = 151 }); err != nil {
		t.Fatal(err)
	}

	for name, load := range map[string]func() error{
		"Cents": func() error { typ, _ := stateOf[after](); _, err := typ.Load(t.Context(), store, "a"); return err },
		"cents": func() error { typ, _ := stateOf[afterTag](); _, err := typ.Load(t.Context(), store, "a"); return err },
		"Money": func() error { typ, _ := stateOf[moved](); _, err := typ.Load(t.Context(), store, "a"); return err },
	} {
		if err := load(); !contains(err, "Balance", name, "EventVersion") {
			t.Errorf("got %v, want an error that names Balance, %s and the remedy", err, name)
		}
	}

	// What is zero was never lost.
	if err := change(t, store, 2, func(s *before) { s.Balance = 0 }); err != nil {
		t.Fatal(err)
	}
	if err := change(t, store, 3, func(s *after) { s.Cents++ }); err != nil {
		t.Errorf("an empty field: got %v, want no error", err)
	}
}

func TestFieldInOtherStatesIsNoRename(t *testing.T) {
	type before struct {
		Name string
		Nick string `json:",omitempty"`
	}
	type after struct {
		Name  string
		Nick  string `json:",omitempty"`
		Email string `json:",omitempty"`
	}
	store := memory.New()
	typ, read := stateOf[before]()
	edit := persistence.Update(typ, "edit", func(s before, nick string) (before, error) { s.Nick = nick; return s, nil }, func(before) string { return "" })
	now := time.Now()
	n := newNodeWith(t, "node", typ, store, 1, persistence.BindOptions{Now: func() time.Time { return now }})
	if err := change(t, store, 1, func(s *after) { s.Email = "a@b" }); err != nil {
		t.Fatal(err)
	}

	_, err := read.Ask(t.Context(), n, "a", "")
	wantCode(t, err, sharding.Unreadable)
	if !contains(err, "Email", "Nick") {
		t.Errorf("got %v, want it to name Email and Nick", err)
	}

	now = now.Add(-time.Hour) // b had a nick before there was an email
	shardtest.MustAsk(t.Context(), t, edit, n, "b", "benny")
	if _, err := edit.Ask(t.Context(), n, "a", "anny"); err != nil {
		t.Errorf("got %v, want a nick to be no new name of an email", err)
	}

	newer, _ := stateOf[after]()
	if got, err := newer.Load(t.Context(), store, "a"); err != nil || got.State.Email != "a@b" || got.State.Nick != "anny" {
		t.Errorf("got %+v %v, want both", got, err)
	}
}

func TestTypeMismatchErrorIdentifiesField(t *testing.T) {
	type before struct{ Balance int }
	type after struct{ Balance struct{ Cents int } }
	store := memory.New()
	if err := change(t, store, 1, func(s *before) { s.Balance = 5 }); err != nil {
		t.Fatal(err)
	}
	typ, _ := stateOf[after]()
	if _, err := typ.Load(t.Context(), store, "a"); err == nil || !strings.Contains(err.Error(), "Balance") {
		t.Errorf("got %v, want an error that names Balance", err)
	}
}
