package jsondiff

import (
	"encoding/json"
	"reflect"
	"testing"
)

// Complete and KeepEmpty add only members that encoding/json decodes.
func TestFieldsFollowEncodingJSON(t *testing.T) {
	empty := counts{}
	for _, tt := range []struct {
		value          any
		complete, kept string
	}{
		{tagWins{taggedStock: taggedStock{empty}}, `{"Stock":null}`, `{"Stock":{}}`},
		{neitherWins{otherStock: otherStock{empty}}, `{"Note":null}`, `{}`},
		{invalidName{empty}, `{"Stock":null}`, `{"Stock":{}}`},
		{namedEmbedded{taggedStock{empty}}, `{"inner":{"Stock":null}}`, `{"inner":{"Stock":{}}}`},
	} {
		text, err := json.Marshal(tt.value)
		if err != nil {
			t.Fatal(err)
		}
		if got := Complete(text, reflect.TypeOf(tt.value)); string(got) != tt.complete {
			t.Errorf("Complete(%T): got %s, want %s", tt.value, got, tt.complete)
		}
		if got := KeepEmpty(text, reflect.ValueOf(tt.value)); string(got) != tt.kept {
			t.Errorf("KeepEmpty(%T): got %s, want %s", tt.value, got, tt.kept)
		}
	}
}

// Release 5 stored null members that encoding/json does not know. They must not look like renamed fields.
func TestCompareIgnoresStrayNull(t *testing.T) {
	d, ok := Compare([]byte(`{"in'stock":null}`), []byte(`{"Stock":null}`), reflect.TypeFor[invalidName]())
	if !ok || len(d.Unknown) > 0 {
		t.Errorf("got unknown fields %q, ok %v; want none", d.Unknown, ok)
	}
}
