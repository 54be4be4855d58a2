package jsondiff

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"
)

type (
	inner struct {
		A int    `json:"a,omitempty"`
		B string `json:",omitempty"`
	}
	outer struct {
		*Extra // nil: its field is not there

		Items []inner
		ByKey map[string]*inner
		Since time.Time `json:"since,omitzero"`
		Next  *outer    `json:"next,omitempty"`
	}
)

// The completed text has every field, and decodes to the same value.
func TestCompleteIncludesEveryField(t *testing.T) {
	v := outer{Items: []inner{{A: 1}, {}}, ByKey: map[string]*inner{"x": {B: "b"}, "y": nil}}
	const want = `{"Items":[{"a":1,"B":null},{"a":null,"B":null}],"ByKey":{"x":{"B":"b","a":null},"y":null},"next":null}`
	got := Complete(text(t, v), reflect.TypeOf(v))
	if string(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	var back outer
	if err := json.Unmarshal(got, &back); err != nil || !reflect.DeepEqual(back, v) {
		t.Errorf("got %+v %v back, want %+v", back, err, v)
	}
}

// A JSON document that omits no field is returned unchanged.
func TestCompleteWithoutOmittedFields(t *testing.T) {
	for _, v := range []any{itemV1{}, []int{1}, "x", nil, map[string]itemV2{"a": {}}} {
		b := text(t, v)
		if got := Complete(b, reflect.TypeOf(v)); string(got) != string(b) {
			t.Errorf("got %s, want %s", got, b)
		}
	}
}
