package sharding

import (
	"bytes"
	"context"
	"errors"
	"math"
	"time"

	"github.com/holdfast-go/holdfast/sharding/internal/queued"
)

// The sender keeps a tell until it has run, because the owner may return it. No caller waits for a tell, so only
// these shares of the Go memory limit, in sixteenths, slow a fast sender down.
//
// All shares except sentShare are thresholds for one total. A handler that waits for memory also holds up the tells
// in its own mailbox, so it must not wait while memory that is meant for other messages is unused.
const (
	// sentShare limits the node's unfinished tells for senders that are not entities.
	sentShare = 4
	// bulkShare applies to the outboxes, and to a handler that has already sent forwardedTells.
	bulkShare = 10
	// incomingShare applies to tells from other nodes, and from senders that are not entities.
	incomingShare = 11
	// forwardShare applies to a handler's first tells, so that a flood cannot block the entities that pass it on.
	forwardShare = 12
)

const (
	// callBytes approximates the memory of a queued call without its request.
	callBytes = 1 << 10
	// forwardedTells is the number of tells for which a handler may use forwardShare.
	forwardedTells = 8
	// tellRoomTimeout is the longest time that a Tell waits for memory.
	tellRoomTimeout = 5 * time.Second
)

var errTellBytes = errors.New("this node's unfinished tells have reached their share of its memory limit")

// tellMemory counts a node's queued tells.
type tellMemory struct {
	// limit is the Go memory limit. If it is 0, nothing is counted.
	limit int64
	sent  queued.Bytes
	// total counts sent tells, received tells and the outboxes.
	total *queued.Bytes
}

func (m *tellMemory) share(sixteenths int64) int64 {
	if m.limit == 0 {
		return math.MaxInt64
	}
	return max(m.limit/16, 2*MaxPayload) * sixteenths
}

// limits returns the thresholds for the next tell of run, which is nil outside of an entity.
func (m *tellMemory) limits(run *callContext) (sent, total int64) {
	switch {
	case run == nil:
		return m.share(sentShare), m.share(incomingShare)
	case run.tellsSent.Add(1) <= forwardedTells:
		return math.MaxInt64, m.share(forwardShare)
	}
	return math.MaxInt64, m.share(bulkShare)
}

// tryReserve counts a sent tell if both counters are below their thresholds.
func (m *tellMemory) tryReserve(size, sent, total int64) bool {
	if !m.sent.TryReserve(size, sent) {
		return false
	}
	if !m.total.TryReserve(size, total) {
		m.sent.Release(size)
		return false
	}
	return true
}

// reserveTell waits until the node has memory for a new tell. It leaves the caller half of its remaining time.
//
//nolint:contextcheck // withTimer returns the same ctx
func (s *slot) reserveTell(ctx context.Context, c *call, from *callContext) *Error {
	m := &s.region.regions.tells
	if m.limit == 0 {
		return nil
	}

	// The size of the request is known only after it has been copied or encoded.
	s.mu.Lock()
	local := s.open && s.to.local != nil
	s.unlock()
	if local && !c.encoded && !c.isolated {
		c.isolateRequest()
	}
	if !local || !c.isolated {
		if err := c.encodeRequest(); err != nil {
			return err
		}
	}

	size := c.compact()
	sent, total := m.limits(from)
	if !m.tryReserve(size, sent, total) {
		timeout := tellRoomTimeout
		if deadline, ok := ctx.Deadline(); ok {
			timeout = min(timeout, time.Until(deadline)/2)
		}
		if run, ok := ctx.(*callContext); ok { // see callContext.Done
			ctx = run.withTimer()
		}

		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if ctx.Value(queued.NoWait{}) != nil || !queued.Await(ctx, func() bool { return m.tryReserve(size, sent, total) }) {
			return c.rejectOverloaded(BottleneckMemory, errTellBytes)
		}
	}
	c.tellBytes = size
	return nil
}

// reserveReceivedTell reports whether the node has memory for a tell from another node.
func (c *call) reserveReceivedTell() bool {
	m := &c.slot.region.regions.tells
	if m.limit == 0 {
		return true
	}
	size := c.compact()
	if !m.total.TryReserve(size, m.share(incomingShare)) {
		return false
	}
	c.tellBytes = size
	return true
}

// releaseTell frees the memory that a tell has reserved.
func (c *call) releaseTell() {
	if c.tellBytes == 0 {
		return
	}
	m := &c.slot.region.regions.tells
	m.total.Release(c.tellBytes)
	if c.tell {
		m.sent.Release(c.tellBytes)
	}
	c.tellBytes = 0
}

// compact frees the decoded copy of a large encoded request, and returns the memory that the call needs.
func (c *call) compact() int64 {
	size := c.requestSize
	switch {
	case len(c.raw) >= minCountedBytes:
		c.request, c.isolated, c.decoded, c.scratch = nil, false, false, nil
		size = len(c.raw)
	case c.encoded:
		size = 3 * len(c.raw) // the value, its encoding and the packet
	}
	return int64(callBytes + len(c.id) + len(c.commandID) + size)
}

// sharePacket replaces the request of a compacted tell with its copy in the packet.
func (c *call) sharePacket(packet []byte) {
	if len(c.raw) < minCountedBytes {
		return
	}
	if i := bytes.Index(packet, c.raw); i >= 0 {
		c.raw = packet[i : i+len(c.raw)]
	}
}
