package postgres

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// shareFor is how long the pools share their connections after the server has rejected a new one.
	shareFor = time.Second
	// sharePoll is how often the first caller in the queue looks for an idle connection.
	sharePoll = time.Millisecond
)

// sharing lets the pools of a store borrow each other's connections while the server is full. Closing a connection to
// make room for another pool would be unreliable, because any other client could take the free slot.
type sharing struct {
	store   *Store
	appends *pool

	// turn queues reads and appends in order of arrival. Only its holder looks for a connection.
	turn chan struct{}
	// urgent counts the waiting calls of the arbiter pool, which have priority over the queue.
	urgent atomic.Int32
	// last is the most recent rejection, or nil.
	last atomic.Pointer[rejection]
}

// rejection records that the server had no slot for a new connection.
type rejection struct {
	at  time.Time
	err error
}

// rejectedWithin reports whether the server has been full during the last d.
func (s *sharing) rejectedWithin(d time.Duration) bool {
	last := s.last.Load()
	return last != nil && time.Since(last.at) < d
}

// acquire returns a connection for the work of p, which may belong to another pool. The server must have rejected a
// connection before.
func (s *sharing) acquire(ctx context.Context, p *pool, rejected func()) (*pgxpool.Conn, error) {
	deadline := time.Now().Add(s.store.cfg.ConnectTimeout)
	if p == s.store.arbiter {
		return s.acquireForArbiter(ctx, deadline)
	}

	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
		return s.awaitConn(ctx, p, deadline, rejected)
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ctx.Err(), s.last.Load().err)
	}
}

// acquireForArbiter bypasses the queue. If the arbiter pool is empty and the others can spare a connection, it closes
// that connection and tries to use its slot, so that later calls do not wait for reads or appends.
func (s *sharing) acquireForArbiter(ctx context.Context, deadline time.Time) (*pgxpool.Conn, error) {
	s.urgent.Add(1)
	defer s.urgent.Add(-1)

	arbiter := s.store.arbiter
	conn, err := s.awaitConn(ctx, arbiter, deadline, nil)
	if err != nil || arbiter.countConns() > 0 || s.countWorkConns() < 2 || s.urgent.Load() > 1 {
		return conn, err
	}

	_ = conn.Hijack().Close(ctx)     // the socket is closed even after an error
	wait.Sleep(ctx, connectionPause) // the server frees the slot asynchronously
	return s.awaitConn(ctx, arbiter, deadline, nil)
}

// awaitConn polls for a connection. After the deadline, it gives up unless there is an open connection to wait for.
func (s *sharing) awaitConn(ctx context.Context, p *pool, deadline time.Time, rejected func()) (*pgxpool.Conn, error) {
	for {
		if source := s.chooseSource(p); source != nil {
			conn, err := source.tryAcquire(ctx, rejected)
			switch {
			case err == nil && source != p:
				return s.adaptConn(ctx, conn, source, p)
			case err == nil:
				return conn, nil
			case errorCode(err) != codeConnections && (p.countConns() == 0 || !wait.Sleep(ctx, connectionPause)):
				return nil, err
			}
		}

		if time.Now().After(deadline) && p.countConns()+s.countWorkConns() == 0 && s.store.arbiter.countConns() < 2 {
			return nil, s.last.Load().err
		}
		if !wait.Sleep(ctx, sharePoll) {
			return nil, fmt.Errorf("%w: %w", ctx.Err(), s.last.Load().err)
		}
	}
}

// chooseSource returns the pool that a caller of p should try now, or nil if the caller must wait.
func (s *sharing) chooseSource(p *pool) *pool {
	reads, arbiter := s.store.pool, s.store.arbiter

	switch own := p.Stat(); {
	case p != arbiter && s.urgent.Load() > 0:
		return nil
	case own.IdleConns() > 0:
		return p
	case own.TotalConns() < own.MaxConns() && !s.rejectedWithin(connectionPause):
		return p // the server may have a free slot again
	case reads.Stat().IdleConns() > 0:
		return reads
	case s.appends.Stat().IdleConns() > 0:
		return s.appends
	case arbiter.Stat().IdleConns() > 1: // one is reserved for the lease
		return arbiter
	}
	return nil
}

// adaptConn completes the setup of a borrowed connection. It releases the connection if that fails.
func (s *sharing) adaptConn(ctx context.Context, conn *pgxpool.Conn, lender, borrower *pool) (*pgxpool.Conn, error) {
	var err error
	if lender == s.store.arbiter { // that pool also accepts a server that has lost commits
		err = s.store.history.check(ctx, conn.Conn())
	}
	if err == nil && borrower == s.appends {
		err = s.store.prepare(ctx, conn.Conn())
	}

	if err != nil {
		conn.Release()
		return nil, err
	}
	return conn, nil
}

// countWorkConns returns the number of open connections for reads and appends.
func (s *sharing) countWorkConns() int32 { return s.store.pool.countConns() + s.appends.countConns() }
