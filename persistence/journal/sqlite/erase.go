package sqlite

import (
	"context"
	"fmt"
	"log/slog"
	"time"
)

const (
	// logTimeout is how long emptyLog waits for transactions that read.
	logTimeout = 20 * time.Millisecond
	// emptyEvery is the minimum interval between calls of emptyLog. Each call blocks all
	// writers, and thousands of entities may be erased in a row.
	emptyEvery = time.Second
	// While histories are being replaced continuously, as in a sweep, the interval doubles up to emptyAtLeastEvery.
	// That does not apply to erasures.
	emptyAtLeastEvery = 16 * time.Second
)

// emptyLog writes the write-ahead log into the file and truncates it. SQLite overwrites deleted data in the
// file (secure_delete), but the log keeps the old pages until it starts again from its beginning. That is
// impossible while a transaction reads, so the writer retries later. The caller holds the gate.
func (w *writer) emptyLog(ctx context.Context) {
	since := time.Since(w.emptied)
	if since < emptyEvery || (since < w.emptyPause && !w.erased) || w.connect(ctx) != nil {
		return // the next write reports the problem of the connection
	}
	defer func() { w.emptied = time.Now() }()

	var busy, pages, moved int
	_, err := w.conn.ExecContext(ctx, fmt.Sprintf("PRAGMA busy_timeout=%d", logTimeout.Milliseconds()))
	if err == nil {
		err = w.conn.QueryRowContext(ctx, "PRAGMA wal_checkpoint(TRUNCATE)").Scan(&busy, &pages, &moved)
	}
	if _, again := w.conn.ExecContext(ctx, fmt.Sprintf("PRAGMA busy_timeout=%d", w.cfg.BusyTimeout.Milliseconds())); again != nil {
		w.disconnect()
	}
	if err != nil {
		w.cfg.Logger.DebugContext(ctx, "log of the journal is not empty yet, retrying", slog.String("path", w.cfg.Path), slog.Any("error", err))
		return
	}

	w.scrub = busy != 0
	if w.scrub {
		return
	}
	w.erased = false
	w.emptyPause = min(2*max(w.emptyPause, emptyEvery), emptyAtLeastEvery)
	if since > 2*w.emptyPause {
		w.emptyPause = 0
	}
}

// emptyLogAtClose empties the log when the store closes, because other processes that have the file open do
// not know that data was erased.
func (w *writer) emptyLogAtClose(ctx context.Context) {
	if !w.scrub || w.gate.enter() != nil {
		return
	}
	w.emptied = time.Time{}
	w.emptyLog(ctx)
	w.leaveGate(ctx, nil)
}
