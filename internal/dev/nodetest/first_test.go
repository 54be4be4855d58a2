package nodetest_test

import (
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/sharding"
)

// A node without a journal or other members serves calls immediately.
func TestStandaloneNodeServesImmediately(t *testing.T) {
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		visits := sharding.NewType[int]("visits")
		add := sharding.Handle(visits, "add", func(n *int, by int) (int, error) { *n += by; return *n, nil })
		began := time.Now()
		node, err := holdfast.Start(l.On(t.Context()), holdfast.Config{Cluster: "test", Entities: []sharding.Entity{visits}, Host: "10.0.0.1"})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := add.Ask(t.Context(), node, "a", 1); err != nil || got != 1 {
			t.Errorf("got %d, %v, want 1", got, err)
		}
		if took := time.Since(began); took > 300*time.Millisecond {
			t.Errorf("the first answer took %v, want at most 300 ms", took)
		}
		if err := node.Shutdown(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
