package protobuf_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/holdfast-go/holdfast/internal/dev/testutil/testpb"
	"github.com/holdfast-go/holdfast/internal/encoding/roundtrip"
	"github.com/holdfast-go/holdfast/sharding"
)

type embedsPointer struct {
	*pb.Order

	Calls int
}

type embedsValue struct {
	pb.Order

	Calls int
}

func listWarnings[S any]() []error {
	t := sharding.NewType[S]("zone")
	t.Handoff = sharding.HandoffTransfer
	return t.Definition().Warnings
}

func TestWarnings(t *testing.T) {
	for _, tt := range []struct {
		name     string
		warnings []error
		want     string
		serious  bool
	}{
		{"pointer", listWarnings[*pb.Order](), "", false},
		{"only an embedded value", listWarnings[*struct{ pb.Order }](), "", false},
		{"well-known type", listWarnings[zone[*timestamppb.Timestamp]](), "", false},
		{"wrapped", listWarnings[[]sharding.Binary[*pb.Opaque]](), "", false},
		{"in a struct", listWarnings[zone[*pb.Order]](), "keep the names", false},
		{"in a map", listWarnings[map[string]*pb.Hybrid](), "keep the names", false},
		{"embedded in a field", listWarnings[zone[embedsPointer]](), "keep the names", false},
		{"opaque in a struct", listWarnings[zone[*pb.Opaque]](), "sharding.Binary", false},
		{"embedded pointer", listWarnings[embedsPointer](), "embeds a protobuf message", false},
		{"embedded value behind a pointer", listWarnings[*embedsValue](), "embeds a protobuf message", false},
		{"embedded value", listWarnings[embedsValue](), "embeds a protobuf message", true},
		{"value", listWarnings[pb.Order](), "use *testpb.Order", true},
	} {
		got := errors.Join(tt.warnings...)
		if (got == nil) != (tt.want == "") || !strings.Contains(fmt.Sprint(got), tt.want) || (roundtrip.Serious(tt.warnings) != nil) != tt.serious {
			t.Errorf("%s: got %v, want %q with serious = %t", tt.name, got, tt.want, tt.serious)
		}
	}
}

func TestDecodeEmbeddedPointer(t *testing.T) {
	err := sharding.DefaultCodec{}.Unmarshal([]byte{3 << 3, 1}, &embedsPointer{})
	if !strings.Contains(fmt.Sprint(err), "embeds a message") {
		t.Errorf("got %v, want an error about the embedded message", err)
	}
}

func TestBinaryFormat(t *testing.T) {
	order := &pb.Order{Seats: 2, Payment: &pb.Order_Card{Card: "v"}}
	for want, m := range map[string]*pb.Order{`null`: nil, `""`: {}, `"KgF2OAI="`: order} {
		text, err := roundtrip.For[sharding.Binary[*pb.Order]]().Encode(nil, sharding.Binary[*pb.Order]{M: m}, roundtrip.Snapshot)
		if string(text) != want {
			t.Errorf("got %s and %v, want %s", text, err, want)
		}

		unwrapped, err := json.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		for _, stored := range [][]byte{text, unwrapped} {
			var got sharding.Binary[*pb.Order]
			if err := json.Unmarshal(stored, &got); err != nil || !proto.Equal(got.M, m) {
				t.Errorf("%s: got %v and %v, want %v", stored, got.M, err, m)
			}
		}
	}

	shared := []sharding.Binary[*pb.Order]{{M: order}, {M: order}}
	if _, err := roundtrip.For[[]sharding.Binary[*pb.Order]]().Encode(nil, shared, roundtrip.Snapshot); err == nil {
		t.Error("got a snapshot that would split one message into two, want an error")
	}
}
