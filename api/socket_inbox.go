package api

import (
	"bytes"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Every socket may read ownAhead bytes ahead. It may borrow more, up to a size of maxAhead, until the sockets of
	// its Mux have borrowed maxBorrowed.
	ownAhead, maxAhead, maxBorrowed = 32 << 10, 2 << 20, 8 << 20
	// A read has up to smallRead bytes, or largeRead in a large backlog, and costs chunkOverhead more.
	smallRead, largeRead, chunkOverhead = 1 << 10, 16 << 10, 48
	// caughtUpAfter is how long reads must have waited for the client to show that no old data is left in the network.
	caughtUpAfter = 100 * time.Millisecond
)

// inbox reads a connection, and records when its data has arrived. It buffers bytes instead of messages, so a close
// frame or an error still takes effect after the messages that precede it.
type inbox struct {
	conn net.Conn
	// borrowed is shared by the sockets of a Mux.
	borrowed *atomic.Int64

	mu sync.Mutex
	// reading is set while Read uses conn or waits for it.
	reading bool
	// ahead is nil unless the goroutine of readAhead is running. It is closed when that exits.
	ahead chan struct{}
	// chunks, with the given size, and err are the results of that goroutine.
	chunks []chunk
	size   int
	err    error
	// arrived is the arrival time of the last byte that Read has returned.
	arrived time.Time
	// unreadSince, if not zero, is the earliest time at which the data in conn may have arrived unnoticed. waited is
	// the duration of the reads since the latest pause.
	unreadSince time.Time
	waited      time.Duration
	// closeFrame is when frames has found a close frame, or zero.
	frames     frameScanner
	closeFrame time.Time
	// onClose, if not nil, is called in a new goroutine when a close frame or an error is read ahead.
	onClose func()
}

type chunk struct {
	data    []byte
	arrived time.Time
}

// Read implements io.Reader. The bytes of one call have the same arrival time.
func (b *inbox) Read(p []byte) (n int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reading = true
	defer func() { b.reading = false }()
	if done := b.ahead; done != nil && len(b.chunks) == 0 { // an idle socket must not keep a second goroutine
		b.mu.Unlock()
		_ = b.conn.SetReadDeadline(time.Unix(1, 0)) // if this fails, the next data stops the goroutine
		<-done
		_ = b.conn.SetReadDeadline(time.Time{})
		b.mu.Lock()
	}

	if len(b.chunks) > 0 {
		return b.take(p), nil
	}
	if b.err != nil {
		return 0, b.err
	}
	n, b.arrived, err = b.receive(p)
	return n, err
}

// take moves data from the first chunk to p. b.mu must be held.
func (b *inbox) take(p []byte) int {
	first := &b.chunks[0]
	n := copy(p, first.data)
	first.data, b.arrived = first.data[n:], first.arrived
	b.grow(-n)
	if len(first.data) == 0 {
		first.data, b.chunks = nil, b.chunks[1:]
		b.grow(-chunkOverhead)
	}
	if len(b.chunks) == 0 {
		b.chunks = nil
	}
	return n
}

// grow adds n to b.size. b.mu must be held.
func (b *inbox) grow(n int) {
	if extra := max(b.size+n, ownAhead) - max(b.size, ownAhead); extra != 0 {
		b.borrowed.Add(int64(extra))
	}
	b.size += n
}

// discard releases the buffer. It must be called after the connection has been closed.
func (b *inbox) discard() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.chunks, b.err = nil, net.ErrClosed
	b.grow(-b.size)
}

// receive reads from the connection. It releases b.mu in the meantime.
func (b *inbox) receive(p []byte) (n int, arrived time.Time, err error) {
	began := time.Now()
	b.mu.Unlock()
	n, err = b.conn.Read(p)
	b.mu.Lock()
	if b.frames.scan(p[:n]) {
		b.closeFrame = time.Now()
	}
	b.waited += time.Since(began)
	if b.unreadSince.IsZero() || b.waited >= caughtUpAfter {
		b.unreadSince = time.Time{}
		return n, time.Now(), err
	}
	return n, b.unreadSince, err
}

// readAhead reads in the background, until the buffer is full or Read needs more data.
func (b *inbox) readAhead() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ahead == nil && !b.reading {
		b.ahead = make(chan struct{})
		go b.fill()
	}
}

func (b *inbox) fill() {
	b.mu.Lock()
	defer b.mu.Unlock()
	buffer := make([]byte, smallRead)
	for !b.reading && b.err == nil {
		if b.size >= maxAhead || (b.size >= ownAhead && b.borrowed.Load() >= maxBorrowed) {
			b.pauseLocked()
			break
		}
		if b.size >= ownAhead+largeRead && len(buffer) < largeRead {
			buffer = make([]byte, largeRead)
		}

		closeFrame := b.closeFrame
		n, arrived, err := b.receive(buffer)
		if b.err != nil { // the buffer has been discarded
			break
		}
		if n > 0 {
			b.chunks = append(b.chunks, chunk{bytes.Clone(buffer[:n]), arrived})
			b.grow(n + chunkOverhead)
		}
		if !b.reading { // otherwise Read has caused the error, or will get it too
			b.err = err
		}
		if b.onClose != nil && (b.err != nil || (closeFrame.IsZero() && !b.closeFrame.IsZero())) {
			go b.onClose()
		}
	}
	close(b.ahead)
	b.ahead = nil
}

// pause must be called before the connection is left unread. The next data counts as having arrived now.
func (b *inbox) pause() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pauseLocked()
}

func (b *inbox) pauseLocked() {
	b.waited = 0
	if b.unreadSince.IsZero() {
		b.unreadSince = time.Now()
	}
}

// setOnClose replaces b.onClose.
func (b *inbox) setOnClose(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.onClose = f
}

// state returns the arrival time of the data that was read last, and whether the client is known to have abandoned it.
// A close frame counts only after the timeout, because a client may also send one to wait for the end of its batch.
func (b *inbox) state(timeout time.Duration) (arrived time.Time, abandoned bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.arrived, b.err != nil || !b.closeFrame.Before(b.arrived.Add(timeout))
}
