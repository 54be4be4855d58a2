package api

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/pubsub"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	askPause    = 50 * time.Millisecond // the minimum time between two replies of a feed
	viewPause   = time.Second           // the same when only a view has changed
	keptPatches = 64                    // a client that is further behind gets the whole reply
	askAtOnce   = 16                    // concurrent calls of one route's function for its followers
	staleFor    = 30 * time.Second      // how long the last reply may stand in for transient errors
)

type patchesKey struct{}

// Patches is a middleware for [Mux.With] that reduces the size of streamed updates. When the
// reply of a route changes, clients that follow the route receive a "patch" event with a JSON
// Patch (RFC 6902), provided that the patch is shorter than the whole reply.
//
//	api.Handle(m.With(api.Patches), "GET /shows/{id}/seats", seats)
func Patches(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), patchesKey{}, true)))
	})
}

// follow responds to a GET with a stream that has the reply, and has it again after each change.
func (m *Mux) follow(w http.ResponseWriter, r *http.Request, c call) error {
	if err := m.checkStream(w, r); err != nil {
		return err
	}
	m.warnStreamed(r.Context(), c.route)
	patches, _ := r.Context().Value(patchesKey{}).(bool)
	key, ask := "", c.ask
	if c.shared {
		// The ID includes the tenant. The JSON is only a hash: join compares the requests themselves.
		q, _ := json.Marshal(c.request) //nolint:errchkjson // see above
		key = fmt.Sprintf("%p %t %q %s", c.route, patches, c.id, q)
	} else { // a function may read the user from its context
		values := retain(r.Context())
		ask = func(ctx context.Context, r sharding.Router) (any, error) { return c.ask(both{ctx, values}, r) } //nolint:contextcheck // it is ctx with more values
	}
	f, leave := m.streams.join(m.node, key, c.request, func(ctx context.Context) source { //nolint:contextcheck // a shared feed outlives each request
		a := &replies{m: m, route: c.route, patched: patches, more: make(chan struct{}), ready: make(chan struct{})}
		go a.run(ctx, ask)
		return a
	})
	return m.stream(w, r, f, "", leave)
}

// warnStreamed logs, once for each route, that a stream would expose what Mux.Write hides.
func (m *Mux) warnStreamed(ctx context.Context, rt *route) {
	if m.Write == nil || rt.mux.options.WriteHidesNothing {
		return
	}
	rt.warnWrite.Do(func() {
		m.Logger.WarnContext(ctx, "stream bypasses Mux.Write: set Options.NoStream if Write hides data, or else Options.WriteHidesNothing", slog.String("route", rt.String()))
	})
}

// both is a context with the additional values of another one.
type both struct {
	context.Context //nolint:containedctx // it is a context itself

	values context.Context //nolint:containedctx // see above
}

// Value implements context.Context.
func (b both) Value(key any) any {
	if v := b.Context.Value(key); v != nil {
		return v
	}
	return b.values.Value(key)
}

// replies is the source of a call's replies. A position is the hash of a reply.
type replies struct {
	m       *Mux
	route   *route
	patched bool          // clients accept patches
	ready   chan struct{} // closed after the first call
	failing time.Time     // the start of the current transient errors; used only by run

	mu   sync.Mutex
	at   string
	data []byte // the last reply
	err  error
	more chan struct{}
	// patches lead to the last reply, oldest first.
	patches []patch
}

// patch is the change between two replies.
type patch struct {
	from, to string
	frame    []byte
}

func (a *replies) open(ctx context.Context, at string) ([]byte, string, <-chan struct{}, error) {
	select {
	case <-a.ready:
		return a.after(ctx, at)
	case <-ctx.Done():
		return nil, "", nil, context.Cause(ctx)
	}
}

func (a *replies) after(_ context.Context, at string) ([]byte, string, <-chan struct{}, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.err != nil || at == a.at {
		return nil, at, a.more, a.err
	}
	if changes := a.since(at); changes != nil && len(changes) < len(a.data) {
		return changes, a.at, a.more, nil
	}
	return frame("", a.at, a.data), a.at, a.more, nil
}

