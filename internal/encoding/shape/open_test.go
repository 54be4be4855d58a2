package shape_test

import (
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/encoding/shape"
)

type ownDecoding struct{ Cents int }

func (*ownDecoding) UnmarshalJSON([]byte) error { return nil }

func TestIsOpen(t *testing.T) {
	for typ, want := range map[reflect.Type]bool{
		reflect.TypeFor[struct{ Cents int }]():                   false,
		reflect.TypeFor[struct{ At *time.Time }]():               false,
		reflect.TypeFor[struct{ From netip.Addr }]():             false,
		reflect.TypeFor[ownDecoding]():                           true,
		reflect.TypeFor[struct{ Price *ownDecoding }]():          true,
		reflect.TypeFor[struct{ Items []ownDecoding }]():         true,
		reflect.TypeFor[struct{ ByID map[string]ownDecoding }](): true,
	} {
		if got := shape.IsOpen(typ); got != want {
			t.Errorf("%v: got %t, want %t", typ, got, want)
		}
	}
}
