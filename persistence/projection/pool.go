package projection

import (
	"context"
	"database/sql"
	"slices"
	"sync"
)

// writers limits the connections on which views write. A write can wait for a lock for a long time, and the program
// may need the same pool for its requests. Reads of positions do not count, because requests also make them.
var writers = poolShares{byDB: map[*sql.DB]*poolShare{}} //nolint:gochecknoglobals // views that are created separately may share a pool

// poolShares has an entry for each pool on which a view is currently writing.
type poolShares struct {
	mu   sync.Mutex
	byDB map[*sql.DB]*poolShare
}

// poolShare is the part of one pool that views use.
type poolShare struct {
	used    int
	byView  map[Key]int  // the parts of used
	waiting []poolWaiter // in order of arrival; limited by the number of slices
}

type poolWaiter struct {
	view     Key
	admitted chan struct{}
}

func (s *poolShare) add(view Key, n int) {
	s.used += n
	s.byView[view] += n
}

// acquire blocks until the caller may use a connection of db, or ctx is done. If it succeeds, the caller must call
// release. view is a Key without a slice, or the zero Key for writes that run no handler.
func (p *poolShares) acquire(ctx context.Context, db *sql.DB, view Key) error {
	w := poolWaiter{view, make(chan struct{})}
	p.update(db, func(s *poolShare) { s.waiting = append(s.waiting, w) })
	select {
	case <-w.admitted:
		return nil
	case <-ctx.Done():
	}
	p.update(db, func(s *poolShare) {
		if i := slices.Index(s.waiting, w); i >= 0 {
			s.waiting = slices.Delete(s.waiting, i, i+1)
		} else {
			s.add(view, -1) // it was admitted concurrently
		}
	})
	return ctx.Err()
}

func (p *poolShares) release(db *sql.DB, view Key) {
	p.update(db, func(s *poolShare) { s.add(view, -1) })
}

// update changes the share of db, and then admits waiting callers until they use three quarters of the pool, or at
// least one connection. Views without a connection may also use half of the rest, so that a blocked view does not stop
// the others. update reads the pool's size each time, because the size can change.
func (p *poolShares) update(db *sql.DB, change func(*poolShare)) {
	size := db.Stats().MaxOpenConnections // 0 if unlimited
	limit := max(1, size-1-(size-1)/4)
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.byDB[db]
	if s == nil {
		s = &poolShare{byView: map[Key]int{}}
		p.byDB[db] = s
	}

	change(s)
	fits := func(w poolWaiter) bool {
		return size == 0 || s.used < limit || (s.used < (limit+size)/2 && s.byView[w.view] == 0)
	}
	for i := slices.IndexFunc(s.waiting, fits); i >= 0; i = slices.IndexFunc(s.waiting, fits) {
		close(s.waiting[i].admitted)
		s.add(s.waiting[i].view, 1)
		s.waiting = slices.Delete(s.waiting, i, i+1)
	}

	if s.used == 0 {
		delete(p.byDB, db)
	}
}
