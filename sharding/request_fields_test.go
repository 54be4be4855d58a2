package sharding_test

import (
	"testing"

	"google.golang.org/protobuf/types/known/apipb" //nolint:depguard // as users have them

	"github.com/holdfast-go/holdfast/sharding"
)

// BenchmarkRequestFields measures remote calls whose requests have fields to check.
func BenchmarkRequestFields(b *testing.B) {
	type order struct {
		Customer string
		Cents    int
		Items    []string
	}
	message := &apipb.Api{Name: "a", Methods: []*apipb.Method{{Name: "b"}, {Name: "c"}, {Name: "d"}}}

	b.Run("json", func(b *testing.B) { benchRequest(b, order{"alice", 100, []string{"a", "b"}}) })
	b.Run("protobuf", func(b *testing.B) { benchRequest(b, message) })
}

func benchRequest[Q any](b *testing.B, q Q) {
	b.Helper()
	b.ReportAllocs()
	typ := sharding.NewType[int]("sink")
	send := sharding.Handle(typ, "send", func(*int, Q) (int, error) { return 0, nil })
	node := benchNodes(b, 2, typ)[0]

	for b.Loop() {
		if _, err := send.Ask(b.Context(), node, "x", q); err != nil {
			b.Fatal(err)
		}
	}
}
