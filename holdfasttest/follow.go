package holdfasttest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Event is a server-sent event.
type Event struct {
	// Name is the event type. It is empty for events that a browser delivers to
	// onmessage.
	Name string
	// ID is "" if the event has none.
	ID   string
	Data string
}

// Follower reads a stream of server-sent events. See [Cluster.Follow].
type Follower struct {
	c    *Cluster
	path string
	stop context.CancelFunc

	mu     sync.Mutex
	events []Event
	last   uint64 // number of the last event
	known  bool
	more   chan struct{}
}

// Follow subscribes to the server-sent events at a path of the application (see
// Config.Handler). If the stream closes, the Follower behaves like a browser: it waits,
// reconnects to any node, and sends the Last-Event-ID header.
//
// If the events have numeric IDs, as those from api.Follow do, the Follower checks that the
// IDs are consecutive. A duplicated, reordered or missing event fails the test. An event
// named "state" carries the complete state, so IDs may be missing before such an event.
func (c *Cluster) Follow(path string) *Follower {
	f := &Follower{c: c, path: path, more: make(chan struct{})}
	opened := make(chan struct{})
	c.goIn(&c.followers, func(ctx context.Context) {
		ctx, f.stop = context.WithCancel(ctx)
		defer f.stop()
		go func() {
			select {
			case <-c.played:
				f.stop()
			case <-ctx.Done():
			}
		}()
		close(opened)
		f.run(ctx)
	})
	<-opened
	return f
}

// Close stops the follower. Calling Close is optional. A follower stops automatically when
// the test function and all goroutines started by [Cluster.Go] have returned.
func (f *Follower) Close() { f.stop() }

// Events returns the events received so far.
func (f *Follower) Events() []Event {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.events)
}

// Await returns the first event for which wanted returns true, waiting for it if
// necessary. The run fails if none arrives within 90 s of virtual time.
func (f *Follower) Await(wanted func(Event) bool) Event {
	f.c.Helper()
	ctx, cancel := context.WithTimeout(f.c.ctx, liveWithin)
	defer cancel()
	for seen := 0; ; {
		f.mu.Lock()
		events, more := f.events, f.more
		f.mu.Unlock()
		for _, e := range events[seen:] {
			if wanted(e) {
				return e
			}
		}
		seen = len(events)
		select {
		case <-more:
		case <-ctx.Done():
			f.c.Fatalf("%s: the expected event did not arrive within %v; the last of %d was %+v", f.path, liveWithin, seen, f.lastEvent())
		}
	}
}

func (f *Follower) lastEvent() Event {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.events) == 0 {
		return Event{}
	}
	return f.events[len(f.events)-1]
}

// retryAfter is the reconnection delay if the server has not set one.
const retryAfter = 3 * time.Second

func (f *Follower) run(ctx context.Context) {
	client, last, retry := f.c.Client(), "", retryAfter
	for ctx.Err() == nil {
		err := f.read(ctx, client, &last, &retry)
		if ctx.Err() != nil {
			return
		}
		f.c.history.note(fmt.Sprintf("a follower of %s was disconnected after event %q: %v", f.path, last, err))
		select {
		case <-time.After(retry):
		case <-ctx.Done():
		}
	}
}

var errStreamEnded = errors.New("the stream was closed")

// read reads events from one connection until it closes.
func (f *Follower) read(ctx context.Context, client *http.Client, last *string, retry *time.Duration) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://application"+f.path, http.NoBody)
	if err != nil {
		return err
	}
	r.Header.Set("Accept", "text/event-stream")
	if *last != "" {
		r.Header.Set("Last-Event-ID", *last)
	}

	resp, err := client.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close() //nolint:errcheck // the body is only read
	if kind := resp.Header.Get("Content-Type"); resp.StatusCode != http.StatusOK || !strings.HasPrefix(kind, "text/event-stream") {
		return fmt.Errorf("status %d with %q", resp.StatusCode, kind)
	}

	lines := bufio.NewReader(resp.Body)
	var e Event
	var data []string
	for {
		line, err := lines.ReadString('\n')
		if err != nil { // discard an incomplete event
			return errors.Join(errStreamEnded, err)
		}

		line = strings.TrimRight(line, "\r\n")
		name, value, _ := strings.Cut(line, ":")
		value = strings.TrimPrefix(value, " ")
		switch {
		case line == "":
			if e.ID != "" {
				*last = e.ID
			}
			if data != nil {
				e.Data = strings.Join(data, "\n")
				f.recordEvent(e)
			}
			e, data = Event{}, nil
		case name == "event":
			e.Name = value
		case name == "id":
			e.ID = value
		case name == "data":
			data = append(data, value)
		case name == "retry":
			if ms, err := strconv.Atoi(value); err == nil {
				*retry = time.Duration(ms) * time.Millisecond
			}
		}
	}
}

// recordEvent records an event and checks its id.
func (f *Follower) recordEvent(e Event) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.events = append(f.events, e)
	close(f.more)
	f.more = make(chan struct{})
	n, err := strconv.ParseUint(e.ID, 10, 64)
	if err != nil {
		return
	}

	switch {
	case e.Name == "state" && f.known && n < f.last:
		f.c.Errorf("%s: the state came as of event %d after event %d", f.path, n, f.last)
	case e.Name != "state" && f.known && n <= f.last:
		f.c.Errorf("%s: event %d came twice or late, after event %d", f.path, n, f.last)
	case e.Name != "state" && f.known && n != f.last+1:
		f.c.Errorf("%s: event %d came after event %d: the events in between are missing", f.path, n, f.last)
	}
	f.last, f.known = n, true
}