// since returns the patches from an earlier reply to the last one, or nil if they are unknown. a.mu must
// be held.
func (a *replies) since(from string) []byte {
	var out []byte
	to := a.at
	for _, p := range slices.Backward(a.patches) {
		if p.to != to || p.frame == nil {
			return nil
		}
		if out, to = append(slices.Clip(p.frame), out...), p.from; to == from {
			return out
		}
	}
	return nil
}

// set stores the outcome of a call, and reports whether followers see a change. An error closes their
// streams, because it may mean that they have lost their rights. Only a transient one is hidden for a while.
func (a *replies) set(data []byte, err error) (changed bool) {
	if !isTransient(err) {
		a.failing = time.Time{}
	} else if a.failing.IsZero() {
		a.failing = time.Now()
	}
	h := fnv.New64a()
	_, _ = h.Write(data)
	at := strconv.FormatUint(h.Sum64(), 36)
	// Only this goroutine writes the fields, so it can read them without the lock.
	if a.data != nil && (isTransient(err) && time.Since(a.failing) < staleFor || err == nil && at == a.at) {
		return false
	}
	var patches []patch
	if err == nil && a.data != nil && a.patched {
		patches = append(slices.Clone(a.patches[max(0, len(a.patches)-keptPatches+1):]), patch{a.at, at, frameOf(a.data, data, at)})
	}
	// The error of the first call is logged with its response.
	if err != nil && a.data != nil && a.m.problem(&http.Request{Method: http.MethodGet}, err).Status >= http.StatusInternalServerError {
		a.m.Logger.Error("stream failed", slog.String("route", a.route.String()), slog.String("error", err.Error()))
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.at, a.data, a.err, a.patches = at, data, err, patches
	close(a.more)
	a.more = make(chan struct{})
	return true
}

// frameOf returns the patch event between two replies, or nil if the whole reply is shorter.
func frameOf(before, after []byte, at string) []byte {
	if len(after) < 512 {
		return nil
	}
	ops := difference(before, after)
	text, err := json.Marshal(ops)
	if err != nil || len(text) >= len(after) {
		return nil
	}
	return frame("patch", at, text)
}

// asked is the Router of a followed call. It records the entities that the reply depends on.
type asked struct {
	reading

	mu       sync.Mutex
	entities map[[2]string]bool
}

// RouteAsk implements sharding.Router.
func (n *asked) RouteAsk(ctx context.Context, entityType, id string, m *sharding.MethodDef, q any) (any, error) {
	n.mu.Lock()
	for entityType, id := range entitiesOf(entityType, id, m) {
		n.entities[[2]string{entityType, id}] = true
	}
	n.mu.Unlock()
	return n.reading.RouteAsk(ctx, entityType, id, m, q)
}

// run repeats the call whenever one of its entities or views has changed.
func (a *replies) run(ctx context.Context, ask func(context.Context, sharding.Router) (any, error)) {
	changes := newChanges(a.m.node)
	defer changes.close()
	views := newChanges(a.m.node)
	defer views.close()
	if !a.route.shared { // a function may read any view
		for _, p := range a.m.node.Projections() {
			views.follow([2]string{p.Name(), ""})
		}
	}
	pauseForViews, byView := viewPause, false
	for ctx.Err() == nil {
		began := time.Now()
		data, from, err := a.ask(ctx, ask)
		if ctx.Err() != nil {
			return
		}
		if err == nil && len(from) == 0 && len(views.subs) == 0 {
			data, err = nil, notFollowed("this response depends on no entity or view, so its changes cannot be detected: poll it instead")
		}
		changed := a.set(data, err)
		if byView { // back off if the reply does not depend on the views
			pauseForViews = min(2*pauseForViews, lookAgain)
			if changed {
				pauseForViews = viewPause
			}
		}
		select {
		case <-a.ready:
		default:
			close(a.ready)
		}
		if changes.followAll(from, err == nil) {
			// The entity may have changed before its node learned of the subscription.
			settle, cancel := context.WithTimeout(ctx, settleFor)
			_ = a.m.node.PubSub().Settle(settle)
			cancel()
			byView = false
			wait.Sleep(ctx, askPause-time.Since(began))
			continue
		}
		// The status of a workflow also changes between two writes, without a notification.
		byView = a.wait(ctx, changes, views, began, pauseForViews, changed || err != nil || changes.deaf)
		if !byView {
			wait.Sleep(ctx, askPause-time.Since(began))
		}
		changes.clear() // the next reply includes these changes
		views.clear()
	}
}

// ask runs the call. It returns the reply as JSON, and the entities that were asked.
func (a *replies) ask(ctx context.Context, ask func(context.Context, sharding.Router) (any, error)) ([]byte, map[[2]string]bool, error) {
	if !a.route.shared {
		queued := time.NewTimer(a.m.Timeout)
		defer queued.Stop()
		select {
		case a.route.asks <- struct{}{}:
			defer func() { <-a.route.asks }()
		case <-queued.C:
			return nil, nil, sharding.Errorf(sharding.Overloaded, "the followers of %s are waiting for its function", a.route)
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		}
	}
	ctx, cancel := context.WithTimeout(ctx, a.m.Timeout)
	defer cancel()
	from := &asked{reading: reading{a.m.node}, entities: map[[2]string]bool{}}
	data, err := guarded(func() ([]byte, error) {
		v, err := ask(ctx, from)
		if err != nil {
			return nil, err
		}
		return json.Marshal(v)
	})
	from.mu.Lock()
	defer from.mu.Unlock()
	return data, maps.Clone(from.entities), err
}

// wait blocks until the call should be repeated, and reports whether only a view has changed.
func (a *replies) wait(ctx context.Context, changes, views *changes, began time.Time, pause time.Duration, soon bool) (byView bool) {
	look := time.NewTimer(lookIn(soon))
	defer look.Stop()
	moved := a.m.streams.hasMoved()
	var viewed <-chan time.Time
	for {
		select {
		case <-changes.wake:
		case <-views.wake:
			if viewed == nil {
				timer := time.NewTimer(pause - time.Since(began))
				defer timer.Stop()
				viewed = timer.C
			}
			continue
		case <-viewed:
			return true
		case <-moved:
			moved = nil
			look.Reset(lookIn(true))
			continue
		case <-look.C:
		case <-ctx.Done():
		}
		return false
	}
}

// changes signals that one of several entities has changed.
type changes struct {
	node *holdfast.Node
	wake wait.Bell
	subs map[[2]string]*pubsub.Subscription[persistence.Appended]
	// deaf is set if the node has too many subscriptions to add another.
	deaf bool
}

func newChanges(n *holdfast.Node) *changes {
	return &changes{node: n, wake: wait.NewBell(), subs: map[[2]string]*pubsub.Subscription[persistence.Appended]{}}
}

// followAll subscribes to the entities, and reports whether any is new. If the set is complete, it cancels
// all other subscriptions.
func (c *changes) followAll(entities map[[2]string]bool, complete bool) (fresh bool) {
	c.deaf = false
	for e := range entities {
		if c.subs[e] == nil {
			fresh = c.follow(e) || fresh
		}
	}
	for e, s := range c.subs {
		if complete && !entities[e] {
			s.Close()
			delete(c.subs, e)
		}
	}
	return fresh
}

func (c *changes) follow(e [2]string) bool {
	s, err := c.node.Follow(e[0], e[1], pubsub.Options{Buffer: 1})
	if err != nil {
		c.deaf = true
		return false
	}
	c.subs[e] = s
	go func() {
		for range s.C() {
			c.wake.Ring()
		}
	}()
	return true
}

func (c *changes) clear() {
	select {
	case <-c.wake:
	default:
	}
}

func (c *changes) close() {
	for _, s := range c.subs {
		s.Close()
	}
}
