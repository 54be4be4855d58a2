package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Kind is a kind of health probe.
type Kind string

// Kinds of probes. Each value is also the probe's URL path.
const (
	// Startup reports whether the node has finished starting.
	Startup Kind = "startup"
	// Alive reports whether the process should keep running instead of being replaced.
	Alive Kind = "alive"
	// Ready reports whether a load balancer should send requests to this node.
	Ready Kind = "ready"
)

// maxChecks is the maximum number of checks of each kind.
const maxChecks = 64

// Reason describes why a node is not healthy.
type Reason struct {
	// Check is the name of the check or gate.
	Check   string `json:"check"`
	Message string `json:"message"`
	// Since is when the failure was first observed.
	Since time.Time `json:"since"`

	// plain is set if the check returned [ErrNotHealthy], and timedOut if it timed out.
	plain, timedOut bool
	// note is set if the check passed with a [Note].
	note bool
}

// ErrNotHealthy can be returned by a failing check that has no details to report.
var ErrNotHealthy = errors.New("not healthy")

// Note returns a special error that a health check can return to pass with a message. The
// check does not count as failed, and text appears in [Report.Notes].
func Note(text string) error { return note(text) }

type note string

func (n note) Error() string { return string(n) }

// Report is the result of a health probe.
type Report struct {
	// Status is "ok" or "unavailable".
	Status string `json:"status"`
	// Reasons lists the failures, sorted by check name. It is empty if Status is "ok".
	Reasons []Reason `json:"reasons"`
	// Notes are informational and do not affect Status (see [Note]).
	Notes []Reason `json:"notes,omitempty"`
}

// HealthConfig configures a [Health].
//
// Internal to Holdfast: it can change in any release.
type HealthConfig struct {
	// CheckTimeout limits each run of a check. Defaults to 1 s.
	CheckTimeout time.Duration
	// FailureStatus is the HTTP status of a failed probe: 503, or 500 as in Akka Management.
	// Defaults to 503.
	FailureStatus int
	// Logger receives a line whenever a probe's status changes. By default, nothing is logged.
	Logger *slog.Logger
}

// Health reports whether a node has started, is alive and is ready. The result depends on
// two kinds of conditions. A gate is a flag that a component opens and closes (see
// [Health.Gate]). A check is a function that runs on each probe (see [Health.AddCheck]).
type Health struct {
	timeout       time.Duration
	failureStatus int
	log           *slog.Logger
	running       sync.WaitGroup

	mu     sync.Mutex
	gates  []*Gate
	checks map[Kind][]*check
	last   map[Kind]string // most recent status
}

// NewHealth returns a Health without gates or checks, which reports ok.
//
// Internal to Holdfast: it can change in any release.
func NewHealth(c HealthConfig) *Health {
	h := &Health{timeout: c.CheckTimeout, failureStatus: http.StatusServiceUnavailable, log: c.Logger, checks: map[Kind][]*check{}, last: map[Kind]string{}}
	if c.FailureStatus == http.StatusInternalServerError {
		h.failureStatus = c.FailureStatus
	}
	if h.timeout <= 0 {
		h.timeout = time.Second
	}
	if h.log == nil {
		h.log = slog.New(slog.DiscardHandler)
	}
	return h
}

// Gate is one condition for readiness. It is closed until Open is called.
type Gate struct {
	name string
	mu   sync.Mutex
	// closedReason is the reason, or "" if the gate is open.
	closedReason string
	since        time.Time
	opened       bool // at least once
}

// Gate adds a gate, which is initially closed with the given reason. The [Ready] probe fails
// while any gate is closed. The [Startup] probe fails until every gate has been open at least
// once.
func (h *Health) Gate(name, reason string) *Gate {
	g := &Gate{name: name, closedReason: cmp.Or(reason, "closed"), since: time.Now()}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.gates = append(h.gates, g)
	return g
}

// Open opens the gate.
func (g *Gate) Open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closedReason, g.opened = "", true
}

// Close closes the gate, or updates the reason if it is already closed.
func (g *Gate) Close(reason string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closedReason == "" {
		g.since = time.Now()
	}
	g.closedReason = cmp.Or(reason, "closed")
}

// Set opens the gate when reason is "", and closes it with reason otherwise.
func (g *Gate) Set(reason string) {
	if reason == "" {
		g.Open()
		return
	}
	g.Close(reason)
}

