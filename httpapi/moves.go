package httpapi

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

const (
	// keptMoves is the default number of moves to keep.
	keptMoves = 512
	// defaultMoves and maxMoves limit the size of a response.
	defaultMoves = 100
	maxMoves     = 10_000
	// knownMembers is the number of members above which removed ones are forgotten.
	knownMembers = 4096
	// waitAttributionPeriod is how long after a move buffered calls are still attributed to it.
	waitAttributionPeriod = time.Minute
)

// Move describes the transfer of a shard from one owner to the next, as observed by one
// node. The timestamps come from the clock of that node, and record when the node learned
// of each step.
type Move struct {
	Type  string `json:"type"`
	Shard int    `json:"shard"`
	// From is the shard's old owner.
	From nodeJSON `json:"from"`
	// To is the shard's new owner. Until the shard is assigned, To is the planned owner,
	// or nil if no owner is planned.
	To *nodeJSON `json:"to"`
	// Reason describes why the old owner lost the shard.
	Reason string `json:"reason"`
	// Phase is "draining", "unassigned" or, finally, "assigned".
	Phase string `json:"phase"`
	// Asked is when the old owner was asked to release the shard. It is nil if the shard
	// was taken without asking, which happens when the old owner is gone or its session
	// has expired.
	Asked *time.Time `json:"asked,omitempty"`
	// Stopped is when the shard ceased to have an owner.
	Stopped *time.Time `json:"stopped,omitempty"`
	// Assigned is when the shard was assigned to the new owner.
	Assigned *time.Time `json:"assigned,omitempty"`
	// Started is when the new owner started accepting calls. It is set only in the new
	// owner's own report.
	Started *time.Time `json:"started,omitempty"`
	// DrainMs is the time from Asked to Stopped, in milliseconds.
	DrainMs int64 `json:"drainMs"`
	// GapMs is the time from Stopped to Assigned, in milliseconds.
	GapMs int64 `json:"gapMs"`
	// StartMs is the time from Assigned to Started, in milliseconds.
	StartMs int64 `json:"startMs"`
	// TotalMs is the time from the move's first timestamp to its last, in milliseconds.
	TotalMs int64 `json:"totalMs"`
	// Left has details of the handoff. Only the old owner reports it.
	Left *MoveLeft `json:"left"`
	// Waited describes the calls that waited for the shard on this node.
	Waited *MoveWaited `json:"waited"`

	key      placement.Key
	oldEpoch uint64 // of the old owner
	newEpoch uint64
	// undecided is set if a cordon may still change the reason.
	undecided bool
}

// MoveLeft describes how a shard left its old owner.
type MoveLeft struct {
	// BarrierMs is how long the old owner waited for all other nodes to confirm that they
	// had stopped sending calls to the shard.
	BarrierMs int64 `json:"barrierMs"`
	// StopMs is how long the shard's entities took to stop after that wait.
	StopMs int64 `json:"stopMs"`
	// Entities is the number of the shard's entities that were in memory.
	Entities int `json:"entities"`
	// Cut is true if the entities were stopped while calls were still queued.
	Cut bool `json:"cut"`
	// Abandoned is the number of entities that had not stopped by the deadline.
	Abandoned int `json:"abandoned"`
	// MissingBarriers is the number of nodes that did not confirm in time that they had stopped
	// sending calls to the shard.
	MissingBarriers int `json:"missingBarriers"`
}

// MoveWaited holds the number of calls that waited for a move, and how long the first of them
// waited.
type MoveWaited struct {
	Calls int   `json:"calls"`
	Ms    int64 `json:"ms"`
}

// MovesConfig configures [Moves].
//
// Internal to Holdfast: it can change in any release.
type MovesConfig struct {
	// Keep is the number of recent moves to keep. Defaults to 512.
	Keep int
}

