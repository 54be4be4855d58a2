package roundtrip_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/valuetest"
	"github.com/holdfast-go/holdfast/internal/encoding/roundtrip"
)

// A value is either rejected, or decodes to itself. Both shortcuts that copy a value
// must produce exactly what decoding does, and must not share memory with it.
func TestGeneratedValues(t *testing.T) {
	slowtest.Skip(t)
	accepted, rejected, copied := 0, 0, 0
	for seed := range uint64(20_000) {
		r := rand.New(rand.NewPCG(seed, 1))
		typ := valuetest.Type(r, 3)
		v, use := valuetest.Value(r, typ), []roundtrip.Use{roundtrip.Message, roundtrip.Stored, roundtrip.Snapshot}[seed%3]
		want, rt := valuetest.Dump(v), roundtrip.Of(typ)
		fail := func(format string, args ...any) {
			t.Helper()
			t.Fatalf("seed %d, %v %s: %s", seed, typ, want, fmt.Sprintf(format, args...))
		}
		data, own, err := rt.EncodeAndCopy(nil, v, use)
		if again, errAgain := rt.Encode(nil, v, use); (err == nil) != (errAgain == nil) || (err == nil && string(again) != string(data)) {
			fail("Encode returned %s, %v; EncodeAndCopy %s, %v", again, errAgain, data, err)
		}

		quick, _, isQuick := rt.Copy(nil, v, 1<<20)
		if err != nil {
			if _, ok := errors.AsType[*roundtrip.Error](err); !ok || isQuick {
				fail("got error %v; Copy accepted the value: %t", err, isQuick)
			}
			rejected++
			continue
		}

		accepted++
		valuetest.Scramble(v)
		decoded, err := rt.Decode(nil, data)
		if got := valuetest.Dump(decoded); err != nil || got != want {
			fail("%s was decoded as %s, %v", data, got, err)
		}
		if !reflect.DeepEqual(own, decoded) || (isQuick && !reflect.DeepEqual(quick, decoded)) {
			fail("got the copies %#v and %#v, want %#v", own, quick, decoded)
		}
		if isQuick {
			copied++
		}
	}

	if accepted < 12_000 || rejected < 1000 || copied < 8000 {
		t.Errorf("got %d accepted, %d rejected and %d directly copied values, want many of each", accepted, rejected, copied)
	}
}

type (
	item  struct{ Price float64 }
	order struct {
		Items  []item
		Note   string
		Extra  map[string]any
		Payer  fmt.Stringer
		Raw    json.RawMessage
		At     time.Time
		Cache  int            `json:"-"`
		Labels map[string]int `json:",omitempty"`
		First  *item
		Last   *item
		Next   *order
	}
	wallet struct{ Wei big.Int }
	// day keeps only the date of its time.
	day struct{ time.Time }
	// color has no name for values above 1.
	color int
)

func (c color) MarshalText() ([]byte, error) {
	if c == 1 {
		return []byte("red"), nil
	}
	return []byte("unknown"), nil
}

func (c *color) UnmarshalText(b []byte) error {
	*c = 0
	if string(b) == "red" {
		*c = 1
	}
	return nil
}

func (d day) MarshalJSON() ([]byte, error) { return json.Marshal(d.Format(time.DateOnly)) }

func (d *day) UnmarshalJSON(b []byte) (err error) {
	d.Time, err = time.Parse(`"`+time.DateOnly+`"`, string(b))
	return err
}

func nested(depth int) json.RawMessage {
	return json.RawMessage(strings.Repeat("[", depth) + strings.Repeat("]", depth))
}

