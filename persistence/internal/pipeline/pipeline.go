// Package pipeline lets a view's transaction send multiple statements in one round trip.
//
// A deferred statement reports success before it has run. If it fails later, the whole transaction fails, and the
// view must repeat it without a pipeline. A transaction therefore commits only if every reported success was true.
//
// The connections in the program's own handle stay unchanged, because [sql.Conn.Raw] exposes their type. A pipelined
// transaction borrows one of them, wraps it, and runs on a temporary handle that has only the wrapper.
package pipeline

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"sync"
)

// FlushSQL is a statement for which a [Conn] only sends its deferred statements. It returns an error if the transaction
// must be repeated without a pipeline.
const FlushSQL = "-- holdfast: flush"

// Conn is a wrapper of a driver's connection that defers the statements of one transaction. Its Close method leaves
// that connection open, and IsValid reports whether the connection can still be used.
type Conn interface {
	driver.Conn
	driver.Validator
}

// A Wrapper returns the [Conn] for a connection of its handle, or nil if statements must not be deferred.
type Wrapper func(driverConn any) Conn

// wrappers has the Wrapper of each registered *sql.DB.
var wrappers sync.Map //nolint:gochecknoglobals // a handle cannot carry a value

// Register enables pipelines for db until unregister is called.
func Register(db *sql.DB, wrap Wrapper) (unregister func()) {
	wrappers.Store(db, wrap)
	return func() { wrappers.Delete(db) }
}

// request is the permission to pipeline one transaction.
type request struct {
	// taken is set by the first call of Borrow, so that the permission does not apply to a handler's own transactions.
	taken bool
	// granted is set if that call has wrapped the connection.
	granted bool
}

type requestKey struct{}

// Allow returns a context in which the next transaction may be pipelined. The caller must call [Flush] before the
// commit, and repeat the transaction without Allow if that fails.
func Allow(ctx context.Context) context.Context {
	return context.WithValue(ctx, requestKey{}, new(request))
}

// Borrow returns the connection on which to run a transaction. That is conn itself, unless ctx allows a pipeline and db,
// to which conn belongs, supports one. The caller must call release before it uses or closes conn. release blocks until
// the transaction has finished.
func Borrow(ctx context.Context, db *sql.DB, conn *sql.Conn) (_ *sql.Conn, release func(), err error) {
	r, _ := ctx.Value(requestKey{}).(*request)
	if r == nil || r.taken {
		return conn, func() {}, nil
	}
	r.taken = true

	var wrapped Conn
	registered, _ := wrappers.Load(db)
	if wrap, ok := registered.(Wrapper); ok {
		// The driver's connection may leave Raw, because nothing else uses conn until release.
		err = conn.Raw(func(driverConn any) error {
			wrapped = wrap(driverConn)
			return nil
		})
	}
	if wrapped == nil {
		return conn, func() {}, err
	}

	temporary := sql.OpenDB(connector{wrapped, db.Driver()})
	borrowed, err := temporary.Conn(ctx)
	if err != nil {
		return nil, nil, errors.Join(err, temporary.Close())
	}

	r.granted = true
	return borrowed, func() {
		_, _ = borrowed.Close(), temporary.Close() // neither closes the driver's connection
		if !wrapped.IsValid() {
			_ = conn.Raw(func(any) error { return driver.ErrBadConn }) // removes it from the pool
		}
	}, nil
}

// Flush sends the deferred statements of tx, if it is the pipelined transaction of ctx. It returns an error if any
// deferred statement has failed, including an earlier one.
func Flush(ctx context.Context, tx any) error {
	r, _ := ctx.Value(requestKey{}).(*request)
	sqlTx, ok := tx.(*sql.Tx)
	if r == nil || !r.granted || !ok {
		return nil
	}

	if _, err := sqlTx.ExecContext(ctx, FlushSQL); !errors.Is(err, sql.ErrTxDone) {
		return err
	}
	return nil // the commit reports that the transaction has already finished
}

// connector supplies the only connection of a temporary handle.
type connector struct {
	conn   Conn
	driver driver.Driver
}

// Connect implements driver.Connector.
func (c connector) Connect(context.Context) (driver.Conn, error) { return c.conn, nil }

// Driver implements driver.Connector.
func (c connector) Driver() driver.Driver { return c.driver }
