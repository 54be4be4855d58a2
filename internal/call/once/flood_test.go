package once_test

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// The store completes floodCapacity operations per second, and each call of the flood needs two.
	floodCapacity, floodRate, floodSeconds = 20, 25, 40
	// floodOnset is the time that nodes need to start rejecting calls.
	floodOnset = 15 * time.Second
)

// A flood overloads the store with nested calls to the types that the operations use. Each call has its own entity.
type flood struct {
	pass    sharding.Method[int, int]
	running sync.WaitGroup

	mu sync.Mutex
	// results has the result of each nested call, by its number.
	results map[int]error
}

// defineFront returns the type whose handler sends the nested calls. It alternates between two methods that add a number.
func (f *flood) defineFront(even, odd sharding.Method[int, int]) sharding.Entity {
	f.results = map[int]error{}
	fronts := sharding.NewType[struct{}]("front")
	fronts.Shards = shards
	f.pass = sharding.HandleContext(fronts, "pass", func(ctx context.Context, id string, _ *struct{}, n int) (int, error) {
		add := even
		if n%2 == 1 {
			add = odd
		}
		_, err := add.Ask(ctx, sharding.RouterOf(ctx), id, 1)

		f.mu.Lock()
		defer f.mu.Unlock()
		f.results[n] = err
		return 0, nil
	})
	return fronts
}

// start starts the flood, and returns after its onset.
func (f *flood) start(c *holdfasttest.Cluster) {
	c.Overload(floodCapacity, floodSeconds*time.Second)
	f.running.Go(func() {
		for n := range floodRate * floodSeconds {
			f.running.Go(func() { _, _ = f.pass.Ask(c.Context(), c.Node(0), strconv.Itoa(n), n) }) // the handler records the result
			time.Sleep(time.Second / floodRate)
		}
	})
	time.Sleep(floodOnset)
}

// verify checks that some nested calls were dropped, and that the result of each call describes its effect.
func (f *flood) verify(c *holdfasttest.Cluster, balances []sharding.Method[struct{}, int]) {
	f.mu.Lock()
	defer f.mu.Unlock()

	dropped := 0
	for n, result := range f.results {
		effects, err := balances[n%2].Ask(c.Context(), c.Node(0), strconv.Itoa(n), struct{}{})
		if err != nil {
			c.Fatal(err)
		}
		if effects > 1 || (result == nil && effects == 0) || (result != nil && !sharding.MayHaveRun(result) && effects > 0) {
			c.Errorf("nested call %d returned %v, but had %d effects", n, result, effects)
		}
		if result != nil && sharding.CodeOf(result) == sharding.Overloaded {
			dropped++
		}
	}
	if dropped == 0 {
		c.Error("no nested call was dropped")
	}
}
