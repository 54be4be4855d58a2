package postgres

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// arbiters is the maximum number of connections for the claim rows. With two, one slow statement does not
	// delay a lease renewal.
	arbiters = 2
	// idleTrust is how long a connection may be idle and still be used without a ping. A connection that was
	// lost meanwhile must not make the result of a write unknown.
	idleTrust = 100 * time.Millisecond
	// connectionPause is the time between two attempts to get a connection that the server rejects.
	connectionPause = 50 * time.Millisecond
)

// pool is a connection pool for one kind of work. A store has three, so that reads, appends and the cluster's own
// statements do not wait for each other unless the server is full.
type pool struct {
	*pgxpool.Pool

	// sharing provides connections while the server is full. All pools of a store have the same one.
	sharing *sharing
	// explain adds details to the error of a failed login.
	explain func(error) error
	// abandoned counts the detached operations whose callers have left.
	abandoned atomic.Int32
}

// openPool returns a pool of up to n connections, each of which is configured by setUp.
func (c Config) openPool(ctx context.Context, n int, setUp func(context.Context, *pgx.Conn) error) (*pool, error) {
	cc, err := c.connConfig()
	if err != nil {
		return nil, err
	}
	pc, err := pgxpool.ParseConfig(c.URL)
	if err != nil {
		return nil, fmt.Errorf("journal/postgres: URL: %w", omitURL(err))
	}

	p := &pool{explain: c.explainLogin}
	pc.ConnConfig = cc
	pc.MinConns, pc.MinIdleConns, pc.MaxConns = 0, 0, int32(n)
	pc.MaxConnIdleTime, pc.HealthCheckPeriod = c.IdleTimeout, c.IdleTimeout/4
	pc.BeforeConnect, pc.AfterConnect, pc.BeforeClose = c.refreshLogin, setUp, closeSocket
	// A firewall or NAT gateway drops all idle connections together. If one does not respond, the pool therefore
	// closes the others instead of waiting for each.
	pc.ShouldPing = func(ctx context.Context, params pgxpool.ShouldPingParams) bool {
		if params.IdleDuration <= idleTrust {
			return false
		}

		started := time.Now()
		if c.isResponsive(ctx, params.Conn) {
			return false
		}
		if ctx.Err() == nil || time.Since(started) >= answerMargin { // a caller that gave up early proves nothing about other connections
			p.Reset()
		}
		return true // the pool finds it closed, and uses another one
	}
	if p.Pool, err = pgxpool.NewWithConfig(ctx, pc); err != nil {
		return nil, fmt.Errorf("journal/postgres: %w", err)
	}
	return p, nil
}

// Acquire returns a connection, without retrying.
func (p *pool) Acquire(ctx context.Context) (*pgxpool.Conn, error) {
	conn, err := p.Pool.Acquire(ctx)
	if err != nil {
		return nil, p.explain(err)
	}
	return conn, nil
}

// acquire returns a connection. If the server, a role or a pooler allows no more connections, it calls
// rejected, which may be nil, and waits for one that is in use.
func (p *pool) acquire(ctx context.Context, rejected func()) (*pgxpool.Conn, error) {
	for !p.sharing.rejectedWithin(shareFor) {
		conn, err := p.tryAcquire(ctx, rejected)
		if errorCode(err) == codeConnections {
			break
		}

		// Poolers report their limits with other codes.
		if err == nil || p.countConns() == 0 || !wait.Sleep(ctx, connectionPause) {
			return conn, err
		}
	}

	return p.sharing.acquire(ctx, p, rejected)
}

// tryAcquire is like Acquire, but records that the server is full. It calls rejected, which may be nil, if the pool has
// connections but cannot open another.
func (p *pool) tryAcquire(ctx context.Context, rejected func()) (*pgxpool.Conn, error) {
	conn, err := p.Acquire(ctx)
	if err == nil {
		return conn, nil
	}

	if errorCode(err) == codeConnections {
		p.sharing.last.Store(&rejection{at: time.Now(), err: err})
	}
	if rejected != nil && ctx.Err() == nil && p.countConns() > 0 {
		rejected()
	}
	return nil, err
}

// QueryRow is like the embedded pool's method, but also works if the server is full. The statement runs during Scan.
func (p *pool) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	return rowFunc(func(dest ...any) error {
		conn, err := p.acquire(ctx, nil)
		if err != nil {
			return err
		}
		defer conn.Release()

		return conn.QueryRow(ctx, sql, args...).Scan(dest...)
	})
}

type rowFunc func(dest ...any) error

// Scan implements pgx.Row.
func (f rowFunc) Scan(dest ...any) error { return f(dest...) }

// countConns returns the number of open connections.
func (p *pool) countConns() int32 {
	s := p.Stat()
	return s.AcquiredConns() + s.IdleConns()
}

// closeSocket closes the socket of a connection that the driver has closed. Otherwise the driver waits 15 s
// for the server to close it, and the pool cannot open another connection meanwhile.
func closeSocket(conn *pgx.Conn) {
	if conn.IsClosed() {
		_ = conn.PgConn().Conn().Close() // it is no longer used
	}
}
