package codec_test

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	pb "github.com/holdfast-go/holdfast/internal/dev/testutil/testpb"
	"github.com/holdfast-go/holdfast/internal/encoding/codec"
)

func encodeMessage(tb testing.TB, m proto.Message) []byte {
	wire, err := codec.MarshalValue(m)
	if err != nil {
		tb.Fatal(err)
	}
	return wire
}

func TestFindNewer(t *testing.T) {
	for _, tt := range []struct {
		stored, reader proto.Message
		want           string
	}{
		{&pb.Added{Rider: "r", Level: pb.Added_SILVER}, &pb.Order{}, ""},
		{&pb.Order{Coupon: "c"}, &pb.Reserved{}, ""},
		{&pb.Added{Legs: map[string]*pb.Added{"a": {Tip: 1}, "b": {Tip: 2, Level: -1}}}, &pb.Order{}, "Level.-1 Order.6"},
		{&pb.NewCase{Payment: &pb.NewCase_Wallet{}}, &pb.Order{}, "Order.6"},
		{&pb.Order{Seats: 1}, &pb.Opaque{}, "Opaque.7"},
	} {
		got := codec.NewSchema(reflect.TypeOf(tt.reader)).FindNewer(encodeMessage(t, tt.stored))
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%v as %T: got %q, want %q", tt.stored, tt.reader, got, tt.want)
		}
	}
}

// A message matches the bytes of every other schema, unless one of its values differs.
func TestMatchOrder(t *testing.T) {
	leg := &pb.Added{Rider: "r", Coupon: "c", Cents: 1, Tip: 2, Seats: 3, Payment: &pb.Added_Card{Card: "v"}}
	sent := proto.CloneOf(leg)
	sent.Legs = map[string]*pb.Added{"a": leg, "b": {}}
	forward := func(as proto.Message) []byte {
		if err := proto.Unmarshal(encodeMessage(t, sent), as); err != nil {
			t.Fatal(err)
		}
		return encodeMessage(t, as)
	}

	schemas := []proto.Message{&pb.Order{}, &pb.Added{}, &pb.Reserved{}}
	for _, first := range schemas {
		for _, second := range schemas {
			recorded := forward(first)
			for _, want := range []bool{true, false} {
				if got := codec.MatchOrder(forward(second), reflect.TypeOf(second), func(b []byte) bool { return bytes.Equal(b, recorded) }); got != want {
					t.Errorf("%T after %T: got %t, want %t", second, first, got, want)
				}
				leg.Tip++
			}
		}
	}
}

// No input causes a panic, and a message keeps its content in every order.
func FuzzWireFormat(f *testing.F) {
	f.Add(encodeMessage(f, &pb.Added{Coupon: "c", Tip: 2, Legs: map[string]*pb.Added{"a": {Level: 9}, "b": {}}}))
	f.Add([]byte("\x43\x08\x01\x44\x22\x01\x80\x0a"))
	typ := reflect.TypeFor[*pb.Order]()
	f.Fuzz(func(t *testing.T, wire []byte) {
		codec.NewSchema(typ).FindNewer(wire)

		var want, got pb.Order
		if proto.Unmarshal(wire, &want) != nil {
			codec.MatchOrder(wire, typ, func([]byte) bool { return true })
			return
		}
		codec.MatchOrder(wire, typ, func(b []byte) bool {
			if err := proto.Unmarshal(b, &got); err != nil || !proto.Equal(&got, &want) {
				t.Fatalf("got %v and %v, want %v", &got, err, &want)
			}
			return false
		})
	})
}
