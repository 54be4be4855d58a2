package valuediff

import (
	"encoding/json"
	"math"
	"math/big"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/encoding/codec"
)

type (
	cents int
	seat  struct {
		Guest string
		Until time.Time
	}
	hall struct {
		Name   string
		Price  cents
		Seats  []seat
		ByName map[string]*seat
		Hold   time.Duration
		Extra  any
		Raw    json.RawMessage
		Left   *int
	}
	// sealed encodes itself, and forgets the cents.
	sealed struct {
		euros, cents int
		at           time.Time
	}
)

func (s sealed) MarshalJSON() ([]byte, error)  { return json.Marshal([]any{s.euros, s.at}) }
func (s *sealed) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &[]any{&s.euros, &s.at}) }

// again passes a value through the default codec.
func again[T any](t *testing.T, v T) (back T) {
	t.Helper()
	b, err := codec.MarshalValue(v)
	if err == nil {
		err = codec.UnmarshalValue(b, &back)
	}
	if err != nil {
		t.Fatal(err)
	}
	return back
}

func check[T any](t *testing.T, name string, v T, want string) {
	t.Helper()
	got := ""
	if d := Compare(v, again(t, v)); d != nil {
		got = d.Says("was", "is")
	}
	if (want == "" && got != "") || !strings.HasPrefix(got, want) {
		t.Errorf("%s: got %q, want %q", name, got, want)
	}
}

func TestEquivalentDecodedValuesAreEqual(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	summer := time.Date(2026, 7, 1, 12, 0, 0, 0, berlin)
	check(t, "the present time", seat{"anna", time.Now()}, "")
	check(t, "a time zone", seat{"anna", summer}, "")
	check(t, "another time zone", seat{"anna", summer.UTC()}, "")
	check(t, "a time in a type that encodes itself", sealed{euros: 5, at: time.Now()}, "")
	check(t, "empty lists and maps", hall{Seats: []seat{}, ByName: map[string]*seat{}}, "")
	check(t, "spaces in JSON", hall{Raw: json.RawMessage(`{ "a": "<1>" }`)}, "")
	check(t, "an empty list that is left out", struct {
		A []int          `json:"a,omitempty"`
		M map[string]int `json:"m,omitempty"`
	}{[]int{}, map[string]int{}}, "")
	check(t, "minus zero", struct {
		F float64 `json:",omitempty"`
	}{math.Copysign(0, -1)}, "")
	check(t, "big numbers", []*big.Int{new(big.Int), big.NewInt(7)}, "")
	check(t, "a precise number", big.NewFloat(1.5), "")
	check(t, "addresses", []net.IP{net.IPv4(10, 0, 0, 1).To4(), nil}, "")
	check(t, "an address", netip.MustParseAddr("::1"), "")
	if d := Compare(math.NaN(), math.NaN()); d != nil {
		t.Errorf("got %+v for no number, want nothing", d)
	}

	type ring struct{ Next *ring }
	a, b := &ring{}, &ring{}
	a.Next, b.Next = a, b
	if d := Compare(a, b); d != nil {
		t.Errorf("got %+v for two rings, want nothing", d)
	}
}

func TestDifferenceReportsPathOfLoss(t *testing.T) {
	check(t, "a field that is left out", struct {
		Name string
		Lost int `json:"-"`
	}{"anna", 3}, "Lost was 3 and is 0")
	check(t, "a field of a type that encodes itself", []sealed{{euros: 5, cents: 7}}, "[0].cents was 7 and is 0")
	check(t, "a number in an any", hall{Extra: map[string]any{"n": 1}}, `Extra["n"] was 1 and is float64(1)`)
	check(t, "a byte that is no text", seat{Guest: "\xff"}, `Guest was "\xff" and is "�"`)
	for _, tt := range []struct {
		a, b any
		want string
	}{
		{hall{Seats: []seat{{"a", time.Time{}}}}, hall{}, `Seats[0] was seat{Guest: "a"} and is missing`},
		{hall{}, hall{ByName: map[string]*seat{"x": {Guest: "a"}}}, `ByName["x"] was missing and is &seat{Guest: "a"}`},
		{hall{Left: new(1)}, hall{}, `Left was new(1) and is nil`},
		{1, 2, `it was 1 and is 2`},
		{seat{Until: time.Unix(1, 0).UTC()}, seat{Until: time.Unix(1, 1).UTC()}, `Until was time.Date(1970, 1, 1, 0, 0, 1, 0, time.UTC) and is time.Date(1970, 1, 1, 0, 0, 1, 1, time.UTC)`},
		{nil, 1, `it was nil and is 1`},
	} {
		if d := Compare(tt.a, tt.b); d == nil || d.Says("was", "is") != tt.want {
			t.Errorf("got %+v, want %s", d, tt.want)
		}
	}
}

func TestTextIsGo(t *testing.T) {
	for _, tt := range []struct {
		v    any
		want string
	}{
		{hall{
			Name: `the "big" one`, Price: 5, Seats: []seat{{"anna", time.Date(2026, 7, 1, 12, 0, 0, 0, time.FixedZone("CEST", 7200))}, {}}, ByName: map[string]*seat{"b": {Guest: "ben"}, "a": nil},
			Hold: 90 * time.Minute, Extra: []any{cents(3), 1.5, float64(2), "x", uint8(1), map[string]any{"a": true}}, Raw: json.RawMessage(`{"a":1}`), Left: new(3),
		}, "hall{Name: `the \"big\" one`, Price: 5, Seats: []seat{{Guest: \"anna\", Until: time.Date(2026, 7, 1, 12, 0, 0, 0, time.FixedZone(\"CEST\", 7200))}, {}}, " +
			"ByName: map[string]*seat{\"a\": nil, \"b\": {Guest: \"ben\"}}, Hold: 90*time.Minute, " +
			"Extra: []any{cents(3), 1.5, float64(2), \"x\", uint8(1), map[string]any{\"a\": true}}, Raw: json.RawMessage(`{\"a\":1}`), Left: new(3)}"},
		{struct{}{}, "struct{}{}"},
		{cents(5), "cents(5)"},
		{7, "7"},
		{"anna", `"anna"`},
		{[]byte("text"), `[]byte("text")`},
		{[]byte{0xff, 1}, `[]uint8{255, 1}`},
		{nil, "nil"},
		{[]seat(nil), "[]seat{}"},
		{(*seat)(nil), "(*seat)(nil)"},
		{&seat{Guest: "a"}, `&seat{Guest: "a"}`},
		{[][]int{{1}, {2, 3}}, "[][]int{{1}, {2, 3}}"},
		{netip.MustParseAddr("::1"), `Addr("::1")`},
		{time.Time{}, "time.Time{}"},
		{[]time.Duration{0, 1500 * time.Millisecond}, "[]time.Duration{time.Duration(0), 1500*time.Millisecond}"},
	} {
		if got := Text(tt.v); got != tt.want {
			t.Errorf("got  %s\nwant %s", got, tt.want)
		}
	}
}
