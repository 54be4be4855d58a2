package persistence_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// fee is an event whose version 1 was in whole units.
type fee struct {
	Cents int64
	Tags  map[string]int `json:",omitempty"`
}

type feeV1 struct{ Units int64 }

func feeFromV1(_ uint16, payload []byte) (fee, error) {
	var old feeV1
	err := json.Unmarshal(payload, &old)
	return fee{Cents: old.Units * 100}, err
}

func newFees(downcast func(fee) ([]byte, error)) (*persistence.Type[flat, fee], sharding.Method[fee, int64]) {
	t := persistence.NewType("fees", func(s flat, e fee) flat { return flat{s.Balance + e.Cents} })
	persistence.EventVersion(t, "fee", 2, feeFromV1)
	persistence.WriteVersion(t, "fee", 1, downcast)
	return t, persistence.Handle(t, "charge", func(_ flat, f fee) ([]fee, error) { return []fee{f}, nil }, func(s flat) int64 { return s.Balance })
}

func inUnits(f fee) ([]byte, error) { return json.Marshal(feeV1{f.Cents / 100}) }

func TestEventUsesOlderVersionIfLossless(t *testing.T) {
	typ, charge := newFees(inUnits)
	store, log := memory.New(), bytes.Buffer{}
	n := newNodeWith(t, "node-1", typ, store, 1, persistence.BindOptions{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	for _, tt := range []struct {
		id   string
		fee  fee
		want string
	}{
		{"whole", fee{Cents: 200}, `version 1: {"Units":2}`},
		{"cents", fee{Cents: 250}, `version 2: {"Cents":250}`},
		{"tags", fee{Cents: 200, Tags: map[string]int{"a": 1}}, `version 2: {"Cents":200,"Tags":{"a":1}}`},
		{"again", fee{Cents: 300}, `version 1: {"Units":3}`},
	} {
		shardtest.MustAsk(t.Context(), t, charge, n, tt.id, tt.fee)
		page, err := store.Read(t.Context(), journal.Stream{Shard: journal.Shard{Type: "fees", Index: n.shard(tt.id)}, ID: tt.id}, 0, 0)
		if err != nil || len(page.Events) != 1 {
			t.Fatalf("%s: got %+v %v, want one event", tt.id, page, err)
		}
		if got := fmt.Sprintf("version %d: %s", page.Events[0].Version, page.Events[0].Payload); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.id, got, tt.want)
		}
		if got, err := typ.Load(t.Context(), store, tt.id); err != nil || got.State.Balance != tt.fee.Cents {
			t.Errorf("%s: got %+v %v, want %d", tt.id, got, err, tt.fee.Cents)
		}
	}

	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "entity_id=cents") || !strings.Contains(got, `event \"fee\" cannot be stored as version 1`) {
		t.Errorf("got the log %q, want one line, about the first event that stays in version 2", got)
	}
}

// A codec that encodes one value in multiple ways does not count as losing data.
func TestDowncastWithNondeterministicCodec(t *testing.T) {
	typ := persistence.NewType("fees", func(s flat, e fee) flat { return flat{s.Balance + e.Cents} })
	persistence.EventVersion(typ, "fee", 2, func(_ uint16, payload []byte) (f fee, err error) { return f, json.Unmarshal(payload, &f) })
	persistence.WriteVersion(typ, "fee", 1, func(f fee) ([]byte, error) { return json.Marshal(f) })
	typ.Codec = gobbed{}
	many := map[string]int{}
	for i := range 20 {
		many[fmt.Sprint(i)] = i
	}
	events, err := typ.EncodeEvents(fee{Cents: 1, Tags: many})
	if err != nil || events[0].Version != 1 {
		t.Errorf("got %+v %v, want version 1", events, err)
	}
}

func TestCheckReportsOnlyUnintendedLoss(t *testing.T) {
	refuse := func(f fee) ([]byte, error) {
		if f.Cents%100 != 0 {
			return nil, errors.New("it has cents")
		}
		return inUnits(f)
	}
	for name, tt := range map[string]struct {
		downcast func(fee) ([]byte, error)
		want     string
	}{
		"lost": {inUnits, "the older version loses something: Cents changes when it is read back"}, "meant": {refuse, ""},
	} {
		typ, charge := newFees(tt.downcast)
		var got []string
		n := newNodeWith(t, "node-1", typ, memory.New(), 1, persistence.BindOptions{Check: func(err error) { got = append(got, err.Error()) }})
		shardtest.MustAsk(t.Context(), t, charge, n, "a", fee{Cents: 250})
		if text := strings.Join(got, "\n"); text == "" != (tt.want == "") || !strings.Contains(text, tt.want) {
			t.Errorf("%s: got %q, want %q", name, text, tt.want)
		}
	}
}

