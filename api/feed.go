package api

import (
	"context"
	"fmt"
	"reflect"
	"sync"

	"github.com/holdfast-go/holdfast"
)

// A follower has a position instead of a queue. When it has read what was sent before, it receives
// everything after its position. A feed computes the data once for all its followers.
//
//	entities ──topics──> feed ──wakes──> client 1, at 17
//	   ▲                  │              client 2, at 17
//	   └── asked again ───┘              client 3, at 12: slow

// update is the data that follows a client's position.
type update struct {
	// data has zero or more server-sent events. Clients may share it, so it must not be modified.
	data []byte
	// next is the client's position after data.
	next string
	// more is closed when the client should request the next update. It is nil if the stream has finished.
	more <-chan struct{}
}

// immediately is a closed channel. It is the value of update.more for a client that is behind.
var immediately = func() chan struct{} { //nolint:gochecknoglobals // a constant
	c := make(chan struct{})
	close(c)
	return c
}()

// source provides the data of a feed. If a method returns an error, its update must not be sent.
type source interface {
	// open starts a stream at the position that the client has sent, which is "" for a new client.
	open(ctx context.Context, at string) (update, error)
	// after continues at a position that one of the methods has returned.
	after(ctx context.Context, at string) (update, error)
}

// streams holds the feeds of a node. The zero value is ready to use.
type streams struct {
	mu       sync.Mutex
	feeds    map[string]*feed
	unshared uint64
}

// feed is a source and its followers.
type feed struct {
	source
	*presence

	request any
	clients int
	stop    context.CancelFunc
}

// join returns the feed for a key and a request, and calls start if there is none. The feed is private to
// one client if the key is empty, or if the key's feed has a different request.
func (s *streams) join(n *holdfast.Node, key string, request any, start func(ctx context.Context) source) (f *feed, leave func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if other := s.feeds[key]; key == "" || (other != nil && !reflect.DeepEqual(other.request, request)) {
		s.unshared++
		key = fmt.Sprint("\x00", s.unshared)
	}
	if s.feeds == nil {
		s.feeds = map[string]*feed{}
	}

	f = s.feeds[key]
	if f == nil {
		ctx, stop := context.WithCancel(context.Background())
		f = &feed{source: start(ctx), presence: newPresence(ctx, n, key), request: request, stop: stop}
		s.feeds[key] = f
	}

	f.clients++
	return f, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		f.clients--
		if f.clients > 0 {
			return
		}
		delete(s.feeds, key)
		f.stop()
	}
}
