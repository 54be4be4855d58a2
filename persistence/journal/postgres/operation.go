package postgres

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// An operation is any use of a connection other than an append.
type operation struct {
	pool *pool
	// what describes the operation in errors.
	what string
	// do sends the statements. If writes is set, it returns errors of package journal. Otherwise any error
	// other than journal.ErrCorrupt becomes journal.ErrUnavailable.
	do     func(ctx context.Context, conn *pgxpool.Conn) error
	writes bool
	// detachable lets do continue after its caller has left, if the server lags. Interrupting a statement would close
	// its connection. After an error, the caller must not access any variable that do changes.
	detachable bool
	// statement is the write of a detachable operation. It is prepared before do is called, because the driver would
	// otherwise prepare it first and might then send it after the caller has left.
	statement string

	// started is set before a detached operation calls do.
	started atomic.Bool
	// finished is closed when a detached operation has finished or has been interrupted. It is nil for other operations.
	finished <-chan struct{}
}

// abandonedClaims holds the latest detached claim of each shard that has failed for its caller. A retry must not overtake
// that claim, whose late commit would fence the retry's token.
type abandonedClaims struct {
	mu       sync.Mutex
	finished map[journal.Shard]<-chan struct{}
}

// add records a failed claim, if it was detached.
func (a *abandonedClaims) add(sh journal.Shard, op *operation) {
	if op.finished == nil {
		return
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	a.finished[sh] = op.finished
}

// await waits until the shard's abandoned claim has finished or has been interrupted, which takes at most maxSlack.
func (a *abandonedClaims) await(ctx context.Context, sh journal.Shard) error {
	a.mu.Lock()
	finished := a.finished[sh]
	a.mu.Unlock()
	if finished == nil {
		return nil
	}

	select {
	case <-finished:
		return nil
	case <-ctx.Done():
		return unavailableError("an earlier claim is in doubt", ctx.Err())
	}
}

// withConn runs an operation that may write.
func (s *Store) withConn(ctx context.Context, p *pool, what string, do func(ctx context.Context, conn *pgxpool.Conn) error) error {
	return s.run(ctx, &operation{pool: p, what: what, do: do, writes: true})
}

// withReadConn runs an operation that writes nothing.
func (s *Store) withReadConn(ctx context.Context, what string, do func(ctx context.Context, conn *pgxpool.Conn) error) error {
	return s.run(ctx, &operation{pool: s.pool, what: what, do: do})
}

// withDetachableConn is like withReadConn, but see operation.detachable. It is for the reads that entities wait for.
func (s *Store) withDetachableConn(ctx context.Context, what string, do func(ctx context.Context, conn *pgxpool.Conn) error) error {
	return s.run(ctx, &operation{pool: s.pool, what: what, do: do, detachable: true})
}

// checkUsable returns an error after Close or if ctx is done.
func (s *Store) checkUsable(ctx context.Context, what string) error {
	if s.committer.stopped() {
		return journal.ErrClosed
	}
	if err := ctx.Err(); err != nil {
		return unavailableError(what, err)
	}
	return nil
}

// run acquires a connection and executes op. It limits the time, because a server that cannot be reached does not
// report its own timeout.
func (s *Store) run(ctx context.Context, op *operation) error {
	if err := s.checkUsable(ctx, op.what); err != nil {
		return err
	}

	// After a write with an unknown result, even a read could see a commit that a failover would lose; see confirm.go.
	if op.pool != s.arbiter {
		if err := s.committer.awaitResolved(ctx, op.what); err != nil {
			return err
		}
	}

	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout+answerMargin)
	defer cancel()
	conn, err := op.pool.acquire(ctx, nil)
	if err != nil {
		if closed := s.checkUsable(ctx, op.what); closed != nil {
			return closed
		}
		return unavailableError(op.what, err)
	}

	if slack := s.cfg.lag.slack(time.Now()); op.detachable && slack > 0 {
		return s.executeDetached(ctx, op, conn, slack)
	}
	return s.execute(ctx, op, conn, nil)
}

// executeDetached is like execute, but lets the statements continue for slack after ctx is done.
func (s *Store) executeDetached(ctx context.Context, op *operation, conn *pgxpool.Conn, slack time.Duration) error {
	detached, interrupt := context.WithCancel(context.WithoutCancel(ctx))
	op.finished = detached.Done()
	result := make(chan error, 1)
	go func() {
		defer interrupt()
		result <- s.execute(detached, op, conn, ctx.Err)
	}()

	select {
	case err := <-result:
		return err
	case <-ctx.Done():
	}

	go func() {
		defer interrupt()
		defer op.pool.abandoned.Add(-1)
		if op.pool.abandoned.Add(1) > 1 && op.pool == s.arbiter { // the lease needs the other connection
			return
		}

		select {
		case <-detached.Done(): // the operation has finished
		case <-time.After(slack):
		case <-s.committer.stopping: // Close waits for the connection
		}
	}()

	if !op.writes || !op.started.Load() {
		return unavailableError(op.what, ctx.Err())
	}
	s.committer.unresolved.Add(1)
	return fmt.Errorf("%w: %s: %w", journal.ErrUnknown, op.what, ctx.Err())
}

// startDetached prepares the operation's statement, and returns an error if do must not be called.
func (op *operation) startDetached(ctx context.Context, conn *pgxpool.Conn, callerErr func() error) error {
	if op.statement != "" {
		if _, err := conn.Conn().Prepare(ctx, op.statement, op.statement); err != nil {
			return err
		}
	}

	// In this order, a caller that leaves and finds started unset knows that nothing will be written.
	op.started.Store(true)
	return callerErr()
}

// execute runs op on conn, and releases conn. If op is detached, callerErr is the Err method of its
// caller's context. Otherwise it is nil.
func (s *Store) execute(ctx context.Context, op *operation, conn *pgxpool.Conn, callerErr func() error) error {
	defer conn.Release()

	if op.pool == s.arbiter { // uses its own connection, because awaitResolved queues behind appends
		if err := s.committer.confirmOn(ctx, conn.Conn()); err != nil {
			return unavailableError("an earlier write is in doubt", err)
		}
	}

	if callerErr != nil {
		if err := op.startDetached(ctx, conn, callerErr); err != nil {
			return unavailableError(op.what, err)
		}
	}

	err := op.do(ctx, conn)
	if err == nil {
		if lone := checkConfirmed(conn.Conn()); lone != nil {
			err = fmt.Errorf("%w: %s: %w", journal.ErrUnknown, op.what, lone)
		}
	} else if !op.writes && !errors.Is(err, journal.ErrCorrupt) {
		err = unavailableError(op.what, err)
	}

	switch {
	case errors.Is(err, journal.ErrUnknown):
		s.committer.unresolved.Add(1)
	case errorCode(err) == codeReadOnly:
		op.pool.Reset() // the next connection finds the server that accepts writes
	}
	return err
}