// state returns why the gate is closed, and whether it has ever been open.
func (g *Gate) state() (r Reason, closed, opened bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return Reason{Check: g.name, Message: g.closedReason, Since: g.since}, g.closedReason != "", g.opened
}

// check is a health check and its current state.
type check struct {
	name string
	run  func(ctx context.Context) error

	mu      sync.Mutex
	current *result // the run in progress, or nil
	since   time.Time
}

// result of one run; err is set before done is closed.
type result struct {
	done    chan struct{}
	started time.Time
	err     error
}

// AddCheck adds a health check to the probe of the given kind. Each probe calls run,
// which returns nil if the check passes. Calls to run never overlap. The context passed
// to run expires after [HealthConfig.CheckTimeout], and run must then return.
//
// AddCheck returns an error if the probe already has a check with that name, or already
// has 64 checks.
func (h *Health) AddCheck(kind Kind, name string, run func(ctx context.Context) error) error {
	if kind != Startup && kind != Alive && kind != Ready {
		return fmt.Errorf("httpapi: check %q has kind %q: use startup, alive or ready", name, kind)
	}
	if name == "" || run == nil {
		return fmt.Errorf("httpapi: %s check %q needs a name and a function", kind, name)
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	if slices.ContainsFunc(h.checks[kind], func(c *check) bool { return c.name == name }) {
		return fmt.Errorf("httpapi: there is already a %s check %q: use another name", kind, name)
	}
	if len(h.checks[kind]) == maxChecks {
		return fmt.Errorf("httpapi: %s check %q exceeds the limit of %d checks", kind, name, maxChecks)
	}
	h.checks[kind] = append(h.checks[kind], &check{name: name, run: run})
	return nil
}

// Ask runs a probe. It runs the checks in parallel, and returns within CheckTimeout or when ctx is
// done.
func (h *Health) Ask(ctx context.Context, kind Kind) Report {
	h.mu.Lock()
	checks := slices.Clone(h.checks[kind])
	gates := slices.Clone(h.gates)
	h.mu.Unlock()

	report := Report{Status: "ok", Reasons: []Reason{}}
	for _, g := range gates {
		why, closed, opened := g.state()
		if (kind == Ready && closed) || (kind == Startup && !opened) {
			report.Reasons = append(report.Reasons, why)
		}
	}

	// Start all checks before waiting for any, so that they run concurrently within one timeout.
	callerCtx := ctx
	ctx, cancel := context.WithTimeout(ctx, h.timeout)
	defer cancel()
	results := make([]*result, len(checks))
	for i, c := range checks {
		results[i] = h.startCheck(ctx, c)
	}

	for i, c := range checks {
		switch why := c.awaitReason(ctx, results[i]); {
		case why == nil:
		case why.note:
			report.Notes = append(report.Notes, *why)
		default:
			report.Reasons = append(report.Reasons, *why)
		}
	}

	if len(report.Reasons) > 0 {
		report.Status = "unavailable"
		slices.SortStableFunc(report.Reasons, func(a, b Reason) int { return cmp.Compare(a.Check, b.Check) })
	}

	if callerCtx.Err() == nil { // otherwise the caller did not wait for the checks
		h.logStatusChange(callerCtx, kind, report)
	}
	return report
}

// startCheck runs a check, or joins the run in progress. The run outlives the request that started it,
// because other requests may be waiting for it.
func (h *Health) startCheck(ctx context.Context, c *check) *result {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != nil {
		return c.current
	}

	res := &result{done: make(chan struct{}), started: time.Now()}
	c.current = res
	h.running.Go(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), h.timeout)
		defer cancel()
		err := runCheck(ctx, c.run)
		c.mu.Lock()
		defer c.mu.Unlock()
		res.err, c.current = err, nil
		switch {
		case err == nil:
			c.since = time.Time{}
		case c.since.IsZero():
			c.since = res.started
		}
		close(res.done)
	})
	return res
}

// runCheck runs a check and treats a panic as a failure.
func runCheck(ctx context.Context, run func(context.Context) error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the check panicked: %v", p)
		}
	}()
	return run(ctx)
}

