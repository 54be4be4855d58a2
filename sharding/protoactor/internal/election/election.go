package election

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/extensions"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/session"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/internal/wiring/voting"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// service replies with the remaining time of the node's session, as a varint of nanoseconds.
	service remote.Service = "protoactor-session"
	// maxGrace is the time after which an unreachable member can lose its grace period; see protocol.RollTimeout.
	maxGrace = time.Second
	// pollsPerResult is the number of polls during the time for which one result is valid.
	pollsPerResult = 5
	// maxWitnesses is the number of members to poll if the voters are unknown, unless more members may vote.
	maxWitnesses = 9
)

var extensionID = extensions.NextExtensionID() //nolint:gochecknoglobals // constant

// Detector detects elections for one node. It is safe for concurrent use.
type Detector struct {
	// cluster is nil in a test kit, which has no elections.
	cluster   *voting.Elections
	transport remote.Transport
	// validFor is how long the result of a poll is valid. A new leader moves the shards of a silent member after a grace
	// period, so a node that is cut off during an election must stop its actors sooner.
	validFor time.Duration

	mu sync.Mutex
	// ttl estimates the duration of a session as the longest remaining time so far.
	ttl    time.Duration
	polled time.Time
	// until is when the evidence of an election expires.
	until time.Time
}

// Of returns the detector of a node, and creates it if necessary. Call it from Definition.Init.
func Of(local sharding.Local) *Detector {
	registered := local.Actors().Proto().Extensions
	if d, ok := registered.Get(extensionID).(*Detector); ok {
		return d
	}
	_, transport := local.Peers()
	d := &Detector{transport: transport}
	registered.Register(d)
	if m := local.Elections(); m != nil {
		d.cluster, d.validFor = m, min(session.Timing{Renew: m.Renew}.Grace(), maxGrace)*3/4
		transport.Handle(service, d.reply)
	}
	return d
}

// ExtensionID implements extensions.Extension.
func (*Detector) ExtensionID() extensions.ExtensionID { return extensionID }

func (d *Detector) reply(m remote.Message) {
	if m.Reply != nil {
		m.Reply(binary.AppendVarint(nil, int64(time.Until(d.cluster.SessionEnds()))), nil)
	}
}

// DelaysSession reports whether the node has no session, and an election is the likely cause.
func (d *Detector) DelaysSession() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return time.Now().Before(d.until) && !d.cluster.SessionValid()
}

// Poll queries other members if the session is about to expire. It does not block, and must be called frequently.
func (d *Detector) Poll() {
	if d.cluster == nil || !d.claimPoll() {
		return
	}
	voters, _ := d.cluster.Voters()
	witnesses, needed := selectWitnesses(d.cluster.View().Members, voters, d.cluster.MaxVoters)
	others := slices.DeleteFunc(witnesses, func(m member.Member) bool { return m.ID == d.transport.Self().ID })
	needed -= len(witnesses) - len(others)

	sent, confirmed := time.Now(), false
	count := func(reply []byte, err error) {
		d.mu.Lock()
		defer d.mu.Unlock()
		if left, n := binary.Varint(reply); err == nil && n > 0 && time.Duration(left) < d.ttl/2 {
			needed--
			confirmed = true
		} else if failure, ok := errors.AsType[*remote.Error](err); ok && failure.Code == remote.CodeNoService {
			needed-- // a node without actors is reachable, but does not report its session
		}
		if until := sent.Add(d.validFor); confirmed && needed <= 0 && until.After(d.until) {
			d.until = until
		}
	}
	for _, m := range others {
		// An unreachable member is not counted.
		_ = d.transport.Lane(m.Node, remote.Control).Post(remote.Post{Service: service, Deadline: sent.Add(time.Second), Done: count})
	}
}

// selectWitnesses returns the members to poll, and how many of them must respond to rule out a leader behind a
// partition. If the voters are unknown, a majority of the members proves too little, so only one may be missing.
func selectWitnesses(members []member.Member, voters []member.NodeID, maxVoters int) (witnesses []member.Member, needed int) {
	witnesses = slices.Clone(members)
	if len(voters) > 0 {
		return slices.DeleteFunc(witnesses, func(m member.Member) bool { return !slices.Contains(voters, m.ID) }), len(voters)/2 + 1
	}
	witnesses = slices.DeleteFunc(witnesses, func(m member.Member) bool { return m.Status != member.Up && m.Status != member.Leaving })
	slices.SortFunc(witnesses, func(a, b member.Member) int { return cmp.Compare(a.JoinedAt, b.JoinedAt) })
	witnesses = witnesses[:min(len(witnesses), max(maxWitnesses, maxVoters))]
	return witnesses, max(len(witnesses)/2+1, len(witnesses)-1)
}

// claimPoll reports whether it is time to poll, and if so records the poll.
func (d *Detector) claimPoll() bool {
	now := time.Now()
	left := d.cluster.SessionEnds().Sub(now)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ttl = max(d.ttl, left)
	if d.ttl == 0 || left > d.ttl/3 || now.Sub(d.polled) < d.validFor/pollsPerResult {
		return false
	}
	d.polled = now
	return true
}