// Moves records recent shard moves for GET /cluster/moves. The node reports each update
// of the cluster's table by calling Reset or Changed, and must report the updates in
// order. The node adds details of a move by calling Started, Left and Waited. Those three
// methods may be called before the table update for that move has been reported.
type Moves struct {
	keep int

	mu      sync.Mutex
	members map[member.NodeID]member.Member
	rows    map[string][]ownership // by entity type and shard
	all     []*Move                // the oldest first
	latest  map[placement.Key]*Move
	cordons map[member.NodeID]placement.Cordon
	// early holds hook reports that arrived before the table update.
	early map[placement.Key]earlier
}

// ownership is the part of a shard's row that is needed to detect a move.
type ownership struct {
	owner member.NodeID
	epoch uint64
	state placement.State
}

// earlier holds the hook reports for an epoch of a shard.
type earlier struct {
	startedEpoch, leftEpoch uint64
	started                 time.Time
	left                    *MoveLeft
}

// NewMoves returns a Moves, or an error if c is invalid.
//
// Internal to Holdfast: it can change in any release.
func NewMoves(c MovesConfig) (*Moves, error) {
	if c.Keep < 0 || c.Keep > maxMoves {
		return nil, fmt.Errorf("httpapi: MovesConfig.Keep is %d: use 1 to %d, or 0 for the default", c.Keep, maxMoves)
	}
	if c.Keep == 0 {
		c.Keep = keptMoves
	}
	return &Moves{
		keep: c.Keep, members: map[member.NodeID]member.Member{}, rows: map[string][]ownership{},
		latest: map[placement.Key]*Move{}, cordons: map[member.NodeID]placement.Cordon{}, early: map[placement.Key]earlier{},
	}, nil
}

// Reset records that the node has loaded a complete table.
func (m *Moves) Reset(members []member.Member, shards []placement.Change) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(members) == 0 {
		return // not in a cluster yet: keep the previous state
	}
	clear(m.members)
	m.recordMembers(members)
	m.applyChanges(shards)
}

// Changed records the changes made by one update of the cluster's table.
func (m *Moves) Changed(members []member.Member, shards []placement.Change) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.recordMembers(members)
	m.applyChanges(shards)
}

// Cordons records which members an operator has cordoned or is draining. The node polls
// for this information, so a move may be recorded before the drain that caused it is
// known. Cordons therefore also corrects the Reason of the moves that have started since
// Cordons was last called.
func (m *Moves) Cordons(levels map[member.NodeID]placement.Cordon) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cordons = levels
	for _, mv := range slices.Backward(m.all) {
		if !mv.undecided {
			continue
		}
		mv.undecided = false
		if levels[mv.From.ID] == placement.Draining {
			mv.Reason = "an operator is draining its owner"
		}
	}
}

// Started records that this node has started accepting calls for a shard.
func (m *Moves) Started(key placement.Key, epoch uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if mv := m.latest[key]; mv != nil && mv.newEpoch == epoch {
		mv.markStarted(now)
		return
	}
	if row := m.row(key); row != nil && row.epoch == epoch {
		return // the assignment was not a move
	}
	e := m.early[key]
	e.startedEpoch, e.started = epoch, now
	m.early[key] = e
}

// Left records how a shard left this node.
func (m *Moves) Left(key placement.Key, epoch uint64, left MoveLeft) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if mv := m.latest[key]; mv != nil && mv.oldEpoch == epoch {
		mv.Left = &left
		return
	}
	e := m.early[key]
	e.leftEpoch, e.left = epoch, &left
	m.early[key] = e
}

// Waited records that this node has sent the calls that it buffered while a shard was
// moving. calls is the number of those calls, and waited is how long the first one spent
// in the buffer.
func (m *Moves) Waited(key placement.Key, calls int, waited time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	mv := m.latest[key]
	if mv == nil || (mv.Assigned != nil && time.Since(*mv.Assigned) > waitAttributionPeriod) {
		return
	}
	if mv.Waited == nil {
		mv.Waited = &MoveWaited{}
	}
	mv.Waited.Calls += calls
	mv.Waited.Ms = max(mv.Waited.Ms, waited.Milliseconds())
}

