package api

import (
	"cmp"
	"net/http"
	"reflect"
	"slices"
	"unsafe"

	"github.com/holdfast-go/holdfast/internal/server/httpresponse"
)

// derivation holds the differences between a Mux and the one that New has returned.
type derivation struct {
	// self is the address that New or derive has returned. Handle, HandleFunc and Handler must stay in
	// the method set of the value type, so their receiver is a copy.
	self   *Mux
	parent *Mux // nil for the Mux of New and for a copy that current has updated
	// inherited has the parent's fields at the time of the derivation. A field that differs from it
	// was set on the derived Mux.
	inherited *Mux
	// own is the derived Mux's initial ServeMux, which receives only the routes that a program adds
	// to that field directly. Sharing the parent's would let such routes skip the guards.
	own *http.ServeMux

	wrap    []func(http.Handler) http.Handler
	options Options
	// dropsCaller is set by Public and Signed. The flags public and signed are also set on all
	// descendants.
	dropsCaller, public, signed bool
}

// Options configure routes. Apply them with [Mux.WithOptions].
type Options struct {
	// Summary is a short description of the route for the OpenAPI document.
	Summary string
	// Description is a longer description for the OpenAPI document, in CommonMark.
	Description string
	// Location makes the routes of [Handle] and [HandleFunc] respond with 201 Created and a
	// Location header. It has no effect on GET routes.
	//
	// The value is a path such as "/orders/{id}". The Mux fills in each wildcard. For
	// {id}, for example, it uses the first of these values that exists:
	//
	//   - the reply's JSON field "id";
	//   - the value of {id} in the request's path;
	//   - the whole reply, which must then be a string or an integer.
	Location string
	// Statuses lists the statuses of a successful response, for the routes of [Handle] and
	// [HandleFunc] other than GET. The first one is the default, and a function selects another
	// with [SetStatus]. A response has no body if its status is 204 or 205, or the reply is a
	// struct{}. Defaults to 200, to 204 for a struct{}, and to 201 with Location.
	Statuses []int
	// Query lists the JSON names of the fields that a POST, PUT or PATCH takes from the query
	// instead of the body. The name "*" selects all fields that a query can hold.
	Query []string
	// IgnoreUnknownFields discards the fields of a body, a query or a socket's message that the route's
	// request type does not have, at any depth. All other checks still apply. Protobuf's opaque messages also
	// ignore unknown names of enum values. A GET ignores unknown query parameters even without this option.
	IgnoreUnknownFields bool
	// IDField is the JSON name of a string or integer field that selects the entity, for the routes of [Handle]
	// and [HandleFunc] whose pattern has no {id}. A request without a value gets status 422. The value is
	// treated like {id}, but only after middleware and [Mux.Caller] have run, so they cannot authorize it.
	IDField string
	// KeyField is the JSON name of a field, or the name of a wildcard such as "id", whose value is the
	// idempotency key. The value may be any text. It takes precedence over the Idempotency-Key
	// header, which applies only if the value is absent or empty. KeyField is for the routes of
	// [Handle] and [HandleFunc], and has no effect on GET routes.
	KeyField string
	// KeyHeader is like KeyField for a header, such as "X-Request-Id". Set at most one of the two.
	KeyHeader string
	// NoStream prevents clients from requesting a GET route as a stream of updates. A request that
	// accepts only text/event-stream gets status 406.
	NoStream bool
	// WriteHidesNothing allows streams on a GET route that has a [Mux.Write] function. Streams do not
	// use that function, so they show whole replies. Without this option, Write implies NoStream.
	WriteHidesNothing bool
	// History limits how many missed events are replayed to a client that reconnects to a
	// [Follow] route with Last-Event-ID. A client that has missed more events receives the
	// current state instead. Zero means no limit. A negative value disables replay.
	History int
}

// With returns a derived Mux that wraps its routes in a middleware, such as an
// authorization check. Routes that you add to the derived Mux are served by m. If m has
// middleware of its own, that middleware runs first.
//
// To check a role, call [CallerOf] in the middleware, and reject the request with
// httpapi.WriteError. The middleware also receives requests without valid credentials, for
// which CallerOf returns the zero Caller.
func (m *Mux) With(wrap func(http.Handler) http.Handler) *Mux {
	n := m.derive()
	n.wrap = append(slices.Clip(m.wrap), wrap)
	return n
}

