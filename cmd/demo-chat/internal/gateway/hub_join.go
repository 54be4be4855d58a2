package gateway

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/protocol"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/room"
)

// errRetired means that the hub has stopped. The caller should retry with a new hub.
var errRetired = errors.New("the hub has ended")

// errMoving means that new lines arrived faster than the older ones could be read.
var errMoving = errors.New("the room moves too fast to be read: try again")

// join adds a socket and sends it the most recent lines or, if resume is set, the lines that follow after.
// Live lines continue from there without a gap.
func (h *hub) join(ctx context.Context, s *socket, after uint64, resume bool) error {
	select {
	case <-h.ready:
	case <-ctx.Done():
		return context.Cause(ctx)
	}

	// The lock is released while missing lines are fetched, and the window may move meanwhile. So check again, a limited
	// number of times.
	var older []room.Line // the lines immediately before the window
	for range 4 {
		h.mu.Lock()
		switch {
		case h.closed:
			h.mu.Unlock()
			return errRetired
		case resume && after > h.last: // the client is ahead of this node
			h.mu.Unlock()
			page, err := h.fetchSince(ctx, after)
			if err != nil {
				return err
			}
			if after > page.Last {
				after = page.Last // the room has no such line
			}
			h.sync(ctx)
			continue
		case resume && after+1 < h.firstLineID() && (len(older) == 0 || older[len(older)-1].ID+1 < h.firstLineID()):
			// The client needs lines before the window, and older does not reach up to the window.
			before := h.firstLineID()
			h.mu.Unlock()
			limit := min(before-after-1, room.MaxPage)
			lines, err := h.g.readHistory(ctx, h.room, before, int(limit))
			if err != nil {
				return err
			}
			older = lines
			continue
		}

		h.admit(s, after, resume, older)
		h.mu.Unlock()
		h.wake.Notify()
		return nil
	}
	return errMoving
}

// firstLineID returns the ID of the window's first line, or last+1 if it is empty. h.mu must be held.
func (h *hub) firstLineID() uint64 { return h.last + 1 - uint64(len(h.lines)) }

// admit replies to a join request and adds the socket. h.mu must be held.
func (h *hub) admit(s *socket, after uint64, resume bool, older []room.Line) {
	if resume {
		a := h.joinReply()
		i := slices.IndexFunc(h.lines, func(l room.Line) bool { return l.ID > after })
		if i >= 0 {
			a.Lines = h.lines[i:]
		}

		// The journal's lines may overlap with the window, and with the lines that the client has.
		if len(older) > 0 {
			k := slices.IndexFunc(older, func(l room.Line) bool { return l.ID > after })
			j := slices.IndexFunc(older, func(l room.Line) bool { return l.ID >= h.firstLineID() })
			if j < 0 {
				j = len(older)
			}
			if k >= 0 && k < j {
				a.Lines = append(slices.Clone(older[k:j]), a.Lines...)
			}
		}

		if len(a.Lines) > 0 && a.Lines[0].ID > after+1 {
			a.Gap = &protocol.Gap{From: after + 1, To: a.Lines[0].ID - 1}
		}
		s.send(protocol.Encode(a))
	} else {
		if h.welcome == nil {
			a := h.joinReply()
			a.Lines = append(a.Lines, h.lines[max(0, len(h.lines)-backlog):]...) // [] when there are none
			h.welcome = protocol.Encode(a)
		}
		s.send(h.welcome)
	}

	if _, there := h.sockets[s]; !there {
		h.sockets[s] = struct{}{}
		h.empty = time.Time{}
		h.presence.adjustDevices(s.name, 1)
	}
}

// joinReply returns the reply to a join request, without lines. h.mu must be held.
func (h *hub) joinReply() protocol.JoinedAnswer {
	return protocol.JoinedAnswer{Type: "joined", Room: h.room, Last: h.last, Lines: []room.Line{}, Members: members(h.presence.shown)}
}

// leave removes a socket.
func (h *hub) leave(s *socket) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, there := h.sockets[s]; !there {
		return
	}
	delete(h.sockets, s)
	h.presence.adjustDevices(s.name, -1)
	if len(h.sockets) == 0 {
		h.empty = time.Now()
	}
	h.wake.Notify()
}

// onTyping records that a person is typing.
func (h *hub) onTyping(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.typing) >= maxTyping {
		return
	}
	h.typing[name] = struct{}{}
	h.wake.Notify()
}

// onLineStored notifies the hub that a line has been stored. The hub fetches it unless pubsub delivers it in time.
func (h *hub) onLineStored(id uint64) {
	h.mu.Lock()
	missing := id > h.last
	h.mu.Unlock()
	if !missing {
		return
	}
	time.AfterFunc(lateAfter, func() {
		h.mu.Lock()
		missing := id > h.last && !h.closed
		h.mu.Unlock()
		if missing {
			h.behind.Notify()
		}
	})
}

// lateAfter is how long a hub waits for pubsub to deliver a line that was posted through this node.
const lateAfter = 150 * time.Millisecond
