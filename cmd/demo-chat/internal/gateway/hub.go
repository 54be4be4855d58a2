package gateway

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/protocol"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/room"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/pubsub"
)

const (
	// flushEvery is the batching interval for presence and typing updates.
	flushEvery = 200 * time.Millisecond
	// syncEvery is the mean interval between checks for lost lines.
	syncEvery = 5 * time.Second
	// syncTimeout limits the duration of such a check.
	syncTimeout = 5 * time.Second
	// keepEmpty is how long a hub without sockets keeps running.
	keepEmpty = 30 * time.Second
	// hubBuffer is the buffer size of the topic subscription.
	hubBuffer = 1024
	// maxBatch limits the topic messages that are combined into one message to clients.
	maxBatch = 64
	// maxTyping limits the number of names in a typing hint.
	maxTyping = 20
	// backlog is the number of lines that a client receives when it joins without resuming.
	backlog = 50
)

// frame is a message of a room's topic.
type frame struct {
	Lines  []room.Line `json:"lines,omitempty"`
	Typing []string    `json:"typing,omitempty"`
	Here   *here       `json:"here,omitempty"`
}

func topicOf(id string) pubsub.Topic[frame] { return pubsub.NewTopic[frame]("chat/" + id) }

// hub connects a room to its clients on this node.
type hub struct {
	g     *Gateway
	room  string
	topic pubsub.Topic[frame]
	sub   *pubsub.Subscription[frame]
	wake  wait.Signal
	// ready is closed when the initial lines have been loaded.
	ready chan struct{}
	// behind signals that lines are missing and must be fetched.
	behind wait.Signal

	mu     sync.Mutex
	closed bool
	empty  time.Time // when the hub became empty; meaningful only while it has no sockets
	// lines holds the most recent lines up to last, without gaps.
	lines    []room.Line
	bytes    int
	last     uint64
	sockets  map[*socket]struct{}
	presence *presence
	// typing holds the typing hints to publish, and seen those to send to the sockets.
	typing, seen map[string]struct{}
	// welcome caches the encoded reply for clients that join without resuming. It is nil if outdated.
	welcome []byte
}

func (g *Gateway) newHub(id string) (*hub, error) {
	h := &hub{
		g: g, room: id, topic: topicOf(id), wake: wait.NewSignal(), ready: make(chan struct{}), behind: wait.NewSignal(),
		sockets: map[*socket]struct{}{}, presence: newPresence(g.self, uint64(time.Now().UnixNano())), typing: map[string]struct{}{}, seen: map[string]struct{}{}, empty: time.Now(),
	}
	var err error
	h.sub, err = h.topic.Subscribe(g.node.PubSub(), pubsub.Options{Buffer: hubBuffer})
	return h, err
}

// run is the hub's goroutine. It returns when the hub retires or ctx is done.
func (h *hub) run(ctx context.Context) {
	defer h.sub.Close()
	if !h.loadInitialLines(ctx) {
		h.shutDown(ctx)
		return
	}

	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	flush := time.NewTimer(0)
	defer flush.Stop()
	armed := true
	next := h.nextSync(time.Now())
	for {
		select {
		case <-ctx.Done():
			h.shutDown(ctx)
			return
		case f, ok := <-h.sub.C():
			if !ok {
				h.shutDown(ctx)
				return
			}
			h.onFrames(ctx, h.collectFrames(f))
		case <-h.behind:
			h.sync(ctx)
		case <-h.wake:
			if !armed {
				armed = true
				flush.Reset(flushEvery)
			}
		case <-flush.C:
			armed = false
			h.flush(ctx, time.Now())
		case now := <-tick.C:
			if h.retireIfEmpty(now) {
				h.shutDown(ctx)
				return
			}
			h.flush(ctx, now)
			if now.After(next) {
				h.sync(ctx)
				next = h.nextSync(time.Now())
			}
		}
	}
}