func TestErrorIdentifiesField(t *testing.T) {
	cycle, shared := &order{}, &item{1}
	cycle.Next = cycle
	noon := time.Unix(43200, 0).In(time.FixedZone("CET", 3600))
	for _, tt := range []struct {
		name           string
		value          any
		use            roundtrip.Use
		field, problem string
	}{
		{"NaN", order{Items: []item{{1}, {math.NaN()}}}, roundtrip.Message, "Items[].Price", "NaN"},
		{"invalid UTF-8", order{Note: "secret\xff"}, roundtrip.Message, "Note", "UTF-8"},
		{"large integer", order{Extra: map[string]any{"secret": 1<<62 + 1}}, roundtrip.Reply, "Extra[]", "fewer digits"},
		{"struct in any", order{Extra: map[string]any{"secret": item{}}}, roundtrip.Stored, "Extra[]", "different type"},
		{"unexported field in any", order{Extra: map[string]any{"a": errors.New("secret")}}, roundtrip.Reply, "Extra[]", "different type"},
		{"interface", order{Payer: time.Second}, roundtrip.Stored, "Payer", "interface type"},
		{"too deep", order{Raw: nested(roundtrip.MaxDepth)}, roundtrip.Stored, "Raw", "nested more than"},
		{"big.Int by value", wallet{*big.NewInt(5)}, roundtrip.Stored, "Wei", "use *big.Int"},
		{"embedded time", valuetest.Stamped{Note: "secret"}, roundtrip.Stored, "Note", "different"},
		{"hidden by a clash", valuetest.Customer{Address: valuetest.Address{Name: "secret"}}, roundtrip.Stored, "Address.Name", "different"},
		{"unexported", struct{ paid bool }{true}, roundtrip.Message, "paid", "unexported"},
		{"constant without a name", struct{ Color color }{2}, roundtrip.Message, "Color", "marshaling methods"},
		{"one instant as two keys", map[time.Time]int{noon: 1, noon.In(time.FixedZone("WAT", 3600)): 1}, roundtrip.Message, "[]", "different"},
		{"damage under a time key", map[time.Time]string{noon: "secret\xff"}, roundtrip.Message, "[]", "different"},
		{"time key in a snapshot", map[time.Time]int{noon: 1}, roundtrip.Snapshot, "[]", "different"},
		{"cycle", cycle, roundtrip.Message, "Next.Next", "cycle"},
		{"omitted field of a snapshot", order{Cache: 1}, roundtrip.Snapshot, "Cache", "different"},
		{"int in a snapshot", order{Extra: map[string]any{"n": 1}}, roundtrip.Snapshot, "Extra[]", "different type"},
		{"shared pointer in a snapshot", order{First: shared, Last: shared}, roundtrip.Snapshot, "Last", "same memory"},
	} {
		_, err := roundtrip.Of(reflect.TypeOf(tt.value)).Encode(nil, tt.value, tt.use)
		e, ok := errors.AsType[*roundtrip.Error](err)
		if !ok || !strings.HasPrefix(e.Field, tt.field) || !strings.Contains(e.Error(), tt.problem) || strings.Contains(e.Error(), "secret") {
			t.Errorf("%s: got %.300v, want an error about %s with %q and without the data", tt.name, err, tt.field, tt.problem)
		}
	}
}

func TestPermittedDifferences(t *testing.T) {
	type optional struct {
		Number json.Number
		Raw    json.RawMessage `json:",omitempty"`
	}
	noon := time.Unix(43200, 0).In(time.FixedZone("GMT", 0))
	for _, tt := range []struct {
		name        string
		value, want any
		use         roundtrip.Use
	}{
		{"omitted field", order{Cache: 1, Raw: nested(1)}, order{Raw: nested(1)}, roundtrip.Stored},
		{"deepest value", nested(roundtrip.MaxDepth), nested(roundtrip.MaxDepth), roundtrip.Stored},
		{"JSON data", map[string]any{"n": 3, "l": []string{"a"}}, map[string]any{"n": 3.0, "l": []any{"a"}}, roundtrip.Stored},
		{"struct in a reply", []any{item{2}}, []any{map[string]any{"Price": 2.0}}, roundtrip.Reply},
		{"empty map", []order{{Labels: map[string]int{}, Raw: nested(1)}}, []order{{Labels: map[string]int{}, Raw: nested(1)}}, roundtrip.Stored},
		{"normalizing marshaler", day{time.Unix(100, 0).UTC()}, day{time.Unix(0, 0).UTC()}, roundtrip.Message},
		{"unset JSON values", optional{Raw: json.RawMessage{}}, optional{Number: "0"}, roundtrip.Stored},
		{"time as a key", map[time.Time]any{noon: 1}, map[time.Time]any{noon.UTC(): 1.0}, roundtrip.Stored},
		{"named constants", []color{0, 1}, []color{0, 1}, roundtrip.Message},
		{"address", netip.MustParseAddr("::1"), netip.MustParseAddr("::1"), roundtrip.Snapshot},
		{"pointer to big.Int", &wallet{*big.NewInt(5)}, &wallet{*big.NewInt(5)}, roundtrip.Snapshot},
	} {
		_, got, err := roundtrip.Of(reflect.TypeOf(tt.value)).EncodeAndCopy(nil, tt.value, tt.use)
		if err != nil || !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: got %.200v, %v; want %.200v", tt.name, got, err, tt.want)
		}
	}
}

