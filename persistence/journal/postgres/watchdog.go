package postgres

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// watchdog detects early that a statement will get no answer. A firewall may drop a connection while a
// statement runs. Then the server never gets the statement, or the answer is lost, and the caller would wait
// for the whole timeout. So when the client has waited for data for Config.silenceLimit, another connection asks
// the server what the first one is doing. Time in which the program does not read the rows does not count. This costs
// a timer for each statement.
type watchdog struct {
	Config
	// host and port are the first of the URL. The settings of a connection may have another order; see lastHost.
	host string
	port uint16
	// checking allows one check at a time, because the server may just be slow.
	checking sync.Mutex
}

// socket is a network connection that records when it is waiting for data.
type socket struct {
	net.Conn

	opened time.Time
	// reading is when the Read in progress started, as a time.Duration since opened. It is 0 between reads.
	reading atomic.Int64
}

// dialSocket returns a dialer whose connections are sockets.
func dialSocket(dial pgconn.DialFunc) pgconn.DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &socket{Conn: conn, opened: time.Now()}, nil
	}
}

// Read implements net.Conn.
func (s *socket) Read(b []byte) (int, error) {
	s.reading.Store(max(int64(time.Since(s.opened)), 1))
	defer s.reading.Store(0)
	return s.Conn.Read(b)
}

// blockedTime returns how long a connection has been blocked waiting for data. It is 0 if the connection is not
// being read.
func blockedTime(conn *pgx.Conn) time.Duration {
	raw := conn.PgConn().Conn()
	if encrypted, ok := raw.(*tls.Conn); ok {
		raw = encrypted.NetConn()
	}
	if s, ok := raw.(*socket); ok {
		if since := s.reading.Load(); since > 0 {
			return time.Since(s.opened) - time.Duration(since)
		}
	}
	return 0
}

// statement is a statement that the watchdog observes.
type statement struct {
	conn  *pgx.Conn
	timer *time.Timer

	mu    sync.Mutex
	ended bool
}

// isSilentFor reports whether the statement is in progress, and has been waiting for data for at least d.
func (s *statement) isSilentFor(d time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.ended && blockedTime(s.conn) >= d
}

type statementKey struct{}

// TraceQueryStart implements pgx.QueryTracer.
func (w *watchdog) TraceQueryStart(ctx context.Context, conn *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	s := &statement{conn: conn}
	own, ok := conn.PgConn().CustomData()[ownProcess].(process)
	if !ok {
		return ctx
	}

	pause := answerMargin
	s.mu.Lock() // until the timer is set
	defer s.mu.Unlock()
	s.timer = time.AfterFunc(pause, func() {
		waited, limit := blockedTime(conn), w.silenceLimit()
		lost := waited >= limit && w.isStatementLost(context.WithoutCancel(ctx), s, own)
		s.mu.Lock()
		defer s.mu.Unlock()
		switch {
		case s.ended:
		case waited < limit:
			s.timer.Reset(min(limit-waited, answerMargin)) // the limit may shrink
		case lost:
			_ = conn.PgConn().Conn().Close() // makes the statement fail
		default:
			pause *= 2
			s.timer.Reset(pause)
		}
	})
	return context.WithValue(ctx, statementKey{}, s)
}

// TraceQueryEnd implements pgx.QueryTracer.
func (w *watchdog) TraceQueryEnd(ctx context.Context, conn *pgx.Conn, _ pgx.TraceQueryEndData) {
	s, ok := ctx.Value(statementKey{}).(*statement)
	if !ok || s.conn != conn {
		return
	}
	s.timer.Stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
}

// lostSQL returns true if the process of a connection has exited, or has been idle for a while. terminateSQL
// terminates such an idle process, because it may have an open transaction with locks.
const (
	idleSQL      = `state LIKE 'idle%%' AND state_change < clock_timestamp() - interval '1 second'`
	activitySQL  = ` FROM pg_stat_activity WHERE pid = %s AND extract(epoch FROM backend_start) = %s`
	lostSQL      = `SELECT coalesce((SELECT coalesce(` + idleSQL + `, false)` + activitySQL + `), true)`
	terminateSQL = `SELECT coalesce((SELECT CASE WHEN ` + idleSQL + ` THEN pg_terminate_backend(pid) ELSE false END` + activitySQL + `), true)`
)

// isStatementLost reports whether the server is not working on a statement. If the server cannot be asked, it returns
// false.
func (w *watchdog) isStatementLost(ctx context.Context, s *statement, own process) bool {
	w.checking.Lock()
	defer w.checking.Unlock()
	if !s.isSilentFor(w.silenceLimit()) { // the earlier checks may have taken long
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, w.connectLimit())
	defer cancel()
	cc := s.conn.Config()
	cc.Host = w.host
	cc.Port = w.port
	if err := w.refreshLogin(ctx, cc); err != nil {
		return false
	}
	other, err := pgconn.ConnectConfig(ctx, &cc.Config)
	if err != nil {
		return false
	}
	defer other.Close(ctx) //nolint:errcheck // the result is complete

	// On a slow server, the statement may finish during any of these steps. Its process is then idle but healthy.
	for _, sql := range []string{lostSQL, terminateSQL} {
		if !s.isSilentFor(answerMargin) {
			return false
		}
		row, err := querySimple(ctx, other, fmt.Sprintf(sql, own.pid, own.start))
		if err != nil || row[0] != "t" {
			return false
		}
	}
	return true
}
