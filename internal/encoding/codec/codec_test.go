package codec_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast/internal/encoding/codec"
)

type order struct {
	ID     string `json:"id"`
	Amount int64
	Rate   float32 `json:",omitempty"`
	Notes  map[string]*string
	Items  []struct{ SKU []byte }
	Extra  any `json:"extra"`
}

// FuzzJSONIsReadLikeEncodingJSON compares the faster way with the one of the standard library.
func FuzzJSONIsReadLikeEncodingJSON(f *testing.F) {
	for _, text := range []string{
		`{"id":"o-1","Amount":-5,"Rate":0.1,"Notes":{"a":"für","b":null},"Items":[{"SKU":"AP8="}],"extra":[1,{"x":2}]}`,
		`{"ID":"a","id":"b","amount":1}`, `{"id":"` + "\xff" + `"}`, ` null `, `{"id":null,"Items":null}`, `{"Notes":{"a":"1","a":"2"}}`,
		`{"Amount":1.5}`, `{"Amount":1e2}`, `{"more":1}`, `{"Items":[{"more":1}]}`, `{}x`, ``, `[]`,
	} {
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		var got, want, strict order
		err := json.Unmarshal([]byte(text), &want)
		d := json.NewDecoder(strings.NewReader(text))
		d.DisallowUnknownFields()
		known := err == nil && d.Decode(&strict) == nil
		ok := codec.UnmarshalComplete([]byte(text), &got)
		if ok != known || (ok && !reflect.DeepEqual(got, want)) {
			t.Errorf("%q: got %+v, %v, want %+v, %v", text, got, ok, want, known)
		}
	})
}

// The faster decoder must not apply a tag option that the encoder has ignored.
func TestEmbedOptionKeepsValue(t *testing.T) {
	type note struct {
		Extra map[string]any `json:",embed"`
	}
	want := []note{{map[string]any{"a": "b"}}}
	b, err := codec.MarshalValue(want)
	if err != nil {
		t.Fatal(err)
	}

	var got []note
	if codec.UnmarshalComplete(b, &got) && !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestValuesTravelAsProtobufOrJSON(t *testing.T) {
	b, err := codec.MarshalValue(wrapperspb.String("x"))
	if err != nil {
		t.Fatal(err)
	}
	var m *wrapperspb.StringValue
	if err := codec.UnmarshalValue(b, &m); err != nil || m.GetValue() != "x" {
		t.Errorf("got %v, %v, want x as protobuf", m, err)
	}

	type plain struct{ A int }
	b, err = codec.MarshalValue(plain{3})
	if err != nil || string(b) != `{"A":3}` {
		t.Fatalf("got %s, %v, want json", b, err)
	}

	var p *plain
	if err := codec.UnmarshalValue(b, &p); err != nil || p.A != 3 {
		t.Errorf("got %v, %v, want a pointer to {3}", p, err)
	}
}
