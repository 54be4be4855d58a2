package nodetest_test

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// The tests in this file measure the heap of the process, so they cannot run in parallel.

func liveMemory() int64 {
	runtime.GC()
	live, _ := admission.LiveMemory()
	return live
}

// A node stays within the Go memory limit without rejecting calls, and evicts only as much as is useful.
// The events are tiny, so the journal takes no memory, and the size estimates are far too low.
func TestMemoryLimit(t *testing.T) {
	slowtest.Skip(t)
	sample := slowtest.Every(5)
	for _, tt := range []struct {
		name string
		// own is the use before the first call, and states the size of all states, in percent of the limit.
		own, states int64
		unlimited   bool
	}{
		{"import", 30, 200, false},
		{"below the threshold", 30, 20, false},
		{"no limit", 30, 100, true},
		{"own data", 80, 100, false},
		{"own data at the limit", 93, 1, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			sample.Select(t)
			documents := persistence.NewType("document", func(_ []byte, size int64) []byte { return make([]byte, size) })
			documents.SnapshotEvery = -1
			resize := persistence.Handle(documents, "resize", func(_ []byte, size int64) ([]int64, error) { return []int64{size}, nil }, func(b []byte) int { return len(b) })
			holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{unchecked{documents}}}, func(c *holdfasttest.Cluster) {
				base := liveMemory()
				limit := max(128<<20, 4*base)
				own := [][]byte{make([]byte, limit/100), make([]byte, limit*(tt.own-1)/100-base)}
				defer runtime.KeepAlive(own)
				defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
				if !tt.unlimited {
					debug.SetMemoryLimit(limit)
				}

				time.Sleep(time.Second)
				write := func(prefix string, n int, size int64) {
					for i := range n {
						if _, err := resize.Ask(c.Context(), c.Node(0), fmt.Sprint(prefix, i), size); err != nil {
							c.Fatal(err)
						}
						time.Sleep(50 * time.Millisecond)
						if i%10 == 9 && liveMemory() > limit && !tt.unlimited {
							c.Fatalf("after %d calls: got %d live bytes, want at most %d", i, liveMemory(), limit)
						}
					}
				}
				write("large", 200, limit*tt.states/100/200)
				shed := func() uint64 { return c.Node(0).Stats()["document"].Shed }
				if want := !tt.unlimited && tt.own+tt.states > 60; (shed() > 0) != want {
					c.Errorf("got %d evictions, want any = %t", shed(), want)
				}
				if tt.own > 90 {
					return
				}

				// The use may now be at a threshold, where even small entities cause evictions. Let those happen, and
				// then free some memory, so that the next calls cannot cross one.
				write("settling", 50, 1)
				time.Sleep(10 * time.Second)
				own[0] = nil
				runtime.GC()

				before := shed()
				write("small", 50, 1)
				if shed() != before {
					c.Errorf("got %d evictions while the memory use was steady", shed()-before)
				}
			})
		})
	}
}

// unchecked disables the consistency checks of a type, which would encode each state many times.
type unchecked struct{ persistence.Bindable }

func (u unchecked) BindStore(store journal.Journal, o persistence.BindOptions) sharding.Entity {
	o.Check = nil
	return u.Bindable.BindStore(store, o)
}

// A shard that has had no calls takes less than 500 bytes, so fifty types take less than 25 MB.
func TestMemoryOfEmptyTypes(t *testing.T) {
	slowtest.Skip(t)
	var types []sharding.Entity
	for i := range 20 {
		typ := persistence.NewState[int](fmt.Sprint("type", i))
		persistence.Query(typ, "get", func(n int, _ struct{}) (int, error) { return n, nil })
		types = append(types, typ)
	}

	runtime.GC() // empties the pools of earlier tests
	before, shards := liveMemory(), len(types)*sharding.DefaultShards
	node, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "empty", Entities: types, Journal: memory.New(), Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
		DrainIdle: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
		Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = node.Shutdown(context.WithoutCancel(t.Context())) }()

	waittest.Until(t, "all shards to run", func() bool { return node.Running() == shards })
	waittest.Nil(t, "temporary data to be freed", func() error {
		if each := (liveMemory() - before) / int64(shards); each > 500 {
			return fmt.Errorf("got %d bytes per shard, want at most 500", each)
		}
		return nil
	})
}