// Last returns copies of the n most recent moves, newest first, and the number of moves in
// progress.
func (m *Moves) Last(n int) (last []Move, underWay int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	last = []Move{}
	for _, mv := range slices.Backward(m.all) {
		if mv.Phase != "assigned" {
			underWay++
		}
		if len(last) < n {
			last = append(last, mv.withDurations())
		}
	}
	return last, underWay
}

// The following methods of Moves require m.mu to be held.

func (m *Moves) recordMembers(members []member.Member) {
	for _, mb := range members {
		m.members[mb.ID] = mb // keep removed members, whose shards may move later
	}
	if len(m.members) > knownMembers {
		maps.DeleteFunc(m.members, func(_ member.NodeID, mb member.Member) bool { return mb.Status == member.Removed })
	}
}

func (m *Moves) applyChanges(shards []placement.Change) {
	now := time.Now()
	for _, c := range shards {
		row := m.row(c.Key)
		if row == nil {
			continue
		}
		m.updateMove(c.Key, placement.Shard{State: row.state, Owner: row.owner, Epoch: row.epoch}, c.Row, now)
		*row = ownership{c.Row.Owner, c.Row.Epoch, c.Row.State}
		if e, ok := m.early[c.Key]; ok && e.left == nil && e.startedEpoch == c.Row.Epoch {
			delete(m.early, c.Key)
		}
	}
	if len(m.early) == 0 {
		m.early = map[placement.Key]earlier{} // a map never shrinks
	}
}

// row returns the latest ownership of a shard, or nil if its number is negative.
func (m *Moves) row(key placement.Key) *ownership {
	if key.Shard < 0 {
		return nil
	}
	rows := m.rows[key.Type]
	if key.Shard >= len(rows) {
		rows = append(rows, make([]ownership, key.Shard+1-len(rows))...)
		m.rows[key.Type] = rows
	}
	return &rows[key.Shard]
}

// updateMove updates a shard's move for a change of its row.
func (m *Moves) updateMove(key placement.Key, before, row placement.Shard, now time.Time) {
	mv := m.latest[key]
	if mv != nil && mv.Phase == "assigned" {
		mv = nil
	}

	// A move that was evicted while in progress is not recorded again.
	lost := before.State == placement.Running && (row.State == placement.Moving || row.Owner != before.Owner || row.Epoch != before.Epoch)
	if mv == nil && lost {
		mv = m.beginMove(key, before, row)
	}
	if mv == nil {
		return
	}

	mv.To = m.node(row.To)
	switch row.State {
	case placement.Moving:
		mv.Phase = "draining"
		if mv.Asked == nil {
			mv.Asked = &now
		}
	case placement.Unassigned:
		mv.Phase = "unassigned"
		if mv.Stopped == nil {
			mv.Stopped = &now
		}
	case placement.Running:
		if row.Owner == mv.From.ID && row.Epoch == mv.oldEpoch {
			m.removeMove(mv) // the move was canceled
			return
		}
		if mv.Stopped == nil {
			mv.Stopped = &now
		}
		mv.Phase, mv.To, mv.newEpoch, mv.Assigned = "assigned", m.node(row.Owner), row.Epoch, &now
		// The new owner's hook may have reported the start before this table update arrived.
		if e := m.early[key]; e.startedEpoch == row.Epoch {
			mv.markStarted(e.started)
			delete(m.early, key)
		}
	}
}

// beginMove records a new move for a shard whose row has changed from before to row.
func (m *Moves) beginMove(key placement.Key, before, row placement.Shard) *Move {
	mv := &Move{Type: key.Type, Shard: key.Shard, From: *m.node(before.Owner), key: key, oldEpoch: before.Epoch}
	mv.Reason, mv.undecided = m.reason(before, row)
	if e := m.early[key]; e.left != nil && e.leftEpoch == before.Epoch {
		mv.Left = e.left
		delete(m.early, key)
	}
	// Evict the oldest finished move, or the oldest move if none has finished.
	if len(m.all) == m.keep {
		m.removeMove(m.all[max(0, slices.IndexFunc(m.all, func(o *Move) bool { return o.Phase == "assigned" }))])
	}
	m.all = append(m.all, mv)
	m.latest[key] = mv
	return mv
}

