package jsondiff

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"
)

func TestMisfitReportsOnlyRenamedFields(t *testing.T) {
	type inside struct{ Cents int }
	type value struct {
		Name  string
		Cents int
		Note  string `json:",omitempty"`
		Lines []inside
	}
	for text, want := range map[string]string{
		`{"Name":"a","Cents":5,"Lines":null}`:                       "",
		`{"Name":"a"}`:                                              "", // the program has added fields
		`{"Name":"a","Cents":5,"Lines":[],"Zip":"1"}`:               "", // another one has
		`{"Name":"a","Amount":5,"Lines":[]}`:                        "it has Amount, which this program does not know, and lacks Cents",
		`{"Name":"a","Amount":0,"Lines":[]}`:                        "", // it is zero
		` {"name":"a","cents":5,"lines":[]}`:                        "",
		`{"Name":"a","Cents":5,"Lines":[{"Cents":1},{"Amount":5}]}`: "it has Lines.Amount, which this program does not know, and lacks Lines.Cents",
	} {
		var v value
		if err := json.Unmarshal([]byte(text), &v); err != nil {
			t.Fatal(err)
		}
		err := Check([]byte(text), v, json.Marshal)
		got := ""
		if IsMisfit(err) {
			got = err.Error()[:len(want)]
		}
		if known, rest := knowsAllMembers(reflect.TypeOf(v), []byte(text)); known && (want != "" || len(rest) > 0) {
			t.Errorf("%s: it is taken for known, up to %q", text, rest)
		}
		if got != want || (err == nil) != (want == "") {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestCheckSkipsEncodingKnownFields(t *testing.T) {
	type item struct {
		Name  string `json:"name"`
		Since time.Time
		More  any
	}
	v := map[string][]*item{"a": {{"x", time.Now(), map[string]any{"any": []any{1, "}", map[string]any{}}}}, nil}, "b\"": {}}
	text, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}

	err = Check(text, v, func(any) ([]byte, error) {
		t.Error("it was encoded")
		return nil, nil
	})
	if err != nil {
		t.Errorf("got %v, want no misfit", err)
	}
}

func BenchmarkCheck(b *testing.B) {
	type reply struct {
		Balance  int
		Currency string
	}
	v := reply{5, "EUR"}
	text, err := json.Marshal(v)
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		if err := Check(text, v, json.Marshal); err != nil {
			b.Fatal(err)
		}
	}
}
