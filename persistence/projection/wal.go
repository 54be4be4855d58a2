package projection

import (
	"context"
	"database/sql/driver"
	"strconv"
	"sync/atomic"
	"time"
)

const (
	// emptyEvery is the least time between two attempts to empty the log of a view.
	emptyEvery = 10 * time.Second
	// logTimeout is how long an attempt waits for transactions that read. No process can write in the meantime.
	logTimeout = 20 * time.Millisecond
)

// walState says whether SQLite's write-ahead log may still have data that handlers have deleted, such as that
// of an erased person.
type walState struct {
	// dirty is set if the log may contain deleted data.
	dirty atomic.Bool
	// checked is the time of the last attempt to empty it, in Unix nanoseconds.
	checked atomic.Int64
}

// emptyLog implements turnsView. It writes the log into the file and truncates it. If a transaction reads at
// that time, the next call tries again.
func (v *SQL) emptyLog(ctx context.Context) {
	now, last := time.Now().UnixNano(), v.log.checked.Load()
	if !v.log.dirty.Load() || now-last < int64(emptyEvery) || !v.log.checked.CompareAndSwap(last, now) {
		return
	}

	leave, err := v.lockWriter(ctx, Key{})
	if err != nil {
		return
	}
	defer leave()

	conn, err := v.db.Conn(ctx)
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }() // returns it to the pool

	// The checkpoint blocks writers while it waits for readers, so use a short timeout for it.
	var before int64
	if conn.QueryRowContext(ctx, "PRAGMA busy_timeout").Scan(&before) != nil {
		return
	}
	set := func(ctx context.Context, ms int64) error {
		_, err := conn.ExecContext(ctx, "PRAGMA busy_timeout="+strconv.FormatInt(ms, 10))
		return err
	}
	if set(ctx, logTimeout.Milliseconds()) != nil {
		return
	}

	var busy, pages, moved int
	err = conn.QueryRowContext(ctx, "PRAGMA wal_checkpoint(TRUNCATE)").Scan(&busy, &pages, &moved)
	if set(context.WithoutCancel(ctx), before) != nil {
		_ = conn.Raw(func(any) error { return driver.ErrBadConn }) // discard the connection, because its timeout is too short for others
	}
	if err == nil && busy == 0 {
		v.log.dirty.Store(false)
	}
}