func (m *Moves) removeMove(mv *Move) {
	if i := slices.Index(m.all, mv); i >= 0 {
		// Shift the older moves, because it is usually the oldest that is removed.
		copy(m.all[1:], m.all[:i])
		m.all[0], m.all = nil, m.all[1:]
	}
	if m.latest[mv.key] == mv {
		delete(m.latest, mv.key)
	}
}

// reason returns why an owner is losing a shard. undecided is true if a cordon may change the
// reason.
func (m *Moves) reason(before, row placement.Shard) (text string, undecided bool) {
	owner := m.members[before.Owner]
	asked := row.State == placement.Moving
	switch owner.Status {
	case member.Leaving, member.Exiting:
		return "its owner is leaving", false
	case member.Down:
		return "its owner is down", false
	case member.Removed:
		return "its owner is gone", false
	case member.Joining, member.Up:
	}

	switch {
	case !asked:
		return "its owner's session expired, or the owner released it", false
	case row.To != "" && row.To == row.Pinned:
		return "it is pinned to the new owner", false
	case row.Ordered:
		return "an operator moved it", false
	case m.cordons[before.Owner] == placement.Draining:
		return "an operator is draining its owner", false
	}

	if to, ok := m.members[row.To]; ok && to.AppVersion != owner.AppVersion {
		return fmt.Sprintf("a rolling update from %s to %s", owner.AppVersion, to.AppVersion), true
	}
	return "load balancing", true
}

func (m *Moves) node(id member.NodeID) *nodeJSON {
	if id == "" {
		return nil
	}
	return &nodeJSON{id, m.members[id].Addr}
}

func (mv *Move) markStarted(at time.Time) {
	if mv.Assigned != nil && at.Before(*mv.Assigned) {
		at = *mv.Assigned // the hook ran before the table update
	}
	mv.Started = &at
}

// withDurations returns a copy of the move with its durations filled in.
func (mv *Move) withDurations() Move {
	out := *mv
	between := func(from, to *time.Time) int64 {
		if from == nil || to == nil {
			return 0
		}
		return max(0, to.Sub(*from).Milliseconds())
	}
	out.DrainMs, out.GapMs, out.StartMs = between(mv.Asked, mv.Stopped), between(mv.Stopped, mv.Assigned), between(mv.Assigned, mv.Started)
	out.TotalMs = out.DrainMs + out.GapMs + out.StartMs

	for _, t := range []**time.Time{&out.Asked, &out.Stopped, &out.Assigned, &out.Started} {
		if *t != nil {
			at := (*t).UTC().Truncate(time.Millisecond)
			*t = &at
		}
	}

	if mv.Left != nil {
		left := *mv.Left
		out.Left = &left
	}
	if mv.Waited != nil {
		waited := *mv.Waited
		out.Waited = &waited
	}
	return out
}

// handleMoves handles GET /cluster/moves.
func (s *service) handleMoves(w http.ResponseWriter, r *http.Request) error {
	query, err := strictQuery(r, "n")
	if err != nil {
		return err
	}
	n, err := intParameter(query.Get("n"), "n", defaultMoves, 1, maxMoves)
	if err != nil {
		return err
	}

	self := s.Cluster.Self()
	out := struct {
		Node     nodeJSON `json:"node"`
		UnderWay int      `json:"underWay"`
		Moves    []Move   `json:"moves"`
	}{Node: nodeJSON{self.ID, self.Addr}}
	out.Moves, out.UnderWay = s.Moves.Last(n)
	WriteJSON(w, http.StatusOK, out)
	return nil
}
