package jsontype_test

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

// Stored digests of requests depend on the results, which used to come from encoding/json.
func FuzzParse(f *testing.F) {
	for _, text := range []string{
		"", " ", "null", "true ", "-0", "1.50e+3", "01", "1 2", "1,", "1]", "[]", "{}", "[1,]", "[}", "{]", "[", `{"a"`, `{"a":}`, `{1:2}`,
		`{"a":1,}`, `{} {`, `{} tr`, `{"a":1,"a":{"b":[null,false,"c",[]]},"A":2}`, "\ufeff1", "\"a\xff\xe2\x82\xed\xa0\x80\"", "\"\n\"",
		`"\ud800"`, `"\ud800\u0041"`, `"\udc00\ud83d\ude00"`, `"\ud800\ud800\udc00"`, `{"\u0061\/":"\u2028<"}`,
		strings.Repeat("[", 10_000) + strings.Repeat("]", 10_000), strings.Repeat("[", 10_001) + strings.Repeat("]", 10_001),
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var want any
		dec := json.NewDecoder(bytes.NewReader(text))
		dec.UseNumber()
		valid := json.Valid(text) && dec.Decode(&want) == nil

		given := bytes.Clone(text)
		if got, ok := jsontype.Parse(given); ok != valid || !reflect.DeepEqual(got, want) || !bytes.Equal(given, text) {
			t.Errorf("Parse(%.100q) = %.100v, %t; want %.100v, %t", text, got, ok, want, valid)
		}
	})
}
