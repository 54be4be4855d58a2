package api

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// Authorize returns a Stream that a client can follow only while allow returns true for the
// entity's state. The context has the values of the client's request, so [CallerOf] returns the
// follower:
//
//	chat := api.Events(rooms, summary, line).Authorize(func(ctx context.Context, r Room) bool {
//		return r.Members[api.CallerOf(ctx).User]
//	})
//
// allow is called when a client connects, and again after each change, before the client
// receives that change. A new client that is not allowed gets status 403. A connected client
// gets a "problem" event with that status, and its stream is closed.
//
// allow is called concurrently, and must neither block nor modify the state. Each node reads the
// state from the journal once per change, regardless of the number of followers. If s already has
// such a function, both must return true.
func (s *Stream[S, E]) Authorize(allow func(ctx context.Context, state S) bool) *Stream[S, E] {
	if allow == nil {
		misuse("Authorize: the function must not be nil")
	}
	n := *s
	n.allow = func(ctx context.Context, state S) bool {
		return (s.allow == nil || s.allow(ctx, state)) && allow(ctx, state)
	}
	return &n
}

// checkedState is the last state that a feed has read to authorize its followers.
type checkedState[S any] struct {
	persistence.Result[S]

	erasures string // as in a position
	// started counts the reads that have started, and number identifies the one that has returned Result.
	started atomic.Uint64
	number  uint64
}

// authorized is the source of one follower of a Stream with an allow function.
type authorized[S, E any] struct {
	*events[S, E]

	values context.Context //nolint:containedctx // only its values are used
}

func (a *authorized[S, E]) open(ctx context.Context, at string) (update, error) {
	// Notifications can be late, so a new client needs a state that was read after its arrival.
	arrived := a.checked.started.Load()
	u, err := a.events.open(ctx, at)
	if err == nil {
		err = a.authorize(ctx, u.next, arrived+1)
	}
	return u, err
}

func (a *authorized[S, E]) after(ctx context.Context, at string) (update, error) {
	u, err := a.events.after(ctx, at)
	if err == nil && (u.next != at || len(u.data) > 0) {
		err = a.authorize(ctx, u.next, 1)
	}
	return u, err
}

// authorize authorizes the follower against a state that includes the position, and that comes from the given
// read or a later one.
func (a *authorized[S, E]) authorize(ctx context.Context, position string, read uint64) error {
	state, err := a.stateAt(ctx, position, read)
	if errors.Is(err, journal.ErrUnavailable) {
		return &sharding.Error{Code: sharding.Unavailable, Type: a.t.Name(), ID: a.id, Err: err}
	} else if err != nil {
		return err
	}
	allowed, err := callWithRecovery(func() (bool, error) { return a.allow(a.values, state), nil })
	if err == nil && !allowed {
		return &httpapi.Problem{Status: http.StatusForbidden, Code: "forbidden", Detail: "the caller is not allowed to follow this entity"}
	}
	return err
}

func (e *events[S, E]) stateAt(ctx context.Context, position string, read uint64) (state S, err error) {
	unlock, err := e.lockLoading(ctx)
	if err != nil {
		return state, err
	}
	defer unlock()

	text, erasures, _ := strings.Cut(position, "/")
	seq, _ := strconv.ParseUint(text, 10, 64)
	c := &e.checked
	if c.number >= read && c.Seq >= seq && c.erasures == erasures {
		return c.State, nil
	}

	ctx, cancel := context.WithTimeout(ctx, sharding.DefaultTimeout)
	defer cancel()
	number := c.started.Add(1)
	loaded, err := callWithRecovery(func() (persistence.Result[S], error) { return e.t.Load(ctx, e.journal(), e.id) })
	if err == nil {
		c.Result, c.erasures, c.number = loaded, erasures, number
	}
	return loaded.State, err
}