func (h *hub) nextSync(now time.Time) time.Time {
	return now.Add(syncEvery/2 + rand.N(syncEvery))
}

// loadInitialLines loads the initial lines. It returns false if the hub is no longer needed.
func (h *hub) loadInitialLines(ctx context.Context) bool {
	for first := true; ; first = false {
		page, err := h.fetchSince(ctx, 0)
		if err == nil {
			h.mu.Lock()
			h.lines, h.last, h.bytes = page.Lines, page.Last, 0
			for i := range h.lines {
				h.bytes += h.lines[i].Size()
			}
			h.mu.Unlock()
			close(h.ready)
			h.wake.Notify()
			return true
		}

		if first {
			h.g.cfg.Logger.WarnContext(ctx, "room is not available", slog.String("room", h.room), slog.Any("error", err))
		}
		if !wait.Sleep(ctx, 500*time.Millisecond) || h.retireIfEmpty(time.Now()) {
			return false
		}
	}
}

func (h *hub) fetchSince(ctx context.Context, after uint64) (room.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	return h.g.client.Since(ctx, h.room, after)
}

// retireIfEmpty reports whether the hub has been empty for keepEmpty. If so, the hub accepts no more sockets.
func (h *hub) retireIfEmpty(now time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.sockets) == 0 && !h.empty.IsZero() && now.Sub(h.empty) >= keepEmpty {
		h.closed = true
	}
	return h.closed
}

// shutDown withdraws this node's presence, and removes the hub from the gateway.
func (h *hub) shutDown(ctx context.Context) {
	h.mu.Lock()
	h.closed = true
	bye := h.presence.farewell()
	h.mu.Unlock()
	h.publish(context.WithoutCancel(ctx), frame{Here: &bye})
	h.g.removeHub(h)
}

func (h *hub) publish(ctx context.Context, f frame) {
	if err := h.topic.Publish(ctx, h.g.node.PubSub(), f); err != nil {
		h.g.cfg.Logger.DebugContext(ctx, "not published", slog.String("room", h.room), slog.Any("error", err))
	}
}

// collectFrames returns f followed by buffered frames, up to maxBatch.
func (h *hub) collectFrames(f frame) []frame {
	out := []frame{f}
	for len(out) < maxBatch {
		select {
		case next, ok := <-h.sub.C():
			if !ok {
				return out
			}
			out = append(out, next)
		default:
			return out
		}
	}
	return out
}

// onFrames handles messages from the topic.
func (h *hub) onFrames(ctx context.Context, frames []frame) {
	var lines []room.Line
	h.mu.Lock()
	quiet := len(h.seen) == 0 && len(h.presence.dirty) == 0
	for _, f := range frames {
		lines = append(lines, f.Lines...)
		for _, name := range f.Typing {
			if len(h.seen) < maxTyping {
				h.seen[name] = struct{}{}
			}
		}
		if f.Here != nil {
			h.presence.onAnnouncement(f.Here, time.Now())
		}
	}

	// Only the first pending change of typing or presence causes a wakeup. Pending announcements always do.
	if (quiet && (len(h.seen) > 0 || len(h.presence.dirty) > 0)) || h.presence.sendFull || len(h.presence.ask) > 0 {
		h.wake.Notify()
	}
	complete := h.appendLines(lines)
	h.mu.Unlock()
	if !complete {
		h.sync(ctx)
	}
}

// appendLines appends lines to the window, and returns false if it finds a gap. h.mu must be held.
func (h *hub) appendLines(lines []room.Line) (complete bool) {
	var fresh []room.Line
	complete = true
	for _, l := range lines {
		switch {
		case l.ID <= h.last: // duplicate
		case l.ID == h.last+1:
			h.last = l.ID
			h.lines = append(h.lines, l)
			h.bytes += l.Size()
			fresh = append(fresh, l)
			delete(h.seen, l.Name) // the author has finished typing
			delete(h.typing, l.Name)
		default:
			complete = false
		}
	}

	if len(fresh) == 0 {
		return complete
	}
	h.trimWindow()
	h.welcome = nil
	h.broadcast(protocol.Encode(protocol.LinesAnswer{Type: "lines", Room: h.room, Lines: fresh}))
	return complete
}