// awaitReason waits for a run and returns why it failed, or nil if it passed.
func (c *check) awaitReason(ctx context.Context, res *result) *Reason {
	select {
	case <-res.done:
	case <-ctx.Done():
		select {
		case <-res.done: // both were ready
		default:
			return &Reason{Check: c.name, Message: fmt.Sprintf("no response after %v", time.Since(res.started).Round(time.Millisecond)), Since: c.failingSince(res.started), timedOut: true}
		}
	}

	switch {
	case res.err == nil:
		return nil
	case errors.Is(res.err, context.DeadlineExceeded):
		return &Reason{Check: c.name, Message: "no response in time: " + res.err.Error(), Since: c.failingSince(res.started), timedOut: true}
	}
	_, isNote := errors.AsType[note](res.err)
	return &Reason{Check: c.name, Message: res.err.Error(), Since: c.failingSince(res.started), plain: res.err == ErrNotHealthy, note: isNote} //nolint:errorlint // a wrapping error has its own message
}

// failingSince returns when the check started failing, or fallback if this is its first failure.
func (c *check) failingSince(fallback time.Time) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.since.IsZero() {
		return fallback
	}
	return c.since
}

// logStatusChange logs a report if its status has changed.
func (h *Health) logStatusChange(ctx context.Context, kind Kind, r Report) {
	h.mu.Lock()
	changed := h.last[kind] != r.Status
	h.last[kind] = r.Status
	h.mu.Unlock()
	if !changed {
		return
	}
	var reasons []string
	for _, why := range r.Reasons {
		reasons = append(reasons, why.Check+": "+why.Message)
	}
	h.log.InfoContext(ctx, "health changed", slog.String("question", string(kind)), slog.String("status", r.Status), slog.String("reason", strings.Join(reasons, "; ")))
}

// awaitChecks blocks until no check is running or ctx is done.
func (h *Health) awaitChecks(ctx context.Context) {
	done := make(chan struct{})
	go func() {
		h.running.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// Line formats the report as one line, in the format of Akka Management. For a healthy
// node, the line is "OK". Otherwise it lists the error messages of the failed checks. If
// every failed check returned [ErrNotHealthy], the line lists the names of those checks
// instead.
func (r Report) Line() string {
	if r.Status == "ok" {
		return "OK"
	}
	var names, messages []string
	for _, why := range r.Reasons {
		switch {
		case why.plain:
			names = append(names, why.Check)
		case why.timedOut:
			messages = append(messages, why.Check+": "+why.Message)
		default:
			messages = append(messages, why.Message)
		}
	}

	if len(messages) > 0 {
		return "Health Check Failed: " + strings.Join(messages, "; ")
	}
	return "Not Healthy: " + strings.Join(names, ", ")
}

// handler serves a probe with status 200, 503 or 500. The response is JSON, or a single line if the
// client accepts text/plain but not JSON.
func (h *Health) handler(kind Kind) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		report := h.Ask(r.Context(), kind)
		status := http.StatusOK
		if report.Status != "ok" {
			status = h.failureStatus
			w.Header().Set("Retry-After", "1")
		}

		accept := r.Header.Get("Accept")
		if strings.Contains(accept, "text/plain") && !strings.Contains(accept, "json") {
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			w.Header().Set("Cache-Control", "no-store")
			w.Header().Set("X-Content-Type-Options", "nosniff")
			w.WriteHeader(status)
			_, _ = io.WriteString(w, report.Line()+"\n") // fails only if the client has disconnected
			return
		}

		for _, reasons := range [][]Reason{report.Reasons, report.Notes} {
			for i := range reasons {
				reasons[i].Since = reasons[i].Since.UTC().Truncate(time.Millisecond)
			}
		}
		WriteJSON(w, status, report)
	}
}

// StatusCheck returns a check for the [Ready] probe. The check passes if this node is a
// cluster member and its status is one of states. If states is empty, the status must be
// Up.
func StatusCheck(c ClusterSource, states ...member.Status) func(ctx context.Context) error {
	if len(states) == 0 {
		states = []member.Status{member.Up}
	}
	return func(context.Context) error {
		view := c.View()
		m, ok := view.Find(c.Self().ID)
		switch {
		case !ok:
			return errors.New("the node is not a member of a cluster")
		case !slices.Contains(states, m.Status):
			return fmt.Errorf("the node is %v", m.Status)
		}
		return nil
	}
}