// WithOptions returns a derived Mux that applies o to its routes. Routes that you add to
// the derived Mux are served by m. If a field of o is zero, m's value for that option
// applies.
//
// Pass the zero Options to set a field such as [Mux.ID] for only some routes:
//
//	own := m.WithOptions(api.Options{})
//	own.ID = ownID // does not affect the routes that are added to m
//	api.Handle(own, "GET /profiles/{id}", readProfile)
func (m *Mux) WithOptions(o Options) *Mux {
	n, old := m.derive(), m.options
	n.options = Options{
		Summary: cmp.Or(o.Summary, old.Summary), Description: cmp.Or(o.Description, old.Description),
		Location: cmp.Or(o.Location, old.Location), NoStream: o.NoStream || old.NoStream, History: cmp.Or(o.History, old.History),
		WriteHidesNothing: o.WriteHidesNothing || old.WriteHidesNothing, IDField: cmp.Or(o.IDField, old.IDField),
		IgnoreUnknownFields: o.IgnoreUnknownFields || old.IgnoreUnknownFields,
		Statuses:            old.Statuses, Query: old.Query, KeyField: old.KeyField, KeyHeader: old.KeyHeader,
	}
	if o.Statuses != nil {
		n.options.Statuses = o.Statuses
	}
	if o.Query != nil {
		n.options.Query = o.Query
	}
	if o.KeyField != "" || o.KeyHeader != "" {
		n.options.KeyField, n.options.KeyHeader = o.KeyField, o.KeyHeader
	}
	return n
}

// Public returns a derived Mux for routes that need no authentication, such as a login
// page. [Mux.Caller] is not called for these routes, but m still serves them and m's
// middleware still runs. A service without users can serve api.New(n).Public() itself.
//
// Unless [Mux.User] is set, all clients of public routes are one caller. They share their
// idempotency keys, so keys should be random.
//
// A tenant's entities have IDs such as "acme/42". To keep anonymous clients away from
// those entities, a public route rejects an {id} that contains a slash if any route has a
// Caller, or if the cluster has served tenants. The latter takes a read from the store for
// each such ID. [Webhook] routes and routes with a custom Mux.ID skip this check.
func (m *Mux) Public() *Mux {
	n := m.derive()
	n.Caller, n.Security, n.dropsCaller, n.public = nil, Security{}, true, true
	return n
}

func (m *Mux) derive() *Mux {
	inherited := *m.current()
	n := inherited
	n.ServeMux = http.NewServeMux()
	n.self, n.parent, n.inherited, n.own, n.dropsCaller = &n, m, &inherited, n.ServeMux, false
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.serving {
		m.derived = append(m.derived, &n)
	}
	return &n
}

// attachedCopy returns a Mux that has the fields of m, which is a copy, and sees later changes to the
// original.
func (m *Mux) attachedCopy() *Mux {
	if m.self == nil { // not created by New
		return m
	}
	n, inherited := *m, *m.self
	n.parent, n.inherited, n.dropsCaller = m.self, &inherited, false
	return &n
}

// current returns m with the changes that were made to its ancestors since it was derived. Without such changes, it
// returns m itself, which saves each request several allocations.
func (m *Mux) current() *Mux {
	if m.parent == nil {
		return m
	}
	old, parent := m.inherited, m.parent.current()
	if old.hasFieldsOf(parent) {
		return m
	}

	c := *m
	c.parent = nil
	inherit(&c.Title, old.Title, parent.Title)
	inherit(&c.Timeout, old.Timeout, parent.Timeout)
	inherit(&c.MaxBody, old.MaxBody, parent.MaxBody)
	inherit(&c.Logger, old.Logger, parent.Logger)
	inherit(&c.Origins, old.Origins, parent.Origins)
	inheritFunc(&c.ID, old.ID, parent.ID)
	inheritFunc(&c.User, old.User, parent.User)
	inheritFunc(&c.Read, old.Read, parent.Read)
	inheritFunc(&c.Write, old.Write, parent.Write)
	inheritFunc(&c.Error, old.Error, parent.Error)
	if !m.dropsCaller {
		inherit(&c.Security, old.Security, parent.Security)
		inheritFunc(&c.Caller, old.Caller, parent.Caller)
	}
	return &c
}