// trimWindow keeps the window within its limits. h.mu must be held.
func (h *hub) trimWindow() {
	drop := 0
	for len(h.lines)-drop > room.WindowLines || h.bytes > room.WindowBytes {
		h.bytes -= h.lines[drop].Size()
		drop++
	}
	if drop > 0 && cap(h.lines) == len(h.lines) {
		h.lines = append(make([]room.Line, 0, 2*room.WindowLines), h.lines[drop:]...)
		return
	}
	h.lines = h.lines[drop:]
}

// broadcast sends a message to all sockets. h.mu must be held.
func (h *hub) broadcast(message []byte) {
	for s := range h.sockets {
		s.send(message)
	}
}

// sync fetches the lines that follow the hub's last line.
func (h *hub) sync(ctx context.Context) {
	h.mu.Lock()
	last := h.last
	h.mu.Unlock()
	page, err := h.fetchSince(ctx, last)
	if err != nil {
		if ctx.Err() == nil {
			h.g.cfg.Logger.InfoContext(ctx, "room is not available", slog.String("room", h.room), slog.Any("error", err))
		}
		return
	}

	lines := page.Lines
	if page.First > last+1 && page.Last > last { // more than the room has in memory
		lines = h.completePage(ctx, last, page)
	}
	h.mu.Lock()
	defer h.mu.Unlock()

	before := h.last
	h.appendLines(lines)
	if h.last < page.Last {
		h.restartWindow(page) // the store is unavailable or the gap is too large; clients detect it and fetch the lines
	}
	if h.last > before {
		h.g.counters.fetched.Add(h.last - before)
	}
}

// completePage completes a page with lines from the journal.
func (h *hub) completePage(ctx context.Context, last uint64, page room.Page) []room.Line {
	if page.First-last-1 > room.MaxPage {
		return page.Lines
	}
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	old, err := h.g.readHistory(ctx, h.room, page.First, room.MaxPage)
	if err != nil {
		h.g.cfg.Logger.WarnContext(ctx, "history is not available", slog.String("room", h.room), slog.Any("error", err))
		return page.Lines
	}
	return append(old, page.Lines...)
}

// restartWindow restarts the window after a gap. h.mu must be held.
func (h *hub) restartWindow(page room.Page) {
	h.lines, h.bytes, h.last, h.welcome = nil, 0, page.First-1, nil
	h.appendLines(page.Lines)
}

// flush sends the batched updates to other nodes and to the sockets.
func (h *hub) flush(ctx context.Context, now time.Time) {
	view := h.g.node.View()
	h.mu.Lock()
	h.presence.expire(now, func(node string) bool { _, ok := view.Find(member.NodeID(node)); return ok })
	announcements := h.presence.announce(now)
	changes := h.presence.changes(now)
	if len(changes) > 0 {
		h.welcome = nil
		h.broadcast(protocol.Encode(protocol.PresenceAnswer{Type: "presence", Room: h.room, Changes: changes}))
	}
	if len(h.seen) > 0 {
		h.broadcast(protocol.Encode(protocol.TypingAnswer{Type: "typing", Room: h.room, Names: names(h.seen)}))
		clear(h.seen)
	}

	typing := names(h.typing)
	clear(h.typing)
	h.mu.Unlock()
	for i := range announcements {
		h.publish(ctx, frame{Here: &announcements[i]})
	}
	if len(typing) > 0 {
		h.publish(ctx, frame{Typing: typing})
	}
}

func names(m map[string]struct{}) []string {
	out := make([]string, 0, len(m))
	for name := range m {
		out = append(out, name)
	}
	return out
}
