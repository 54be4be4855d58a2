package api

import (
	"context"
	"net/http"
	"time"
)

// Package websocket closes a connection whose ping or pong cannot be written within 5 s, even if a large message
// is the reason. This file therefore writes those frames itself.

const (
	opPing, opPong = 0x9, 0xa
	finalFrame     = 0x80
	// pongWithin is how long a client may stay silent after a ping has reached it.
	pongWithin = 35 * time.Second
	// silenceCheck is the interval at which a client that has not responded yet is checked.
	silenceCheck = 5 * time.Second
	// A ping can also be delayed by the data in a proxy or in the client's buffer, whose progress is invisible. The
	// client gets the time to read that data at slowLink bytes per second, up to maxBuffered.
	slowLink, maxBuffered = 4 << 10, 30 * time.Second
	// maxPongs limits the bytes of the pongs that wait for a write. RFC 6455 allows skipping all but the latest.
	maxPongs = 1 << 10
)

// appendControl appends a control frame. The payload has at most 125 bytes.
func appendControl(frames []byte, opcode byte, payload []byte) []byte {
	return append(append(frames, finalFrame|opcode, byte(len(payload))), payload...)
}

// writeControl writes frames between two messages, and returns the number of bytes up to their end.
func (c *socketConn) writeControl(frames []byte) int64 {
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	if c.ctx().Err() == nil {
		if _, err := c.link.Write(frames); err != nil {
			c.abort()
		}
	}
	return c.link.written.Load()
}

// onPing queues a pong. It returns false, so that package websocket does not send one too.
func (c *socketConn) onPing(_ context.Context, payload []byte) bool {
	if !c.admitFrame() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.pongs) > maxPongs {
		c.pongs = nil
	}
	c.pongs = appendControl(c.pongs, opPong, payload)
	if !c.sendingPongs {
		c.sendingPongs = true
		go c.sendPongs()
	}
	return false
}

func (c *socketConn) sendPongs() {
	for {
		c.mu.Lock()
		frames := c.pongs
		c.pongs, c.sendingPongs = nil, frames != nil
		c.mu.Unlock()
		if frames == nil {
			return
		}
		c.writeControl(frames)
	}
}

func (c *socketConn) onPong(context.Context, []byte) {
	c.admitFrame()
	c.ponged.Notify()
}

// ping sends a ping, and closes the socket if the client then sends nothing at all. It does not count the time in
// which the ping is making progress toward the client, or in which a message keeps the node from reading.
func (c *socketConn) ping() {
	select {
	case <-c.ponged: // it belongs to an earlier ping
	default:
	}
	received := c.link.received.Load()
	c.expectReply()
	end := c.writeControl(appendControl(nil, opPing, []byte("alive")))
	limit := pongWithin + min(time.Duration((end-c.confirmed.Load())/slowLink)*time.Second, maxBuffered)
	tick := time.NewTicker(silenceCheck)
	defer tick.Stop()

	for silent, delivered := time.Duration(0), end; silent < limit; {
		select {
		case <-c.ponged:
			c.confirmed.Store(end)
			return
		case <-c.ctx().Done():
			return
		case <-tick.C:
		}

		if c.link.received.Load() != received {
			return
		}
		before := delivered
		delivered = c.link.deliveredBytes()
		if before < end && delivered > before {
			silent = 0
		} else if !c.handling.Load() {
			silent += silenceCheck
		}
	}
	c.closeWhenIdle(statusCodes+http.StatusRequestTimeout, "no-pong: the client must keep reading, and respond to pings")
}
