package api

import (
	"reflect"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/testpb"
	"github.com/holdfast-go/holdfast/internal/encoding/codec"
)

func TestEnumInForm(t *testing.T) {
	fields, _ := fieldsOf(codec.DescribeMessage(reflect.TypeFor[*testpb.Order]()))
	for text, want := range map[string]string{"SILVER": `"SILVER"`, "1": "1", "": ""} {
		if got, err := convertFormField(fields["level"], "level", []string{text}); err != nil || string(got) != want {
			t.Errorf("%q: got %s, %v, want %s", text, got, err, want)
		}
	}
}

func TestOpaqueMessageWithLostValueIsNotEmpty(t *testing.T) {
	if isEmptyOpaque([]byte(`{"XXX_presence":[2]}`), reflect.TypeFor[*testpb.Opaque]()) {
		t.Error("a message with a presence bit counts as empty")
	}
}