// hasFieldsOf reports whether all fields that a derived Mux inherits are equal.
func (m *Mux) hasFieldsOf(o *Mux) bool {
	return m.Title == o.Title && m.Timeout == o.Timeout && m.MaxBody == o.MaxBody && m.Logger == o.Logger && m.Origins == o.Origins &&
		m.Security == o.Security && sameFunc(m.Caller, o.Caller) && sameFunc(m.ID, o.ID) && sameFunc(m.User, o.User) &&
		sameFunc(m.Read, o.Read) && sameFunc(m.Write, o.Write) && sameFunc(m.Error, o.Error)
}

// inherit replaces a field with the parent's value unless it has been changed from old.
func inherit[T comparable](field *T, old, parent T) {
	if *field == old {
		*field = parent
	}
}

// inheritFunc is inherit for function types.
func inheritFunc[F any](field *F, old, parent F) {
	if sameFunc(*field, old) {
		*field = parent
	}
}

// sameFunc compares func values, which are pointers to their closures. Package reflect exposes only the code pointer,
// which is the same for all closures of one function literal.
func sameFunc[F any](a, b F) bool {
	return *(*unsafe.Pointer)(unsafe.Pointer(&a)) == *(*unsafe.Pointer)(unsafe.Pointer(&b))
}

// guard wraps a route's handler in everything that must run before it. Every route passes through it.
func (m *Mux) guard(handler http.Handler) http.Handler {
	h := m.authenticate(handler)
	for _, wrap := range slices.Backward(m.wrap) {
		h = m.offerCaller(wrap(h))
	}
	return guardedHandler(func(w http.ResponseWriter, r *http.Request) {
		httpresponse.SetRoute(w, routeOf(r))
		// ServeHTTP has only applied the Origins of the Mux that it was called on.
		if m.parent != nil {
			if own := m.current().Origins; own != m.root().Origins && own.Check(r) != nil {
				m.WriteError(w, r, crossOriginError(r))
				return
			}
		}
		if isHandshake(r) {
			r = m.current().anonymize(r)
		}
		h.ServeHTTP(w, r)
	})
}

// guardedHandler is the result of guard.
type guardedHandler func(http.ResponseWriter, *http.Request)

// ServeHTTP implements http.Handler.
func (h guardedHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) { h(w, r) }

func (m *Mux) root() *Mux {
	for m.parent != nil {
		m = m.parent
	}
	return m
}

// owner returns the Mux whose ServeMux holds the routes of m: the root, unless the program has replaced
// the ServeMux of a derived Mux.
func (m *Mux) owner() *Mux {
	for m.parent != nil && m.ServeMux == m.own {
		m = m.parent
	}
	return m
}

// withDirectRoutes returns the derived Muxes whose ServeMux field was used to add routes. It runs once,
// for the first request.
func (s *shared) withDirectRoutes() []*Mux {
	s.mu.Lock()
	defer s.mu.Unlock()
	used := slices.DeleteFunc(s.derived, func(m *Mux) bool { return reflect.ValueOf(m.own).Elem().IsZero() })
	s.derived, s.serving = nil, true
	return used
}

// serverFor returns the ServeMux for a request, and the results of its Handler method. A route that was added directly
// to a ServeMux field has no guards yet. If one matches, the result is a temporary ServeMux that adds them. It has all
// matching patterns, so the usual rules of precedence apply.
func (m *Mux) serverFor(r *http.Request) (server *http.ServeMux, h http.Handler, pattern string) {
	owner := m.owner()
	var merged *http.ServeMux
	add := func(pattern string, h http.Handler) {
		merged = cmp.Or(merged, http.NewServeMux())
		merged.Handle(pattern, h)
	}
	for _, d := range m.direct() {
		if _, pattern := d.own.Handler(r); pattern != "" && d.owner().ServeMux == owner.ServeMux {
			add(pattern, d.guard(d.supervise(d.own)))
		}
	}

	hasGuards := len(owner.wrap) > 0 || owner.current().Caller != nil
	h, pattern = owner.ServeMux.Handler(r)
	_, ready := h.(guardedHandler)
	switch {
	case pattern == "":
	case hasGuards && !ready && reflect.TypeOf(h) != reflect.TypeOf(http.RedirectHandler("", 0)): // the ServeMux's own redirects need none
		add(pattern, owner.guard(owner.supervise(owner.ServeMux)))
	case merged != nil:
		add(pattern, owner.ServeMux)
	}

	if merged == nil {
		return owner.ServeMux, h, pattern
	}
	h, pattern = merged.Handler(r)
	return merged, h, pattern
}
