package sharding

import (
	"math"
	"time"

	"github.com/holdfast-go/holdfast/sharding/internal/eviction"
)

// isEvictable reports whether memory pressure may evict the type's entities. It may not if they would lose
// their state, would be started again, or if the program has disabled passivation.
func (p *passivator) isEvictable() bool {
	d := &p.region.def
	return d.Stored && !d.Proxy && !d.Remember && d.Residents == nil && (p.rules.Idle > 0 || p.rules.Bounded())
}

// startShedding starts evicting a share of the entities, least recently used first.
func (p *passivator) startShedding(share float64) {
	p.mu.Lock()
	p.toShed = int(math.Ceil(share * float64(p.policy.Len())))
	p.mu.Unlock()
	p.wakeup.Notify()
}

// isShedding reports whether entities are still being evicted.
func (p *passivator) isShedding() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.toShed > 0 || p.leaving.Load() > 0
}

// nextCandidate returns the next entity to passivate.
func (p *passivator) nextCandidate() (*entity, eviction.Verdict) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e, why := p.policy.Next(p.now())
	p.toShed = min(p.toShed, p.policy.Len())
	if why != eviction.Rest || p.toShed == 0 {
		return e, why
	}
	e, why = p.policy.Shed(p.now())
	if why == eviction.Pressure {
		p.toShed--
	}
	return e, why
}

// countShed records that memory pressure has evicted e.
func (p *passivator) countShed(e *entity) {
	p.region.stats.shed.Add(1)
	p.shedBytes.Add(int64(e.size.Load()))
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.recent == nil {
		p.recent = new(recentEvictions)
	}
	p.recent.add(e.Hash(), time.Since(p.region.regions.began))
}

// reloadWindow is how soon an evicted entity must return to count as reloaded.
const reloadWindow = time.Minute

// recentEvictions is a sample of the entities that memory pressure has evicted. Each entry identifies one
// entity, which represents the n evictions that have hashed to the entry.
type recentEvictions [1024]struct {
	hash, n uint64
	at      time.Duration
}

func (r *recentEvictions) add(hash uint64, now time.Duration) {
	x := &r[hash%uint64(len(r))]
	if x.n == 0 || now-x.at > reloadWindow {
		x.hash, x.n, x.at = hash, 0, now
	}
	x.n++
}

// takeReloads returns the number of reloads that the start of an entity represents.
func (r *recentEvictions) takeReloads(hash uint64, now time.Duration) (n uint64) {
	if x := &r[hash%uint64(len(r))]; x.hash == hash && now-x.at <= reloadWindow {
		n, x.n = x.n, 0
	}
	return n
}
