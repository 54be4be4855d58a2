package jsondiff

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

type (
	itemV1 struct{ Name string }
	itemV2 struct {
		Color string
		Name  string
		Since time.Time
	}
	orderV1 struct {
		Item  itemV1
		Lines []itemV1
		ByKey map[string]itemV1
		Limit *int `json:"limit,omitempty"`
	}
	orderV2 struct {
		First bool
		Item  itemV2
		Lines []itemV2
		ByKey map[string]itemV2
		Limit *int `json:"limit,omitempty"`
		Extra
		Sizes [2]int
		Note  *string
		Grade grade
	}
	// Extra is embedded, so its field is one of the order.
	Extra struct{ Shop string }
	grade int
)

// MarshalText writes a zero that is no usual one.
func (g grade) MarshalText() ([]byte, error) { return []byte([]string{"none", "good"}[g]), nil }

func (g *grade) UnmarshalText(b []byte) error {
	switch string(b) {
	case "none":
		*g = 0
	case "good":
		*g = 1
	default:
		return errors.New("no such grade")
	}
	return nil
}

func text(t *testing.T, v any) []byte {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestRequestMatchesWithNewEmptyFields(t *testing.T) {
	limit, note := 3, ""
	before := orderV1{
		Item: itemV1{"pen"}, Lines: []itemV1{{"a"}, {""}}, ByKey: map[string]itemV1{"": {"b"}, "Name": {}}, Limit: &limit,
	}
	after := func(change func(*orderV2)) orderV2 {
		o := orderV2{
			Item: itemV2{Name: "pen"}, Lines: []itemV2{{Name: "a"}, {}}, ByKey: map[string]itemV2{"": {Name: "b"}, "Name": {}}, Limit: &limit,
		}
		change(&o)
		return o
	}
	for _, tt := range []struct {
		name   string
		change func(*orderV2)
		want   bool
	}{
		{"nothing else", func(*orderV2) {}, true},
		{"a new field has a value", func(o *orderV2) { o.Shop = "x" }, false},
		{"a new field inside has a value", func(o *orderV2) { o.Lines[1].Color = "x" }, false},
		{"a new number", func(o *orderV2) { o.Sizes[1] = 1 }, false},
		{"a new text in a type of its own", func(o *orderV2) { o.Grade = 1 }, false},
		{"a pointer to an empty text", func(o *orderV2) { o.Note = &note }, false},
		{"an old field is empty", func(o *orderV2) { o.Item.Name = "" }, false},
		{"an item less", func(o *orderV2) { o.Lines = o.Lines[:1] }, false},
		{"a key less", func(o *orderV2) { delete(o.ByKey, "Name") }, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			want := string(text(t, before))
			now := after(tt.change)
			if got := Repeats(text(t, now), now, json.Marshal, func(b []byte) bool { return string(b) == want }); got != tt.want {
				t.Errorf("got %v for %s after %s, want %v", got, text(t, now), want, tt.want)
			}
		})
	}
}

func TestRequestMatchesWithOmittedEmptyFields(t *testing.T) {
	empty := struct {
		A string
		B struct{ C, D int }
	}{}
	pen := itemV2{Name: "pen"}
	for _, tt := range []struct {
		name, request, recorded string
		value                   any // of the request, in the owner's type
		want                    bool
	}{
		{"the recorded one was empty", string(text(t, empty)), "{}", empty, true},
		{"its sender is older", `{"Name":"pen"}`, string(text(t, pen)), pen, true},
		{"it has a value that the owner does not know", `{"Name":"pen","Shop":"x"}`, `{"Name":"pen"}`, itemV1{"pen"}, false},
	} {
		if got := Repeats([]byte(tt.request), tt.value, json.Marshal, func(b []byte) bool { return string(b) == tt.recorded }); got != tt.want {
			t.Errorf("%s: got %v for %s after %s, want %v", tt.name, got, tt.request, tt.recorded, tt.want)
		}
	}
}

func TestEarlierRequestSearchIsBounded(t *testing.T) {
	many := "{"
	for i := range 2000 {
		many += fmt.Sprintf(`"%d":0,`, i)
	}
	many = strings.TrimSuffix(many, ",") + "}"
	tried := 0
	if Repeats([]byte(many), nil, json.Marshal, func([]byte) bool { tried++; return false }) || tried*len(many) > 2*maxTried {
		t.Errorf("tried %d texts of %d bytes, want at most %d bytes", tried, len(many), maxTried)
	}
}

func TestNonJSONIsNotCompared(t *testing.T) {
	if Repeats([]byte("\x0a\x03pen"), nil, json.Marshal, func([]byte) bool { return true }) {
		t.Error("a request that is not JSON was compared")
	}
}

func FuzzAValueIsWrittenAsItWasRead(f *testing.F) {
	for _, s := range []string{`{"a":[1,{"b":null}],"c\"":"\\","":{}}`, ` [ 1.50e3 , "x" ] `, "true", "9007199254740993", `{"a":1,"a":2}`} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		v, ok := parse(b)
		if ok != json.Valid(b) {
			t.Fatalf("got %v for %q", ok, b)
		}
		if !ok {
			return
		}
		var want bytes.Buffer
		if err := json.Compact(&want, b); err != nil {
			t.Fatal(err)
		}
		if got := string(v.append(nil, nil)); got != want.String() {
			t.Errorf("got %s, want %s", got, want.String())
		}
	})
}
