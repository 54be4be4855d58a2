package management

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// mailboxEvery is how long a count of the mailboxes is cached. Counting visits all entities.
const mailboxEvery = time.Second

// mailboxes caches the last count of the mailboxes.
type mailboxes struct {
	mu      sync.Mutex
	counted time.Time
	by      map[string]sharding.MailboxStats
}

// mailboxStats returns the cached count, or a new one.
func (s *Server) mailboxStats() map[string]sharding.MailboxStats {
	m := &s.boxes
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.by == nil || time.Since(m.counted) >= mailboxEvery {
		m.by, m.counted = s.cfg.Regions.Mailboxes(), time.Now()
	}
	return m.by
}

// status returns the state of this node.
func (s *Server) status(context.Context) httpapi.NodeStatus {
	c := s.cfg.Cluster.Stats()
	out := httpapi.NodeStatus{
		UpMs: time.Since(s.began).Milliseconds(),
		// Without any session the margin would be decades.
		Session: httpapi.SessionStatus{Held: s.cfg.Cluster.SessionValid(), LeftMs: max(c.SessionLeft, -time.Minute).Milliseconds(), TTLMs: s.cfg.Timing.SessionTTL.Milliseconds()},
		Raft: httpapi.RaftStatus{
			Votes: c.Votes, Leads: c.Leads, Term: c.Term, Last: c.LastIndex, Committed: c.CommitIndex, Applied: c.AppliedIndex,
			LeaderSilentMs: c.LeaderSilent.Milliseconds(),
		},
		Journal: s.journalStatus(), Requests: s.cfg.Requests(),
	}
	if s.cfg.Sockets.Len() > 0 {
		out.Sockets, out.SocketCapacity = s.cfg.Sockets.Load()
	}

	for _, r := range s.cfg.Sockets.Stats.Routes() {
		out.SocketRoutes = append(out.SocketRoutes, httpapi.SocketRouteStatus{
			Route: r.Route, Messages: r.Messages, BusyMs: float64(r.Busy) / float64(time.Millisecond), Closes: r.Closes, Rejections: r.Rejections,
		})
	}

	if silences := s.cfg.Cluster.Silences(); silences != nil {
		out.Silences = []httpapi.SilenceStatus{}
		for _, m := range s.cfg.Cluster.View().Members {
			if silent, ok := silences[m.ID]; ok {
				out.Silences = append(out.Silences, httpapi.SilenceStatus{ID: m.ID, Addr: m.Addr, Ms: silent.Milliseconds()})
			}
		}
	}

	boxes, stats := s.mailboxStats(), s.cfg.Regions.Stats()
	for _, name := range slices.Sorted(maps.Keys(stats)) {
		t, b := stats[name], boxes[name]
		entry := httpapi.TypeStatus{
			Type: name, Shards: t.Running, Entities: t.Entities, Bytes: t.Bytes, Buffered: t.Buffered, Parked: b.Parked, Queued: b.Queued, Longest: b.Longest,
			Asks: t.Asks.Succeeded, Overloaded: t.Overloads, Dropped: t.Dropped,
			Rejected: t.Asks.Failed[sharding.Rejected], Latency: latencyHistogram(t.Asks),
		}
		for _, failed := range t.Asks.Failed {
			entry.Failed += failed
		}
		entry.Asks += entry.Failed
		out.Types = append(out.Types, entry)
	}
	return out
}

// latencyHistogram returns the histogram of asks, which is zero if none were timed.
func latencyHistogram(asks sharding.AskStats) (out httpapi.LatencyHistogram) {
	if asks.Timed() == 0 {
		return out
	}
	for i, n := range asks.Latency {
		out[i].Count = n
	}
	for i, bound := range sharding.LatencyBounds() {
		out[i].UpToMs = float64(bound) / float64(time.Millisecond)
	}
	return out
}

// journalStatus returns the lag of the journal, nil without metrics or a journal.
func (s *Server) journalStatus() *httpapi.JournalStatus {
	if s.cfg.Metrics == nil || s.cfg.Journal == nil {
		return nil
	}
	const ms = float64(time.Millisecond)
	l := s.cfg.Metrics.JournalLag()
	out := &httpapi.JournalStatus{
		Writing: l.Writing, LagMs: l.Oldest.Milliseconds(), WindowMs: l.Window.Milliseconds(), Appends: l.Appends, Failed: l.Failed,
		MeanMs: float64(l.Mean) / ms, MaxMs: float64(l.Max) / ms,
	}
	if g, ok := s.cfg.Journal.(journal.Grouping); ok {
		if groups := g.Groups(); groups.Commits > 0 {
			out.PerCommit = float64(groups.Appends) / float64(groups.Commits)
		}
	}
	return out
}
