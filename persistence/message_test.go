package persistence_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

type (
	sentUnits struct{ Units int }
	sentCents struct{ Cents int }
)

func centsAsUnits(c sentCents) ([]byte, error) { return json.Marshal(sentUnits{c.Cents / 100}) }

func unitsAsCents(b []byte) (sentCents, error) {
	var old sentUnits
	err := json.Unmarshal(b, &old)
	return sentCents{old.Units * 100}, err
}

// echoes is a type whose method returns its request, which travels in units.
func echoes() (*persistence.Type[Account, Deposited], sharding.Method[sentCents, sentCents]) {
	t := persistence.NewType("echo", Account.Apply)
	persistence.WriteMessage(t, "echo", centsAsUnits, unitsAsCents)
	return t, persistence.Query(t, "echo", func(_ Account, c sentCents) (sentCents, error) { return c, nil })
}

func TestMessageUsesOlderFormIfLossless(t *testing.T) {
	typ, _ := echoes()
	m := typ.CallDefinition().Methods["echo"]
	for _, tt := range []struct {
		cents int
		want  string
	}{{500, `{"Units":5}`}, {0, `{"Units":0}`}, {550, `{"Cents":550}`}} {
		text, err := m.EncodeReply(sentCents{tt.cents})
		if err != nil || string(text) != tt.want {
			t.Errorf("%d: got %s, %v, want %s", tt.cents, text, err, tt.want)
		}
		if got, err := m.DecodeReply(text); err != nil || got != (sentCents{tt.cents}) {
			t.Errorf("%s: got %v, %v, want %d", text, got, err, tt.cents)
		}
	}

	if got, err := m.DecodeRequest([]byte(`{"Pence":5}`)); err == nil || !strings.Contains(err.Error(), "Pence") {
		t.Errorf("a text of another release: got %v, %v, want an error that names the field", got, err)
	}
}

// A message is not sent if its receiver would mistake it for the older form.
func TestAmbiguousMessageIsNotSent(t *testing.T) {
	typ := persistence.NewType("echo", Account.Apply)
	persistence.WriteMessage(typ, "echo", func(c sentCents) ([]byte, error) { return json.Marshal(sentCents{c.Cents / 100}) }, func(b []byte) (sentCents, error) {
		var old sentCents // its field had the same name
		err := json.Unmarshal(b, &old)
		return sentCents{old.Cents * 100}, err
	})
	persistence.Query(typ, "echo", func(_ Account, c sentCents) (sentCents, error) { return c, nil })
	m := typ.CallDefinition().Methods["echo"]
	if text, err := m.EncodeReply(sentCents{500}); err != nil || string(text) != `{"Cents":5}` {
		t.Errorf("got %s, %v, want 5", text, err)
	}
	if text, err := m.EncodeReply(sentCents{550}); err == nil {
		t.Errorf("got %s, want an error: it reads as 55000", text)
	}
}

func TestCheckReportsLossyMessage(t *testing.T) {
	typ, echo := echoes()
	var found []string
	n := newNodeWith(t, "node-1", typ, memory.New(), 1, persistence.BindOptions{Check: func(problem error) { found = append(found, problem.Error()) }})
	for _, cents := range []int{500, 550} {
		if got, err := echo.Ask(t.Context(), n, "a", sentCents{cents}); err != nil || got.Cents != cents {
			t.Errorf("got %v, %v, want %d", got, err, cents)
		}
	}
	if len(found) != 2 || !strings.Contains(found[0], `"Cents"`) { // the request and the reply
		t.Errorf("got %q, want the request and the reply of 550", found)
	}
}

func TestWriteMessageMustPrecedeMethod(t *testing.T) {
	typ, _ := echoes()
	persistence.WriteMessage(typ, "echo", centsAsUnits, unitsAsCents)
	persistence.WriteMessage(typ, "later", centsAsUnits, unitsAsCents)
	persistence.WriteMessage(typ, "later", centsAsUnits, unitsAsCents)
	persistence.WriteMessage[sentCents](typ, "none", nil, nil)
	persistence.WriteMessage(typ, "any", func(any) ([]byte, error) { return nil, nil }, func([]byte) (any, error) { return nil, nil })
	err := typ.CallDefinition().Err
	for _, want := range []string{`"echo" comes after`, `"later" is called twice`, `"later": no method`, `"none" lacks`, `"any" is for the interface`} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to contain %s", err, want)
		}
	}
}
