package httpapi

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// Decision records how a node reacted to a failure. A node makes a decision when other
// members are unreachable, or when it has lost its own session (its permission to run
// entities).
type Decision struct {
	// At is when the node most recently made this decision.
	At time.Time `json:"at"`
	// First is when the node first made this decision.
	First time.Time `json:"first"`
	// Count is how many times in a row the node has made this decision.
	Count int `json:"count"`
	// What is the decision. Reason explains it and includes its inputs.
	What   string `json:"what"`
	Reason string `json:"reason"`
	// About lists the members that the decision removes.
	About []DecisionMember `json:"about"`
}

// DecisionMember is a member that a [Decision] is about.
type DecisionMember struct {
	ID   member.NodeID `json:"id"`
	Addr string        `json:"addr"`
}

// NodeStatus is a node's report on itself.
type NodeStatus struct {
	// UpMs is the node's uptime.
	UpMs    int64         `json:"upMs"`
	Session SessionStatus `json:"session"`
	// Silences lists the time since each member last renewed its session. It is nil except on the
	// leader.
	Silences []SilenceStatus `json:"silences"`
	Raft     RaftStatus      `json:"raft"`
	Types    []TypeStatus    `json:"types"`
	// Journal is nil if the journal is not measured.
	Journal *JournalStatus `json:"journal"`
	// Requests is the number of requests in flight on the application's HTTP server.
	Requests int `json:"requests"`
	// Sockets is the number of long-lived connections, such as WebSockets.
	Sockets int `json:"sockets"`
	// SocketCapacity estimates how many long-lived connections the node could have in total. It
	// is 0 while the node has none.
	SocketCapacity int `json:"socketCapacity,omitempty"`
	// SocketRoutes lists the routes that have had a message, a close or a rejection.
	SocketRoutes []SocketRouteStatus `json:"socketRoutes,omitempty"`
}

// SocketRouteStatus has the totals of a route's long-lived connections since the node started.
type SocketRouteStatus struct {
	// Route is the path pattern. It is empty for callers of [Sockets.Add].
	Route string `json:"route"`
	// Messages counts the incoming messages by outcome.
	Messages map[string]uint64 `json:"messages"`
	// BusyMs is the total duration of those messages.
	BusyMs float64 `json:"busyMs"`
	// Closes counts the closed sockets by close code.
	Closes map[int]uint64 `json:"closes"`
	// Rejections counts the connections that were not accepted, by reason.
	Rejections map[string]uint64 `json:"rejections"`
}

// SessionStatus is the session of a node.
type SessionStatus struct {
	Held bool `json:"held"`
	// LeftMs is how much longer the node may run entities if it cannot renew its session.
	// It is negative if the session has expired.
	LeftMs int64 `json:"leftMs"`
	// TTLMs is the full duration of a session, which is what LeftMs starts from after a
	// renewal.
	TTLMs int64 `json:"ttlMs"`
}

// SilenceStatus is the time since a member last renewed its session.
type SilenceStatus struct {
	ID   member.NodeID `json:"id"`
	Addr string        `json:"addr"`
	Ms   int64         `json:"ms"`
}

// RaftStatus is a node's Raft state. The indexes and the term are 0 on a non-voting node.
type RaftStatus struct {
	Votes          bool   `json:"votes"`
	Leads          bool   `json:"leads"`
	Term           uint64 `json:"term"`
	Last           uint64 `json:"last"`
	Committed      uint64 `json:"committed"`
	Applied        uint64 `json:"applied"`
	LeaderSilentMs int64  `json:"leaderSilentMs"`
}

// TypeStatus holds a node's statistics for an entity type.
type TypeStatus struct {
	Type string `json:"type"`
	// Shards is the number of hosted shards, and Entities the number of entities in memory.
	Shards   int `json:"shards"`
	Entities int `json:"entities"`
	// Bytes is the estimated size of the entities in memory.
	Bytes int64 `json:"bytes"`
	// Buffered is the number of calls that are waiting for their shard to have an owner.
	Buffered int `json:"buffered"`
	// Parked is the number of calls from other nodes that are waiting until this node's
	// copy of the shard table is as recent as the sender's.
	Parked int `json:"parked"`
	// Queued is the total number of calls in the mailboxes of all entities.
	Queued int `json:"queued"`
	// Longest is the number of calls in the fullest mailbox.
	Longest int `json:"longest"`
	// Asks is the number of Ask calls made on this node since it started. It is 0 if
	// calls are not measured.
	Asks uint64 `json:"asks"`
	// Failed is the number of those Ask calls that failed. It is 0 if calls are not
	// measured.
	Failed uint64 `json:"failed"`
	// Rejected is the number of failed calls that the entities themselves rejected. They are
	// included in Failed.
	Rejected uint64 `json:"rejected"`
	// Latency is a histogram of the asks' durations since the node started. It is zero if asks are
	// not measured.
	Latency LatencyHistogram `json:"latency,omitzero"`
	// Overloaded is the number of calls that were rejected because a mailbox or buffer
	// was full.
	Overloaded uint64 `json:"overloaded"`
	// Dropped is the number of calls that were rejected because their shard was moving.
	Dropped uint64 `json:"dropped"`
}

