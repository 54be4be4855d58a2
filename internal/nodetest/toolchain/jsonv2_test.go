//go:build go1.27 && goexperiment.jsonv2

package toolchain_test

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"reflect"
	"testing"

	"github.com/holdfast-go/holdfast/internal/encoding/codec"
	"github.com/holdfast-go/holdfast/internal/encoding/jsondiff"
	"github.com/holdfast-go/holdfast/internal/encoding/roundtrip"
)

type money struct{ cents int64 }

func (m money) MarshalJSONTo(e *jsontext.Encoder) error { return json.MarshalEncode(e, m.cents) }

func (m *money) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return json.UnmarshalDecode(d, &m.cents)
}

// unreadable writes a string, but reads a number.
type unreadable struct{ Cents int64 }

func (unreadable) MarshalJSONTo(e *jsontext.Encoder) error { return json.MarshalEncode(e, "five") }

func (u *unreadable) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return json.UnmarshalDecode(d, &u.Cents)
}

func TestStreamingMarshalers(t *testing.T) {
	checkStored(t, money{5}, true)
	checkStored(t, unreadable{5}, false)
}

type stock struct{ Counts map[string]int }

func (s stock) MarshalJSONTo(e *jsontext.Encoder) error {
	type plain stock
	return json.MarshalEncode(e, plain(s))
}

// Histories have digests of requests from Go 1.26 and release 12, which both ignore MarshalJSONTo.
func TestStreamingMarshalerKeepsDigest(t *testing.T) {
	const text = `{"Counts":{"a":0,"b":1}}`
	request := stock{map[string]int{"a": 0, "b": 1}}

	if got := jsondiff.WithoutEmptyFields([]byte(text), request, codec.MarshalValue); string(got) != text {
		t.Errorf("got %s, want %s", got, text)
	}
}

// label is written as a string, which cannot be read into a struct.
type label struct{ Text string }

func (l label) AppendText(b []byte) ([]byte, error) { return append(b, l.Text...), nil }

// Values that use other additions of Go 1.27 are either preserved or rejected.
func TestNewEncodings(t *testing.T) {
	type (
		named     struct{ Name string }
		flattened struct {
			Inner named `json:",embed"`
		}
		clashing struct {
			Name  string
			Inner named `json:",embed"`
		}
		tagged struct {
			Tags []string `json:",omitempty"`
		}
	)
	for _, tt := range []struct {
		value any
		ok    bool
	}{
		{label{"a"}, false},
		{flattened{named{"a"}}, true},
		{clashing{"a", named{"b"}}, false},
		{map[float64]tagged{1.5: {[]string{}}}, true},
	} {
		_, got, err := roundtrip.Of(reflect.TypeOf(tt.value)).EncodeAndCopy(nil, tt.value, roundtrip.Stored)
		if (err == nil) != tt.ok || (tt.ok && !reflect.DeepEqual(got, tt.value)) {
			t.Errorf("%#v: got %#v, %v, want success: %t", tt.value, got, err, tt.ok)
		}
	}
}