func TestFlatValueNeedsNoAllocation(t *testing.T) {
	type flat struct {
		Name string
		At   time.Time
		Sum  [2]float64
	}
	var v any = flat{"anna", time.Unix(1, 0).UTC(), [2]float64{1, 2}}
	typ := roundtrip.For[flat]()
	if n := testing.AllocsPerRun(100, func() {
		if _, _, ok := typ.Copy(nil, v, 1<<20); !ok {
			t.Error("Copy has not accepted a flat value")
		}
	}); n > 0 {
		t.Errorf("got %v allocations, want none", n)
	}
}

func TestAppendRisk(t *testing.T) {
	for _, tt := range []struct {
		value   any
		want    string
		serious bool
	}{
		{valuetest.Tree{}, "", false},
		{[]wallet{}, "", false},
		{struct{ D day }{}, "", false},
		{struct{ Extra map[string]any }{}, "field Extra[] ", false},
		{valuetest.Customer{}, "field Name that JSON omits", false},
		{map[float64]int{}, "keys of type float64", false},
		{struct{ *item }{}, "cannot allocate", false},
		{[]renamed{}, "no unmarshaling method", false},
		{order{}, "field Payer ", true},
		{map[string]wallet{}, "field [].Wei ", true},
		{struct{ S valuetest.Stamped }{}, "embeds time.Time", true},
		{&valuetest.Hidden{}, "field secret ", true},
		{struct{ Done chan int }{}, "field Done ", true},
	} {
		risks := roundtrip.AppendRisk(nil, "event", reflect.TypeOf(tt.value))
		if got := fmt.Sprint(risks); (len(risks) == 0) != (tt.want == "") || !strings.Contains(got, tt.want) || (roundtrip.Serious(risks) != nil) != tt.serious {
			t.Errorf("%T: got %s, want %q, serious: %t", tt.value, got, tt.want, tt.serious)
		}
	}
}

// sharedService counts how often it is encoded.
type sharedService struct{ reads int }

func (s *sharedService) MarshalJSON() ([]byte, error) {
	s.reads++
	return []byte("{}"), nil
}

// An omitted field may refer to an actor or a cache that other goroutines modify, so reading it would be a data race.
func TestOmittedFieldIsNotRead(t *testing.T) {
	type state struct {
		Name    string
		Service *sharedService `json:"-"`
	}
	for _, use := range []roundtrip.Use{roundtrip.Message, roundtrip.Reply, roundtrip.Stored} {
		v := state{"a", new(sharedService)}
		data, err := roundtrip.For[state]().Encode(nil, v, use)
		if err != nil || string(data) != `{"Name":"a"}` || v.Service.reads > 0 {
			t.Errorf("use %d: got %s, %v after %d reads of the omitted field; want the name and no reads", use, data, err, v.Service.reads)
		}
	}
}

// Reporting an invalid value must not read its omitted fields either. Printing a map allocates for each entry.
func TestOmittedFieldOfRejectedValue(t *testing.T) {
	type item struct {
		Cache map[int]int `json:"-"`
	}
	type request struct{ Item any }
	cache := map[int]int{}
	for i := range 10_000 {
		cache[i] = i
	}

	allocations := testing.AllocsPerRun(1, func() {
		if _, err := roundtrip.For[request]().Encode(nil, request{item{cache}}, roundtrip.Message); err == nil {
			t.Error("got no error for a struct in an interface")
		}
	})
	if int(allocations) >= len(cache) {
		t.Errorf("got %v allocations, want fewer than the %d entries of the omitted map", allocations, len(cache))
	}
}
