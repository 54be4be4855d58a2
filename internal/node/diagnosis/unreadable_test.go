package diagnosis_test

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

// An entity that moves is reported while its calls fail. Its former owner must not report it after the repair.
func TestUnloadableEntityMoves(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	const entities = 20
	type written struct{}
	var repaired atomic.Bool

	newNotes := func(version uint16) (sharding.Entity, sharding.Method[int, int]) {
		notes := persistence.NewType("note", func(n int, _ written) int { return n + 1 })
		if version == 1 {
			persistence.Event[written](notes, "written")
		} else {
			persistence.EventVersion(notes, "written", version, func(uint16, []byte) (written, error) {
				if !repaired.Load() {
					return written{}, errors.New("damaged")
				}
				return written{}, nil
			})
		}
		return notes, persistence.Handle(notes, "write", func(_, _ int) ([]written, error) { return []written{{}}, nil }, func(n int) int { return n })
	}
	before, writeBefore := newNotes(1)
	after, write := newNotes(2)

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{before}}, func(c *holdfasttest.Cluster) {
		callAll := func(method sharding.Method[int, int]) {
			for id := range entities {
				ctx, cancel := context.WithTimeout(c.Context(), time.Second)
				_, _ = method.Ask(ctx, c.Node(0), strconv.Itoa(id), 0) // the reports show the results
				cancel()
			}
			pause(soon)
		}
		countReports := func() (n int) {
			for _, p := range c.Node(0).Problems(c.Context()).Problems {
				if p.Kind == problems.EntityDamaged {
					n++
				}
			}
			return n
		}

		repaired.Store(false)
		callAll(writeBefore)
		for i := range 3 {
			c.Replace(i, after)
		}

		// The other nodes take over the shards of node 2, and hand some to its replacement.
		c.Pause(2, time.Minute)
		pause(15 * time.Second)
		callAll(write)
		c.Heal()
		pause(time.Minute)

		callAll(write)
		if got := countReports(); got != entities {
			c.Errorf("got %d reports after the move, want %d", got, entities)
		}

		repaired.Store(true)
		callAll(write)
		if got := countReports(); got != 0 {
			c.Errorf("got %d reports after the repair, want none", got)
		}
	})
}
