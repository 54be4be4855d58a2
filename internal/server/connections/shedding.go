package connections

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/server/connections/pacing"
)

const (
	// Requests and connections may each always use 1/portShare of the limit, even if other data fills the rest.
	portShare = 4
	// resumeShare is the fraction of the limit at which a full server admits requests again.
	resumeShare = 0.6
	// maxBodyBytes is the most that one body counts, because its handler may stream it.
	maxBodyBytes = 64 << 10
	// maxTurnWait limits the wait for a turn. It leaves time to respond within the server's write timeout.
	maxTurnWait = 45 * time.Second
	// After an overload of dropTimedOutAfter, a request is dropped if its client has waited that long and then left.
	// Other disconnects count only after dropAllAfter, because a healthy node can need several seconds for a backlog,
	// and must not drop the requests of senders that do not wait.
	dropTimedOutAfter, dropAllAfter = 3 * time.Second, 15 * time.Second
)

// Shedding configures how the server protects its node against overload.
type Shedding struct {
	// Enabled turns the protection on. Otherwise the registry only warns when it would pace requests.
	Enabled bool
	// MemoryLimit is the memory in bytes that the process may use, or 0 for no limit. It can differ from the Go memory
	// limit, which may be only a target for the garbage collector.
	MemoryLimit int64
	// Lateness is described at [pacing.Config]. It is nil in simulations, which never pace requests.
	Lateness func() float64
}

// shedder is the state of that protection.
type shedder struct {
	pacer *pacing.Pacer
	limit int64 // 0 unless the protection is enabled

	requestBytes atomic.Int64 // the assumed memory of the requests in progress
	full         atomic.Bool  // the last result of fitsRequests was false

	started, paced, dropped, rejected, closed occurrences
}

// occurrences counts an event, and limits its log records.
type occurrences struct {
	count  atomic.Uint64
	logged atomic.Pointer[time.Time]
}

// add counts an event, and reports whether it should be logged.
func (o *occurrences) add() bool {
	o.count.Add(1)
	last := o.logged.Load()
	return (last == nil || time.Since(*last) >= warnEvery) && o.logged.CompareAndSwap(last, new(time.Now()))
}

// SetShedding configures the protection. It must be called before the first connection.
func (r *Registry) SetShedding(c Shedding) {
	if c.Enabled {
		r.shed.limit = c.MemoryLimit
	}
	if c.Lateness == nil {
		return
	}

	r.shed.pacer = pacing.New(pacing.Config{Enabled: c.Enabled, Lateness: c.Lateness, OnStart: func() {
		switch {
		case !r.shed.started.add():
		case c.Enabled:
			r.Logger.Warn("pacing requests, because they can delay the node's heartbeats: add nodes or CPU")
		default:
			r.Logger.Warn("requests can delay the node's heartbeats: add nodes or CPU, or enable load shedding (--shed-load, HTTP.AdmitAll)")
		}
	}})
}

// ShedCounts returns the numbers of requests and connections that the protection has affected, by metric label.
func (r *Registry) ShedCounts() map[string]uint64 {
	s := &r.shed
	return map[string]uint64{
		"paced": s.paced.count.Load(), "dropped": s.dropped.count.Load(), "rejected": s.rejected.count.Load(), "closed": s.closed.count.Load(),
	}
}

// BeginRequest blocks until a request may start, and returns false if it must be rejected instead. In both cases, the
// caller must call EndRequest. body is the length of the body, or -1. isAbandoned is like [IsAbandoned].
func (r *Registry) BeginRequest(ctx context.Context, body int64, isAbandoned func(after time.Duration) bool) bool {
	r.addRequestBytes(1, body)
	if !r.fitsRequests() {
		return r.rejectRequest(ctx, "memory")
	}
	if r.shed.pacer.TryRequest() {
		return true
	}

	// A sender that does not wait for the response cancels ctx, but still expects its request to run.
	r.shed.paced.count.Add(1)
	waiting, cancel := context.WithTimeout(context.WithoutCancel(ctx), maxTurnWait)
	defer cancel()

	switch {
	case !r.shed.pacer.AwaitRequest(waiting):
		return r.rejectRequest(ctx, "cpu")
	case r.shouldDrop(ctx, isAbandoned):
		return false
	case !r.fitsRequests():
		return r.rejectRequest(ctx, "memory")
	}
	return true
}

// EndRequest records that a request has finished or was rejected.
func (r *Registry) EndRequest(body int64) { r.addRequestBytes(-1, body) }

func (r *Registry) addRequestBytes(sign, body int64) {
	if r.shed.limit > 0 {
		r.shed.requestBytes.Add(sign * (workBytes + min(max(body, 0), maxBodyBytes)))
	}
}

// rejectRequest records a rejection for lack of a resource, and returns false.
func (r *Registry) rejectRequest(ctx context.Context, resource string) bool {
	if r.shed.rejected.add() {
		r.Logger.WarnContext(ctx, "rejecting requests, because too many are in progress", slog.String("reason", resource))
	}
	return false
}

// shouldDrop reports whether a request or connection should be dropped, and if so counts it.
func (r *Registry) shouldDrop(ctx context.Context, isAbandoned func(after time.Duration) bool) bool {
	overload, after := r.shed.pacer.OverloadedFor(), dropTimedOutAfter
	if overload >= dropAllAfter {
		after = 0
	}
	if overload < dropTimedOutAfter || !isAbandoned(after) {
		return false
	}

	if r.shed.dropped.add() {
		r.Logger.WarnContext(ctx, "dropping delayed requests whose clients have disconnected")
	}
	return true
}

// CountEviction records that the server has closed an idle connection to make room.
func (r *Registry) CountEviction() {
	if r.shed.closed.add() {
		r.Logger.Warn("closing idle connections, because memory or file descriptors are short", slog.Int("connections", r.Accepted()))
	}
}

// fitsRequests reports whether there is memory for the requests in progress. After a shortage, the use must fall to
// resumeShare, because the garbage collector leaves too little CPU time near the limit to catch up.
func (r *Registry) fitsRequests() bool {
	share, wasFull := memoryShare, r.shed.full.Load()
	if wasFull {
		share = resumeShare
	}

	// The handlers of long-lived connections do not count, because Add has admitted them.
	bytes := r.shed.requestBytes.Load()
	full := bytes > max(fewWorkers*workBytes, r.shed.limit/portShare) && r.fillsLimit(bytes-int64(r.usage().handlers)*workBytes, share)
	if full != wasFull {
		r.shed.full.Store(full)
	}
	return !full
}

// fillsLimit reports whether the process uses more than a share of Shedding.MemoryLimit, and own bytes are a large part
// of that.
func (r *Registry) fillsLimit(own int64, share float64) bool {
	if r.shed.limit == 0 || own < r.shed.limit/portShare {
		return false
	}
	live, _ := r.memory.live()
	return float64(live+r.accepted.Load()*KernelReserve) > share*float64(r.shed.limit)
}
