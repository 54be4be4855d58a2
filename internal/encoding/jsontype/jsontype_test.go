package jsontype_test

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

type (
	Left  struct{ Tie, Deep, Tagged int }
	Right struct {
		Tie   int
		Other int `json:"Tagged"`
	}
	Named   struct{ A int }
	Skipped struct{ B int }
	private struct{ Promoted int }
	Loop    struct{ *Loop }
)

func TestFieldsMatchEncodingJSON(t *testing.T) {
	v := struct {
		Left
		*Right
		Named   `json:"named"`
		Skipped `json:"-"`
		private
		Loop
		Deep string
		Dash int `json:"-,"` //nolint:staticcheck // the member is named "-"
	}{Right: &Right{}}
	text, err := json.Marshal(v)
	var members map[string]any
	if err != nil || json.Unmarshal(text, &members) != nil {
		t.Fatal(err)
	}

	var got []string
	for _, f := range jsontype.Fields(reflect.TypeOf(v)) {
		got = append(got, f.Name)
		if f.Indirect != (f.Name == "Tagged") || (f.Name == "Deep" && f.Type.Kind() != reflect.String) {
			t.Errorf("got the wrong field for %s: %+v", f.Name, f)
		}
	}

	slices.Sort(got)
	if want := slices.Sorted(maps.Keys(members)); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

type tree map[string]tree

type everything struct {
	Name  string          `json:"name"`
	Links map[string]int  `json:"links"`
	ByNo  map[int]string  `json:"byNo"`
	Free  any             `json:"free"`
	Raw   json.RawMessage `json:"raw"`
	Point *[2]float64     `json:"point"`
	Maybe []*int          `json:"maybe"`
	List  []everything    `json:"list"`
	At    time.Time       `json:"at"`
	Tree  tree            `json:"tree"`
	ID    string          `json:"ID"`
	Lower string          `json:"id"`
}

var checks = map[string]string{
	`{"name":null,"maybe":[null],"tree":{"a":{"a":null}}}`:  "",
	`{"links":{"Ab":1,"aB":2},"free":{"a":1,"A":2}}`:        "",
	`{"raw":{"a":9007199254740993,"A":[null]}}`:             "",
	`{"free":[9007199254740992,1e300,0.12345678901234567]}`: "",
	`{"ID":"a","id":"b"}`:                                   "",
	`{"name":"a","NAME":"b"}`:                               `"NAME" is given twice`,
	`{"links":{"a":1,"a":2}}`:                               `"links.a" is given twice`,
	`{"links":{"":1,"":2}}`:                                 `is given twice`,
	`{"raw":{"a":1,"a":2}}`:                                 `"raw.a" is given twice`,
	`{"byNo":{"1":"a","01":"b"}}`:                           `"byNo.01" is given twice`,
	`{"free":{"n":[9007199254740993]}}`:                     `"free.n" contains the integer`,
	`{"point":[1,2,3]}`:                                     `must have 2 elements; got 3`,
	`{"list":[{"point":[1]}]}`:                              `"list.point" must have 2`,
	`{"point":[1,null]}`:                                    `must not contain null`,
	`{"links":{"a":null}}`:                                  `must not contain null`,
	`{"at":"2026-01-01T00:00:00+24:00"}`:                    `"at" must have a time zone offset`,
}

func TestCheck(t *testing.T) {
	for text, want := range checks {
		err := jsontype.Check([]byte(text), reflect.TypeFor[everything]())
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestIntegers(t *testing.T) {
	const text = `{"point":[1.0,2e1],"maybe":[ 2.0 ,-1E3,-0.0,1.5,1e-999999,1e999,9007199254740993.0],"raw":3.0}`
	const want = `{"point":[1.0,2e1],"maybe":[ 2 ,-1000,0,1.5,1e-999999,1e999,9007199254740993],"raw":3.0}`
	if got := jsontype.Integers([]byte(text), reflect.TypeFor[everything]()); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestStructsOfRecursiveType(t *testing.T) {
	if got := slices.Collect(jsontype.Structs(reflect.TypeFor[[]everything]())); len(got) != 2 {
		t.Errorf("got %v, want everything and time.Time", got)
	}
}

// A value that passes Check and decodes can be encoded again.
func FuzzCheck(f *testing.F) {
	for text := range checks {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var v everything
		if json.Valid(text) && !json.Valid(jsontype.Integers(text, reflect.TypeFor[everything]())) {
			t.Errorf("%s: Integers returns invalid JSON", text)
		}
		if !json.Valid(text) || jsontype.Check(text, reflect.TypeFor[everything]()) != nil || json.Unmarshal(text, &v) != nil {
			return
		}
		if _, err := json.Marshal(v); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	})
}