func TestStateWithUnknownFieldsKeepsVersion(t *testing.T) {
	type noted struct {
		Cents int64
		Note  string
	}
	newer := persistence.NewState[noted]("purse")
	persistence.EventVersion(newer, "state", 2, func(_ uint16, payload []byte) (noted, error) {
		f, err := feeFromV1(1, payload)
		return noted{Cents: f.Cents}, err
	})
	set := persistence.Update(newer, "set", func(_, s noted) (noted, error) { return s, nil }, func(s noted) string { return s.Note })
	typ := persistence.NewState[renamed]("purse")
	persistence.EventVersion(typ, "state", 2, func(_ uint16, payload []byte) (renamed, error) {
		f, err := feeFromV1(1, payload)
		return renamed{f.Cents}, err
	})
	persistence.WriteVersion(typ, "state", 1, func(s renamed) ([]byte, error) { return json.Marshal(feeV1{s.Cents / 100}) })
	add := persistence.Update(typ, "add", func(s renamed, n int64) (renamed, error) { return renamed{s.Cents + n}, nil }, func(s renamed) int64 { return s.Cents })
	renew := persistence.Renew(typ, "clear", func(renamed, int64) ([]renamed, error) { return []renamed{{100}}, nil }, func(s renamed) int64 { return s.Cents })

	store := memory.New()
	shardtest.MustAsk(t.Context(), t, set, newNode(t, "node-1", newer, store, 1), "a", noted{100, "kept"})
	var log bytes.Buffer
	n := newNodeWith(t, "node-2", typ, store, 2, persistence.BindOptions{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if got := shardtest.MustAsk(t.Context(), t, add, n, "a", 100); got != 200 {
		t.Errorf("got %d, want 200", got)
	}
	if got, err := newer.Load(t.Context(), store, "a"); err != nil || got.State != (noted{200, "kept"}) {
		t.Errorf("got %+v %v, want the note", got, err)
	}
	if !strings.Contains(log.String(), "a newer release has added fields") {
		t.Errorf("got the log %q, want a line that says why version 1 is not written", log.String())
	}

	shardtest.MustAsk(t.Context(), t, renew, n, "a", 0) // nothing of the old history stays
	page, err := store.Read(t.Context(), journal.Stream{Shard: journal.Shard{Type: "purse", Index: n.shard("a")}, ID: "a"}, 2, 0)
	if err != nil || len(page.Events) != 1 || page.Events[0].Version != 1 {
		t.Errorf("got %+v %v, want a state of version 1", page, err)
	}
}

func TestMistakesOfWriteVersionAreNamed(t *testing.T) {
	for want, call := range map[string]func(*persistence.Type[flat, fee]){
		"call EventVersion before it": func(t *persistence.Type[flat, fee]) { persistence.WriteVersion(t, "fee", 1, inUnits) },
		"has only version 1": func(t *persistence.Type[flat, fee]) {
			persistence.Event[fee](t, "fee")
			persistence.WriteVersion(t, "fee", 1, inUnits)
		},
		"it must be from 1 to 2": func(t *persistence.Type[flat, fee]) {
			persistence.EventVersion(t, "fee", 3, feeFromV1)
			persistence.WriteVersion(t, "fee", 3, inUnits)
		},
		"downcast is nil": func(t *persistence.Type[flat, fee]) {
			persistence.EventVersion(t, "fee", 2, feeFromV1)
			persistence.WriteVersion[fee](t, "fee", 1, nil)
		},
		"is called twice": func(t *persistence.Type[flat, fee]) {
			persistence.EventVersion(t, "fee", 3, feeFromV1)
			persistence.WriteVersion(t, "fee", 1, inUnits)
			persistence.WriteVersion(t, "fee", 2, inUnits)
		},
	} {
		typ := persistence.NewType("fees", func(s flat, _ fee) flat { return s })
		call(typ)
		if err := typ.Definition().Err; !contains(err, want, `"fee"`) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
