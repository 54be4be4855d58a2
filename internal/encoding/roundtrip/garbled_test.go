package roundtrip_test

import (
	"encoding/json"
	"errors"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/encoding/roundtrip"
)

// textOrObject is like the unions of openai-go. It holds a string, or the text of any other JSON value.
type textOrObject struct{ OfString string }

func (u *textOrObject) UnmarshalJSON(data []byte) error {
	if json.Unmarshal(data, &u.OfString) != nil {
		u.OfString = string(data)
	}
	return nil
}

// centsFromDollars is read as dollars, but written as cents.
type centsFromDollars int

func (c *centsFromDollars) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, (*int)(c))
	*c *= 100
	return err
}

// expandable is like the expandable objects of stripe-go. It is read from an ID or from a whole object.
type expandable struct {
	ID     string          `json:"id"`
	Type   string          `json:"object"`
	Charge *expandedCharge `json:"-"`
}

type expandedCharge struct {
	ID     string `json:"id"`
	Amount int    `json:"amount"`
}

func (e *expandable) UnmarshalJSON(data []byte) error {
	if data[0] == '"' {
		return json.Unmarshal(data, &e.ID)
	}
	type plain expandable
	if err := json.Unmarshal(data, (*plain)(e)); err != nil || e.Type != "charge" {
		return err
	}
	return json.Unmarshal(data, &e.Charge)
}

// normalizedLink normalizes its URL in two passes, sets a default, and has fields that are not meant to be stored.
type normalizedLink struct {
	URL     string          `json:"url"`
	Scheme  string          `json:"Scheme,omitempty"`
	Retries int             `json:"retries"`
	Parsed  *url.URL        `json:"-"`
	Last    *expandedCharge `json:"-"`
}

func (l *normalizedLink) UnmarshalJSON(data []byte) (err error) {
	type plain normalizedLink
	if err := json.Unmarshal(data, (*plain)(l)); err != nil {
		return err
	}
	l.URL, l.Retries = strings.TrimRight(strings.TrimSpace(strings.ToLower(l.URL)), "/"), max(l.Retries, 3)
	if l.Parsed, err = url.Parse(strings.TrimSpace(l.URL)); err == nil && l.Scheme != "" {
		l.Parsed.Scheme = l.Scheme
	}
	return err
}

// stamped records when it was decoded, so its excluded field differs in each pass.
type stamped struct {
	Name  string `json:"name"`
	Stamp *stamp `json:"-"`
}

type stamp struct {
	At     time.Time
	Source string
}

func (s *stamped) UnmarshalJSON(data []byte) error {
	type plain stamped
	s.Stamp = &stamp{At: time.Now()}
	return json.Unmarshal(data, (*plain)(s))
}

// station is part of a graph whose cycles are not encoded.
type station struct {
	Link  normalizedLink
	Next  stationCount
	Depot depot `json:",omitzero"`
}

type stationCount []*station

func (s stationCount) MarshalJSON() ([]byte, error) { return json.Marshal(make([]*int, len(s))) }

type depot struct{ Left, Right *station }

func (depot) IsZero() bool { return true }

// anyUnion keeps the whole input in generic form.
type anyUnion struct{ OfAny any }

func (u *anyUnion) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &u.OfAny) }

func encodeError(v any, use roundtrip.Use) error {
	_, err := roundtrip.Of(reflect.TypeOf(v)).Encode(nil, v, use)
	return err
}

// A value that an earlier release has garbled can be read, but is not garbled further in the store.
func TestValueThatWasStoredGarbled(t *testing.T) {
	var old textOrObject
	if err := json.Unmarshal([]byte(`{"OfString":"Köln"}`), &old); err != nil {
		t.Fatal(err)
	}
	for _, v := range []any{old, []anyUnion{{map[string]any{"OfAny": "Köln"}}}} {
		if err := encodeError(v, roundtrip.Reply); err != nil {
			t.Errorf("old reply %v: got %v, want no error", v, err)
		}
	}
	if encodeError(old, roundtrip.Stored) == nil || encodeError(textOrObject{"Köln"}, roundtrip.Reply) == nil {
		t.Error("a write of the old value or a reply with a new one was accepted")
	}
}

func TestGarbledValuesAreFound(t *testing.T) {
	type call struct{ Arguments textOrObject }
	type transaction struct{ Source *expandable }
	for field, v := range map[string]any{
		"Calls[].Arguments.OfString": &struct{ Calls []call }{[]call{{textOrObject{"Köln"}}}},
		"Price":                      struct{ Price centsFromDollars }{5},
		"Source.Charge":              transaction{&expandable{"ch", "charge", &expandedCharge{"ch", 500}}},
		"[].Charge":                  map[string]expandable{"a": {"ch", "charge", &expandedCharge{"ch", 1}}},
	} {
		if e, ok := errors.AsType[*roundtrip.Error](encodeError(v, roundtrip.Stored)); !ok || e.Field != field {
			t.Errorf("got %v, want an error for the field %s", e, field)
		}
	}
}

// The check applies to a transferred state too.
func TestGarbledTransferIsRefused(t *testing.T) {
	if err := encodeError(struct{ Price centsFromDollars }{5}, roundtrip.Transfer); err == nil {
		t.Error("got no error")
	}
	if err := encodeError(normalizedLink{URL: "HTTPS://Shop.test/"}, roundtrip.Transfer); err != nil {
		t.Errorf("got %v for a normalized value, want no error", err)
	}
}

func TestHealthyValuesAreNotGarbled(t *testing.T) {
	for _, v := range []any{
		(*expandable)(nil),
		time.Now(),
		json.RawMessage(`{"a": 1}`),
		expandable{ID: "not expanded"},
		struct{ Calls []textOrObject }{},
		normalizedLink{URL: "HTTPS://Shop.test/a /", Parsed: &url.URL{Host: "stale"}, Last: &expandedCharge{"ch", 1}},
		stamped{"a", &stamp{}},
		expandable{"ch", "charge", &expandedCharge{ID: "ch"}}, // as it is read from the store
	} {
		if err := encodeError(v, roundtrip.Stored); err != nil {
			t.Errorf("%T: got %v, want no error", v, err)
		}
	}
}

// An endless recursion would overflow the stack, which stops the process.
func TestCyclesAreNotFollowed(t *testing.T) {
	ring, omitted := &station{}, &station{}
	ring.Next = stationCount{ring, ring}
	omitted.Depot = depot{omitted, omitted}
	for _, v := range []*station{ring, omitted} {
		if err := encodeError(v, roundtrip.Stored); err != nil {
			t.Errorf("got %v, want no error", err)
		}
	}
}
