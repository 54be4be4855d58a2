package persistence

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// meteredChecks is the number of entities that a scan reads concurrently if the store bills its scans.
	meteredChecks = 16
	// loadUnits is the minimum capacity that reading an entity consumes.
	loadUnits = 2
	// capacityEvery is how often a scan reads the store's size and limits.
	capacityEvery = 10 * time.Minute
)

// scanPace limits the capacity that a reminder scan consumes. The zero value selects fixed pauses.
type scanPace struct {
	// pause follows the current page if the pauses are fixed.
	pause    time.Duration
	capacity bulk.Capacity
	// capacityAt is when capacity was read.
	capacityAt time.Time
	// paid is the time at which the consumed capacity is within the limit again.
	paid time.Time
	// items is the number of items that this node has scanned since started.
	items   uint64
	started time.Time
}

// scan reads a page and accounts for its cost.
func (p *scanPace) scan(ctx context.Context, store bulk.Access, after journal.Cursor) (page bulk.Scanned, err error) {
	if p.started.IsZero() {
		p.started = time.Now()
	}
	if time.Since(p.capacityAt) >= capacityEvery {
		if p.capacity, err = store.Capacity(ctx); err != nil {
			return page, err
		}
		p.capacityAt = time.Now()
	}
	page, err = store.Scan(ctx, after)
	p.items += page.Items
	p.consume(max(page.Units, 1))
	return page, err
}

// consume accounts for units, and returns the time to wait. Unused capacity accumulates for up to a second.
func (p *scanPace) consume(units float64) time.Duration {
	if earliest := time.Now().Add(-time.Second); p.paid.Before(earliest) {
		p.paid = earliest
	}
	p.paid = p.paid.Add(time.Duration(units / p.capacity.Units * float64(time.Second)))
	return time.Until(p.paid)
}

func (p *scanPace) isMetered() bool { return p.capacity.Units > 0 }

// afterPage computes the fixed pause after a page. spent is the duration of its bulk reads.
func (p *scanPace) afterPage(listed, erased int, spent time.Duration) {
	p.pause = scanPagePause
	if erased > 0 {
		p.pause = scanPagePause*time.Duration(listed-erased)/time.Duration(listed) + spent
	}
}

func (p *scanPace) pagePause() time.Duration {
	if p.isMetered() {
		return time.Until(p.paid)
	}
	return p.pause
}

// entityPause returns the time to wait before reading an entity. It assumes that the entity has the average size
// of the page's streams.
func (p *scanPace) entityPause(page *bulk.Scanned) time.Duration {
	return p.consume(loadUnits + page.Units/float64(len(page.Streams)))
}

// estimateFinish returns when a scan that has passed some items will finish, or zero if that is unknown.
func (p *scanPace) estimateFinish(passed uint64) time.Time {
	if p.items == 0 || passed >= p.capacity.Items {
		return time.Time{}
	}
	spent := max(time.Since(p.started), p.paid.Sub(p.started))
	return time.Now().Add(time.Duration(float64(spent) / float64(p.items) * float64(p.capacity.Items-passed))).Round(time.Second).UTC()
}
