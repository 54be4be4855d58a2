package api

import (
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// writeChunk is the unit in which a write shows progress.
	writeChunk = 16 << 10
	// stallCheck is the interval at which a blocked write is checked for progress.
	stallCheck = time.Second
)

// link is the network connection of a WebSocket. It counts the bytes in each direction, so that a slow client can be
// distinguished from one that is gone.
type link struct {
	net.Conn

	inbox             inbox
	received, written atomic.Int64
}

// Read implements io.Reader. It reports the end of the connection as a failure, because package websocket would
// mistake io.EOF between two fragments for the end of the message.
func (l *link) Read(p []byte) (int, error) {
	n, err := l.inbox.Read(p)
	l.received.Add(int64(n))
	if errors.Is(err, io.EOF) {
		err = net.ErrClosed
	}
	return n, err
}

// Write implements io.Writer. It closes the connection if the client accepts nothing for writeFor.
func (l *link) Write(p []byte) (written int, err error) {
	w := &stallWatch{link: l, progressed: time.Now()}
	w.mu.Lock()
	w.timer = time.AfterFunc(stallCheck, w.check)
	w.mu.Unlock()
	defer w.stop()
	for chunk := range slices.Chunk(p, writeChunk) {
		n, err := l.Conn.Write(chunk)
		l.written.Add(int64(n))
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// deliveredBytes estimates how many bytes have reached the peer. The kernel may hold megabytes, and unblocks a write
// only after it has sent a large part of them.
func (l *link) deliveredBytes() int64 { return l.written.Load() - unsentBytes(l.Conn) }

// stallWatch supervises one write.
type stallWatch struct {
	link *link

	mu    sync.Mutex
	timer *time.Timer // nil once the write has returned
	// delivered is the highest result of link.deliveredBytes, first seen at progressed. Reading it takes a system
	// call, so the first check sets it.
	delivered  int64
	checked    bool
	progressed time.Time
}

func (w *stallWatch) check() {
	if w.isStalled() {
		_ = w.link.Close() // the write reports it
	}
}

func (w *stallWatch) isStalled() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil {
		return false
	}
	switch delivered := w.link.deliveredBytes(); {
	case !w.checked:
		w.delivered, w.checked = delivered, true
	case delivered > w.delivered:
		w.delivered, w.progressed = delivered, time.Now()
	case time.Since(w.progressed) >= writeFor:
		return true
	}
	w.timer.Reset(stallCheck)
	return false
}

func (w *stallWatch) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer.Stop()
	w.timer = nil
}
