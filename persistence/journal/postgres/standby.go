package postgres

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/holdfast-go/holdfast/internal/wait"
)

// The server hides a commit from other sessions while it waits for a synchronous standby. A cancel request stops
// that wait and reveals the commit, although a failover would lose it. The store therefore never cancels an append.
//
// The server process of such an append occupies a connection slot until a standby confirms the commit, even if its
// client has disconnected. To limit the number of these processes, a store waits for them before its first write and
// after each write with an unknown result.

// cancelBlocked is the key of an *atomic.Bool in a connection's custom data.
const cancelBlocked = "holdfast.cancel_blocked"

var errCancelBlocked = errors.New("an append must not be canceled")

// interceptCancels prepares the settings of one connection for blockCancels. The driver sends a cancel request after
// any timeout or network error and has no option to disable that, but it uses the connection's dialer.
func interceptCancels(cc *pgx.ConnConfig) {
	blocked := new(atomic.Bool)
	dial, afterConnect := cc.DialFunc, cc.AfterConnect

	cc.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if blocked.Load() {
			return nil, errCancelBlocked
		}
		return dial(ctx, network, addr)
	}

	cc.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		conn.CustomData()[cancelBlocked] = blocked
		if afterConnect == nil {
			return nil
		}
		return afterConnect(ctx, conn)
	}
}

// blockCancels sets whether the cancel requests of a connection are suppressed. It does not change a closed
// connection, because the driver sends the request in the background.
func blockCancels(conn *pgx.Conn, block bool) {
	if blocked, ok := conn.PgConn().CustomData()[cancelBlocked].(*atomic.Bool); ok && !conn.IsClosed() {
		blocked.Store(block)
	}
}

// waitingSQL reports whether a commit of this application that started before $1 is waiting for a standby, provided
// that the server still requires one. It also returns $1, which defaults to the current time.
const waitingSQL = `
SELECT current_setting('synchronous_standby_names') <> '' AND EXISTS (
	SELECT FROM pg_stat_activity
	WHERE wait_event = 'SyncRep' AND query_start < coalesce($1::timestamptz, now())
	AND datname = current_database() AND usename = session_user AND application_name = current_setting('application_name')
), coalesce($1::timestamptz, now())`

// maxStandbyBackoff is the longest time between two executions of waitingSQL.
const maxStandbyBackoff = 250 * time.Millisecond

// awaitStandby blocks until the commits that are currently waiting for a standby have finished. It ignores later
// commits, so a busy server does not delay it indefinitely.
func awaitStandby(ctx context.Context, conn querier) error {
	var cutoff *time.Time
	for backoff := time.Millisecond; ; backoff = min(2*backoff, maxStandbyBackoff) {
		var waiting bool
		err := conn.QueryRow(ctx, waitingSQL, cutoff).Scan(&waiting, &cutoff)
		if errorCode(err) == codeNoPrivilege {
			return nil // waiting only saves connection slots, so a user who cannot read these columns may still write
		}
		if err != nil || !waiting {
			return explainUnconfirmed(err)
		}

		if !wait.Sleep(ctx, backoff) {
			return explainUnconfirmed(ctx.Err())
		}
	}
}

// explainUnconfirmed adds advice if waiting for a commit has timed out.
func explainUnconfirmed(err error) error {
	if !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return fmt.Errorf("%w: the server does not confirm a commit: if it has synchronous_standby_names, check that the standbys are replicating, or list more than are required", err)
}

// admitWrite calls awaitStandby until that has succeeded once. Otherwise a node that restarts repeatedly would leave
// more waiting processes on the server each time.
func (c *committer) admitWrite(ctx context.Context, conn querier) error {
	if c.admitted.Load() {
		return nil
	}

	err := awaitStandby(ctx, conn)
	if err == nil {
		c.admitted.Store(true)
	}
	return err
}
