package api

import (
	"bytes"
	"encoding/binary"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// The scanner finds a close frame after any message, however the data is split.
func FuzzFrameScanner(f *testing.F) {
	for _, size := range []int{0, 8, 125, 126, 1<<16 - 1, 1 << 16} {
		f.Add(bytes.Repeat([]byte{finalFrame | opClose}, size), uint8(size))
	}
	f.Fuzz(func(t *testing.T, payload []byte, split uint8) {
		new(frameScanner).scan(payload) // malformed data must not cause a panic
		header := []byte{finalFrame | 2}
		switch n := len(payload); {
		case n < length16:
			header = append(header, maskBit|byte(n))
		case n < 1<<16:
			header = binary.BigEndian.AppendUint16(append(header, maskBit|length16), uint16(n))
		default:
			header = binary.BigEndian.AppendUint64(append(header, maskBit|length64), uint64(n))
		}

		frame := slices.Concat(header, bytes.Repeat([]byte{opClose}, maskSize), payload)
		var s frameScanner
		for data := range slices.Chunk(bytes.Repeat(frame, 2), 1+int(split)) {
			if s.scan(data) {
				t.Fatal("got a close frame inside a message")
			}
		}

		if !s.scan([]byte{finalFrame | opClose}) {
			t.Error("got no close frame after the messages")
		}
	})
}

// Backlogs are limited per socket and in total, and a closed socket returns its share.
func TestInboxLimitsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sockets, slack = 6, largeRead + chunkOverhead
		var borrowed atomic.Int64
		var inboxes []*inbox
		data := make([]byte, 2*maxAhead)
		for range sockets {
			server, client := net.Pipe()
			go func() { _, _ = client.Write(data) }() // it fails when the server closes
			b := &inbox{conn: server, borrowed: &borrowed}
			b.readAhead()
			synctest.Wait()
			if b.size < ownAhead || b.size > maxAhead+slack || borrowed.Load() > maxBorrowed+sockets*slack {
				t.Errorf("got %d buffered and %d borrowed bytes, want them within the limits", b.size, borrowed.Load())
			}
			inboxes = append(inboxes, b)
		}

		for _, b := range inboxes {
			_, _ = b.Read(make([]byte, largeRead))
			_ = b.conn.Close()
			b.discard()
		}

		if got := borrowed.Load(); got != 0 {
			t.Errorf("got %d borrowed bytes without a socket, want 0", got)
		}
	})
}
