package sqlite

import (
	"context"
	"database/sql/driver"
	"errors"
	"maps"

	lib "modernc.org/sqlite"
)

// maxStatements bounds the prepared statements of one connection of a view.
const maxStatements = 32

// viewConnector opens connections that keep their prepared statements. The handler of a projection executes the same few
// statements for each event, and SQLite takes longer to parse one than to write a row.
type viewConnector struct{ driver.Connector }

// Connect implements driver.Connector.
func (c viewConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	own, ok := conn.(driverConn)
	if !ok {
		return conn, nil
	}
	return &viewConn{driverConn: own, prepared: map[string]*prepared{}}, nil
}

// driverConn has all methods of the driver's connection, because programs can reach them by sql.Conn.Raw.
type driverConn interface { //nolint:interfacebloat // as above
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.Pinger
	driver.SessionResetter
	driver.Validator
	lib.AuthorizerRegisterer
	lib.DBStatus
	lib.FileControl
	lib.HookRegisterer
	ColumnInfo(query string) ([]lib.ColumnInfo, error)
	IsReadOnly(schema string) (bool, error)
	Serialize() ([]byte, error)
	Deserialize(b []byte) error
	NewBackup(to string) (*lib.Backup, error)
	NewRestore(from string) (*lib.Backup, error)
}

// viewConn is used by one goroutine at a time, as database/sql promises.
type viewConn struct {
	driverConn
	prepared map[string]*prepared
}

type prepared struct {
	driverStmt
	// open: rows are being read from it.
	open bool
}

type driverStmt interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
}

// Unwrap returns the driver's connection.
func (c *viewConn) Unwrap() driver.Conn { return c.driverConn }

// ExecContext implements driver.ExecerContext.
func (c *viewConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	st, err := c.statement(ctx, query, args)
	if err != nil {
		return nil, err
	}
	if st == nil {
		return c.driverConn.ExecContext(ctx, query, args)
	}
	return st.ExecContext(ctx, args)
}

// QueryContext implements driver.QueryerContext.
func (c *viewConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	st, err := c.statement(ctx, query, args)
	if err != nil {
		return nil, err
	}
	if st == nil {
		return c.driverConn.QueryContext(ctx, query, args)
	}

	rows, err := st.QueryContext(ctx, args)
	if err != nil {
		return nil, err
	}
	own, ok := rows.(driverRows)
	if !ok {
		delete(c.prepared, query) // it is closed with the connection
		return rows, nil
	}
	st.open = true
	return &viewRows{own, st}, nil
}

// statement returns a prepared statement that is free. It returns nil for one without arguments, because that is probably
// not repeated, and for one whose rows are still being read.
func (c *viewConn) statement(ctx context.Context, query string, args []driver.NamedValue) (*prepared, error) {
	if len(args) == 0 {
		return nil, nil //nolint:nilnil // as documented
	}
	if st := c.prepared[query]; st != nil {
		if st.open {
			return nil, nil //nolint:nilnil // as documented
		}
		return st, nil
	}

	if len(c.prepared) >= maxStatements {
		if err := c.closeIdleStatements(); err != nil {
			return nil, err
		}
	}

	made, err := c.PrepareContext(ctx, query)
	if err != nil {
		return nil, err
	}
	own, ok := made.(driverStmt)
	if !ok {
		return nil, made.Close()
	}

	st := &prepared{driverStmt: own}
	c.prepared[query] = st
	return st, nil
}

// closeIdleStatements closes the prepared statements that are free.
func (c *viewConn) closeIdleStatements() error {
	var errs []error
	maps.DeleteFunc(c.prepared, func(_ string, st *prepared) bool {
		if !st.open {
			errs = append(errs, st.Close())
		}
		return !st.open
	})
	return errors.Join(errs...)
}

// Close implements driver.Conn.
func (c *viewConn) Close() error { return errors.Join(c.closeIdleStatements(), c.driverConn.Close()) }

type driverRows interface {
	driver.Rows
	driver.RowsColumnTypeDatabaseTypeName
	driver.RowsColumnTypeLength
	driver.RowsColumnTypeNullable
	driver.RowsColumnTypePrecisionScale
	driver.RowsColumnTypeScanType
}

// viewRows makes its statement free when it is closed.
type viewRows struct {
	driverRows
	st *prepared
}

// Close implements driver.Rows.
func (r *viewRows) Close() error {
	r.st.open = false
	return r.driverRows.Close()
}