// LatencyHistogram counts Ask calls by duration. It is an array rather than a slice, so
// that [TypeStatus] values can be compared with ==.
type LatencyHistogram [17]LatencyBucket

// LatencyBucket is one bucket of a [LatencyHistogram]. It counts the calls whose duration
// was above the previous bucket's UpToMs and at most its own UpToMs. The last bucket has
// no upper limit, and its UpToMs is 0.
type LatencyBucket struct {
	UpToMs float64 `json:"upToMs"`
	Count  uint64  `json:"count"`
}

// JournalStatus describes how well the journal keeps up with a node's writes.
type JournalStatus struct {
	// Writing is the number of pending appends, and LagMs the age of the oldest.
	Writing int   `json:"writing"`
	LagMs   int64 `json:"lagMs"`
	// WindowMs is the length of the recent period that Appends, Failed, MeanMs and MaxMs
	// describe.
	WindowMs int64 `json:"windowMs"`
	// Appends is the number of appends that completed in that period.
	Appends uint64 `json:"appends"`
	// Failed is the number of those appends that failed.
	Failed uint64 `json:"failed"`
	// MeanMs is the mean duration of those appends.
	MeanMs float64 `json:"meanMs"`
	// MaxMs is the duration of the slowest of those appends.
	MaxMs float64 `json:"maxMs"`
	// PerCommit is the mean number of appends per commit, or 0 if the store does not report it.
	PerCommit float64 `json:"perCommit"`
}

// handleNodeStatus handles GET /cluster/node.
func (s *service) handleNodeStatus(w http.ResponseWriter, r *http.Request) error {
	if _, err := strictQuery(r); err != nil {
		return err
	}

	self, view := s.Cluster.Self(), s.Cluster.View()
	ready := s.Health.Ask(r.Context(), Ready)
	out := struct {
		Node       nodeJSON      `json:"node"`
		Generation uint64        `json:"generation"`
		Index      uint64        `json:"index"`
		Leader     member.NodeID `json:"leader"`
		// Orders is set if a token or client CA is configured for admin operations.
		Orders bool `json:"orders"`
		// Ready and Reasons are the result of /ready.
		Ready   bool     `json:"ready"`
		Reasons []string `json:"reasons"`
		NodeStatus
	}{
		Node: nodeJSON{self.ID, self.Addr}, Generation: view.Generation, Index: view.Index, Leader: view.Leader,
		Orders: s.guard.acceptsCredentials(r.Context()), Ready: ready.Status == "ok", Reasons: []string{}, NodeStatus: s.Status(r.Context()),
	}
	for _, reason := range ready.Reasons {
		out.Reasons = append(out.Reasons, reason.Check+": "+reason.Message)
	}
	if out.Types == nil {
		out.Types = []TypeStatus{}
	}
	WriteJSON(w, http.StatusOK, out)
	return nil
}

// handleDecisions handles GET /cluster/sbr/decisions.
func (s *service) handleDecisions(w http.ResponseWriter, r *http.Request) error {
	if _, err := strictQuery(r); err != nil {
		return err
	}

	self := s.Cluster.Self()
	out := struct {
		Node      nodeJSON   `json:"node"`
		Decisions []Decision `json:"decisions"`
	}{nodeJSON{self.ID, self.Addr}, []Decision{}}
	for _, d := range slices.Backward(s.Decisions()) { // the latest first
		d.At, d.First = d.At.UTC().Truncate(time.Millisecond), d.First.UTC().Truncate(time.Millisecond)
		d.Reason = withMemberNames(s.Cluster.View().Members, d.Reason)
		d.About = append([]DecisionMember{}, d.About...)
		out.Decisions = append(out.Decisions, d)
	}
	WriteJSON(w, http.StatusOK, out)
	return nil
}

// acceptsCredentials reports whether any credentials for writing are configured.
func (g *guard) acceptsCredentials(ctx context.Context) bool {
	return g.tls.ClientCAFile != "" || len(g.tokens(ctx)) > 0
}
