package yeartest

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// A process runs every cartsEvery, and creates cartsPerProcess carts with up to cartEvents events each.
	cartsEvery, cartsPerProcess, cartEvents = 5 * day, 20, 20
	// sweepTime is how long a process runs.
	sweepTime = 10 * time.Minute
)

type cart struct {
	Items   int
	Expired bool
}

type cartEvent struct {
	Item    string `json:",omitempty"`
	Expired bool   `json:",omitempty"`
}

// shop runs a program whose carts expire after a month.
type shop struct {
	*life

	carts *persistence.Type[cart, cartEvent]
	add   sharding.Method[string, int]
	// created has the creation time of each cart that has not expired.
	created map[string]time.Time
	count   int
}

// Carts creates and abandons carts for a year, and checks that each expires after a month. It returns their number
// when all have expired, and the store has had time to delete their command records. The caller can then measure
// what they have left. Each cart keeps one event. The IDs have 36 bytes, and the events have 100.
func Carts(t *testing.T, s Store) (count int) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p := newShop(&life{t: t, s: s, rng: rand.New(rand.NewPCG(s.Seed, 0))})
		const year = 365 * day
		for began := p.trueTime(); p.trueTime().Sub(began) < year+month+3*cartsEvery && !t.Failed(); sleep(cartsEvery) {
			if s.Move != nil && p.trueTime().Sub(began) > year/2 {
				s.Move(t)
				s.Move = nil
			}
			p.runProcess(p.trueTime().Sub(began) < year)
		}

		p.open()
		sleep(Retention + 2*time.Hour)
		p.close()
		count = p.count
		if len(p.created) > 0 {
			t.Errorf("%d of %d carts have not expired", len(p.created), count)
		}
	})
	return count
}

func newShop(l *life) *shop {
	p := &shop{life: l, created: map[string]time.Time{}}
	p.carts = persistence.NewType("cart", func(c cart, e cartEvent) cart {
		if e.Expired {
			return cart{Expired: true}
		}
		return cart{Items: c.Items + 1}
	})
	p.carts.SnapshotEvery = cartEvents / 2
	p.add = persistence.Handle(p.carts, "add", func(_ cart, item string) ([]cartEvent, error) { return []cartEvent{{Item: item}}, nil }, func(c cart) int { return c.Items })
	persistence.Expire(p.carts, persistence.Expiry[cart, cartEvent]{After: month, Last: []cartEvent{{Expired: true}}})
	return p
}

// runProcess runs one node for a while, and checks the carts afterwards.
func (p *shop) runProcess(creates bool) {
	p.open()
	defer p.close()
	w := shardtest.Empty(p.t)
	w.Generation = uint64(time.Now().UnixMilli())
	n := w.Start(shardtest.Setup{Entities: []sharding.Entity{p.carts.BindStore(p.store, persistence.BindOptions{Steady: true, Shards: 4})}})
	defer n.End()

	w.Place()
	began := time.Now()
	if creates {
		p.createCarts(n)
	}

	sleep(sweepTime)
	for id, at := range p.created {
		if age := time.Since(at); age < month-2*cartsEvery {
			continue
		}
		r, err := p.carts.Load(p.t.Context(), p.store, id)
		expired := r.State.Items == 0
		if err != nil || (expired && time.Since(at) < month) || (!expired && began.Sub(at) > month) {
			p.t.Errorf("cart %s after %v: got %+v, %v", id, time.Since(at), r.State, err)
		}
		if expired {
			delete(p.created, id)
		}
	}
}

func (p *shop) createCarts(r sharding.Router) {
	var customers sync.WaitGroup
	defer customers.Wait()
	for range cartsPerProcess {
		id, events := fmt.Sprintf("%016x-%019x", p.rng.Uint64(), p.rng.Uint64()), 1+p.rng.IntN(cartEvents)
		p.created[id] = time.Now()
		p.count++
		customers.Go(func() {
			for i := range events {
				if _, err := p.add.Ask(sharding.CommandID(p.t.Context(), fmt.Sprintf("%036d", i)), r, id, strings.Repeat("x", 89)); err != nil {
					p.t.Errorf("cart %s: %v", id, err)
				}
			}
		})
	}
}
