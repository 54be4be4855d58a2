package sharding

import (
	"math"
	"time"

	"github.com/holdfast-go/holdfast/sharding/passivation"
)

// evictable reports whether memory pressure may evict the type's entities. It may not if they would lose
// their state, would be started again, or if the program has disabled passivation.
func (k *keeper) evictable() bool {
	d := &k.region.def
	return d.Stored && !d.Proxy && !d.Remember && d.Residents == nil && (k.rules.Idle > 0 || k.rules.Bounded())
}

// shed starts evicting a share of the entities, least recently used first.
func (k *keeper) shed(share float64) {
	k.mu.Lock()
	k.toShed = int(math.Ceil(share * float64(k.policy.Len())))
	k.mu.Unlock()
	k.bell.Ring()
}

// shedding reports whether entities are still being evicted.
func (k *keeper) shedding() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.toShed > 0 || k.leaving.Load() > 0
}

// next returns the next entity to passivate.
func (k *keeper) next() (*entity, passivation.Verdict) {
	k.mu.Lock()
	defer k.mu.Unlock()
	e, why := k.policy.Next(k.now())
	if k.toShed = min(k.toShed, k.policy.Len()); why != passivation.Rest || k.toShed == 0 {
		return e, why
	}
	if e, why = k.policy.Shed(k.now()); why == passivation.Pressure {
		k.toShed--
	}
	return e, why
}

// countShed records that memory pressure has evicted e.
func (k *keeper) countShed(e *entity) {
	k.region.stats.shed.Add(1)
	k.shedBytes.Add(int64(e.size.Load()))
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.recent == nil {
		k.recent = new(recentEvictions)
	}
	k.recent.add(e.Hash(), time.Since(k.region.set.began))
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

// reloads returns the number of reloads that the start of an entity represents.
func (r *recentEvictions) reloads(hash uint64, now time.Duration) (n uint64) {
	if x := &r[hash%uint64(len(r))]; x.hash == hash && now-x.at <= reloadWindow {
		n, x.n = x.n, 0
	}
	return n
}
