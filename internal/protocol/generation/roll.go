package generation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/sbr"
)

// Log describes how up to date a node is. Term and Index identify the last entry in its raft
// log, and Applied is the index of its table. A node that is not a raft server sets only
// Applied.
type Log struct{ Term, Index, Applied uint64 }

// Compare orders logs from least to most up to date.
func (l Log) Compare(o Log) int {
	return cmp.Or(cmp.Compare(l.Term, o.Term), cmp.Compare(l.Index, o.Index), cmp.Compare(l.Applied, o.Applied))
}

// Answer is a node's reply to a roll call, in which one node requests the state of the others.
type Answer struct {
	Node member.Node
	// Generation is the node's generation, or 0 if it has none.
	Generation uint64
	// Served means that the node holds a session, so a leader had a quorum less than
	// one session TTL ago.
	Served bool
	// Leader is the leader known to the node, and Term the leader's term.
	Leader member.Node
	Term   uint64
	// Knows is set if the node's table lists the caller as a member that is not down.
	Knows bool
	// Promised means that the node will never take part in Generation again, so its Log
	// is final.
	Promised bool
	Log      Log
	// Dead lists the members that the node knows to be dead.
	Dead []member.NodeID
	// Heard is set if the node has heard from a leader of Generation, or has been one. Age is the
	// time since then, on the node's clock.
	Heard bool
	Age   time.Duration
	// Leaving means that the node is shutting down. The table may not show that yet.
	Leaving bool
}

// Situation is the input to [Decide]. It describes a node that has no session, or whose
// generation can no longer form a quorum.
type Situation struct {
	// Own is this node's state. Own.Served is set if its session is still valid.
	Own Answer
	// Joined is the generation that the node takes part in. It is above Own.Generation
	// until the table of that generation arrives.
	Joined uint64
	// Members lists the members in the node's table.
	Members []member.Member
	// Row is the claim row. Without a store, it is derived from the raft configuration.
	Row Row
	// Store is set if the cluster has a store, and therefore a claim row.
	Store bool
	// Answers are the other nodes' replies to the last roll call.
	Answers []Answer
	// Dead lists the members that are proved dead.
	Dead []member.NodeID
	// Refusing lists the members that refuse connections, if refusals are trusted. A claim relies
	// on their deaths only if Quiet is set or there is no store.
	Refusing []member.NodeID
	// Quiet means that the store confirms that the voters of Row are silent. See [Silence].
	Quiet bool
	// Leaving means that this node has started to leave the cluster. It never claims a generation.
	Leaving bool
	// Strategy is the split-brain strategy. The default is keep-majority.
	Strategy sbr.Strategy
	// Idle means that no leader has renewed the lease on the row since this node lost its
	// session, and Lapsed that the lease has expired. See [Watch].
	Idle, Lapsed bool
	// Alone is how long the node has had no session. Forcing and Hopeless are how long the [Step]
	// fields with those names have been set. Each restarts after an interruption.
	Alone, Forcing, Hopeless time.Duration
	// Patience holds the time limits.
	Patience Patience
}

// Patience limits how long a node without a session waits.
type Patience struct {
	// Lost limits the wait for a leader, or for a successor to collect promises and claim the row.
	// The node stops when it expires.
	Lost time.Duration
	// Hopeless limits the wait when too many voters have died to elect a leader, and the node may
	// not claim a generation. Waiting can still succeed if a leader has reduced the voter set
	// without this node's knowledge.
	Hopeless time.Duration
	// Behind limits the wait for a message from a newer generation that appears in the row. The
	// node stops when it expires.
	Behind time.Duration
}

// Action is the kind of a [Step].
type Action uint8

// Actions.
const (
	// Wait repeats the roll call after a delay.
	Wait Action = iota
	// Follow joins the leader of a newer generation that lists this node as a member.
	Follow
	// Promise leaves this generation permanently, and asks the nodes that replied to do the same.
	Promise
	// Form claims the next generation on the row and starts it from this node's log.
	Form
	// Stand starts an election without waiting for raft's timeouts. It is chosen if a quorum is
	// reachable, no node has a session, and this node has the most up-to-date log.
	Stand
	// GiveUp stops the node and reports the reason.
	GiveUp
	// Superseded stops the node because a newer generation runs without it.
	Superseded
)

// String returns the name of the action.
func (a Action) String() string {
	switch a {
	case Wait:
		return "wait"
	case Follow:
		return "follow"
	case Promise:
		return "promise"
	case Form:
		return "form"
	case Stand:
		return "stand"
	case GiveUp:
		return "give up"
	case Superseded:
		return "superseded"
	}
	return fmt.Sprintf("action(%d)", uint8(a))
}

// Step is a node's next action and the reason for it.
type Step struct {
	Action Action
	// Leader and Generation identify the leader to follow.
	Leader     member.Node
	Term       uint64
	Generation uint64
	// Ask lists the nodes to ask for a promise.
	Ask []member.Node
	// Confirmed is the minimum time since the old generation last confirmed a session. It is
	// negative if the generation never confirmed one, and 0 if Lossy is set.
	Confirmed time.Duration
	// Lossy means that the last commits may be missing, so no session is granted before
	// those of the old generation have expired.
	Lossy bool
	// Forcing is set if the strategy allows this side to claim a generation. The caller tracks the
	// duration in Situation.Forcing.
	Forcing bool
	// Hopeless is set if this side has no way to continue. The caller tracks the duration in
	// Situation.Hopeless.
	Hopeless bool
	// Leased means that this side may continue when the lease on the row has expired. That
	// wait is not limited by Patience.
	Leased bool
	Reason string
}

// Decide returns the next step of a node without a session.
func Decide(s Situation) Step {
	if step, ok := s.stepForNewerGeneration(); ok {
		return step
	}

	// A running node can appear to refuse connections. If the outcome depends on refusals and there is a store, they count
	// as deaths only after the row has confirmed the silence.
	if len(s.Refusing) > 0 && (s.Quiet || !s.Store || !s.RestsOnRefusals()) {
		s.Dead = slices.Concat(s.Dead, s.Refusing)
	}

	here := s.ownGenerationAnswers()
	ids := idsOf(here)
	// Linear searches are sufficient, because these functions are called only for voters.
	isHere := func(id member.NodeID) bool { return slices.Contains(ids, id) }
	isDead := func(id member.NodeID) bool { return !isHere(id) && slices.Contains(s.Dead, id) }
	elsewhere := func(n member.Node) bool { return !isHere(n.ID) && !isDead(n.ID) }

	// An ordinary election is preferred to a new generation. It needs a majority of every registered set of voters, and is
	// not attempted once a node has promised to leave.
	quorumHere := true
	for _, voters := range s.Row.Sets() {
		n := 0
		for _, v := range voters {
			if isHere(v.ID) || s.hasJustJoined(v.ID) {
				n++
			}
		}
		quorumHere = quorumHere && n >= len(voters)/2+1
	}
	promised := s.Own.Promised || slices.ContainsFunc(here, func(a Answer) bool { return a.Promised })
	if quorumHere && !promised && !s.Row.Empty() {
		step := s.giveUpAfter(s.Patience.Lost, "a quorum of the voters answers: one of them will be elected", false)
		if step.Action == Wait && s.shouldStand(here) {
			step.Action = Stand
		}
		return step
	}

	// Voters that this node cannot reach may still have a leader. A session on any reachable node is a sign of that.
	if contested := slices.ContainsFunc(s.Row.Registered(), elsewhere); contested && !promised {
		for _, a := range here {
			if a.Served {
				return s.giveUpAfter(s.Patience.Lost, fmt.Sprintf("%s still holds a session, so there may be a leader", a.Node), false)
			}
		}
	}

	j := sbr.Judge(s.Strategy, s.side(ids))
	why := j.String()
	switch j.Verdict {
	case sbr.MayForce:
		if s.Forcing < j.After {
			return Step{Action: Wait, Forcing: true, Reason: why}
		}
		return s.stepTowardClaim(here, j.Lossy, why)
	case sbr.Stop, sbr.Continue:
		if j.Reason.Rule == sbr.RuleOtherQuorum && s.Row.Lossy && s.Idle {
			return Step{Action: Wait, Leased: true, Reason: why + ", unless the lease on the claim expires first"}
		}
	}

	// Check whether too many voters are dead for the others to form a quorum.
	if s.Row.Over(isDead) && !s.Row.Empty() {
		return s.giveUpAfter(s.Patience.Hopeless, why, true)
	}
	return s.giveUpAfter(s.Patience.Lost, why, false)
}

// hasJustJoined reports whether a voter of this generation has replied from an earlier one. A member is promoted only after
// it has joined, so either its reply is older than that, or it has not received the table yet. It can vote in both cases.
func (s Situation) hasJustJoined(voter member.NodeID) bool {
	return s.Row.Generation == s.Own.Generation &&
		slices.ContainsFunc(s.Answers, func(a Answer) bool { return a.Node.ID == voter && a.Generation < s.Own.Generation })
}

// RestsOnRefusals reports whether the generation is over only if the refusing members are really
// dead. It is false if promises and proved deaths are sufficient, as for one of two voters.
func (s Situation) RestsOnRefusals() bool {
	if len(s.Refusing) == 0 {
		return false
	}
	here := idsOf(s.ownGenerationAnswers())
	out := func(id member.NodeID) bool { return slices.Contains(here, id) || slices.Contains(s.Dead, id) }
	return !s.Row.Over(out) && s.Row.Over(func(id member.NodeID) bool { return out(id) || slices.Contains(s.Refusing, id) })
}

// stepForNewerGeneration returns the step for when a newer generation exists.
func (s Situation) stepForNewerGeneration() (Step, bool) {
	var best *Answer
	own := max(s.Own.Generation, s.Joined)
	for i, a := range s.Answers {
		// Prefer the newest generation and, within it, a reply that lists this node as a member.
		if a.Generation > own && (best == nil || a.Generation > best.Generation || (a.Generation == best.Generation && !best.Knows)) {
			best = &s.Answers[i]
		}
	}

	switch {
	case best != nil && best.Knows && best.Leader.ID != "":
		return Step{
			Action: Follow, Leader: best.Leader, Term: best.Term, Generation: best.Generation,
			Reason: fmt.Sprintf("%s is in generation %d, of which this node is a member", best.Node, best.Generation),
		}, true
	case best != nil && !best.Knows:
		return Step{Action: Superseded, Reason: fmt.Sprintf("%s is in generation %d, of which this node is not a member", best.Node, best.Generation)}, true
	case best != nil || s.Row.Generation > s.Own.Generation || own > s.Own.Generation:
		reason := fmt.Sprintf("the store says that %s formed generation %d", s.Row.Owner, s.Row.Generation)
		if own > s.Own.Generation && own >= s.Row.Generation {
			reason = fmt.Sprintf("generation %d, in which this node takes part, has not sent its table", own)
		}
		// Measure from the first read of the newer row, because this node may have lost its session
		// long ago and only just enabled the claim with its promise. The second condition limits the
		// total wait.
		if s.Hopeless >= s.Patience.Behind || s.Alone >= s.Patience.Lost+s.Patience.Behind {
			return Step{Action: Superseded, Hopeless: true, Reason: reason + ", and it does not answer"}, true
		}
		return Step{Action: Wait, Hopeless: true, Reason: reason}, true
	}
	return Step{}, false
}

// ownGenerationAnswers returns the replies from this generation, starting with this node's own.
func (s Situation) ownGenerationAnswers() []Answer {
	here := append(make([]Answer, 0, 1+len(s.Answers)), s.Own)
	for _, a := range s.Answers {
		if a.Generation == s.Own.Generation && a.Node.ID != s.Own.Node.ID {
			here = append(here, a)
		}
	}
	return here
}

func (s Situation) side(here []member.NodeID) sbr.Side {
	side := sbr.Side{
		Voters: IDs(s.Row.Voters), Here: here, Dead: s.Dead, Store: s.Store, AllowLossy: s.Row.Lossy,
		Abdicated: s.Row.Abdicated, Lapsed: s.Lapsed && s.Row.Lossy,
	}
	if s.Row.Changing {
		side.NextVoters = IDs(s.Row.Next)
	}
	side.Members = make([]sbr.Member, 0, len(s.Members))
	for _, m := range s.Members {
		if m.Status != member.Down { // the resolver has decided about them
			side.Members = append(side.Members, sbr.Member{Member: m})
		}
	}
	return side
}

// stepTowardClaim returns the next step towards a claim. First, all reachable nodes promise. Then the
// node with the most up-to-date log claims the row, excluding nodes that are leaving.
func (s Situation) stepTowardClaim(here []Answer, lossy bool, why string) Step {
	staying := s.withoutLeaving(here)
	if len(staying) == 0 {
		return Step{Action: GiveUp, Reason: "this node is leaving, so it does not claim the next generation: " + why}
	}

	var missing []member.Node
	for _, a := range here {
		if !a.Promised {
			missing = append(missing, a.Node)
		}
	}

	// A promise is irrevocable. If a leader continues without a node that has promised, that node
	// must restart.
	overdue := s.Forcing >= s.Patience.Lost
	if len(missing) > 0 && overdue {
		return Step{Action: GiveUp, Forcing: true, Reason: fmt.Sprintf("%s has not promised to leave the generation after %v", missing[0], s.Forcing)}
	}
	if len(missing) > 0 {
		return Step{Action: Promise, Ask: missing, Forcing: true, Reason: why}
	}

	// All reachable nodes have promised, so their logs are final and can be compared.
	freshest := freshestOf(staying)
	best := freshestOf(here).Log
	behind := freshest.Log.Term != best.Term || freshest.Log.Index != best.Index // a leaving node has more entries
	lossy = lossy || behind
	if freshest.Log.Applied == 0 || (behind && !s.Row.Lossy) {
		step := s.giveUpAfter(s.Patience.Hopeless, "no node here has the table with all commits and stays in the cluster", true)
		step.Forcing = true
		return step
	}

	if freshest.Node.ID != s.Own.Node.ID {
		step := s.giveUpAfter(s.Patience.Lost, fmt.Sprintf("%s has the most up-to-date log and claims the next generation", freshest.Node), false)
		step.Forcing = true
		return step
	}

	if overdue {
		return Step{Action: GiveUp, Forcing: true, Reason: fmt.Sprintf("the next generation could not be claimed within %v", s.Forcing)}
	}
	step := Step{Action: Form, Lossy: lossy, Forcing: true, Reason: why}
	if !lossy {
		step.Confirmed = sessionFloorAge(here)
	}
	return step
}

// withoutLeaving returns the replies of the nodes that are not leaving.
func (s Situation) withoutLeaving(here []Answer) []Answer {
	leaving := map[member.NodeID]bool{s.Own.Node.ID: s.Leaving}
	for _, m := range s.Members {
		if m.Status == member.Leaving || m.Status == member.Exiting {
			leaving[m.ID] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(here), func(a Answer) bool { return a.Leaving || leaving[a.Node.ID] })
}

// shouldStand reports whether this node should start an election. It should if no reachable
// node has a session and it has the most up-to-date log among the reachable voters.
func (s Situation) shouldStand(here []Answer) bool {
	voters := IDs(s.Row.Registered())
	var votes []Answer
	for _, a := range here {
		if a.Served {
			return false
		}
		if slices.Contains(voters, a.Node.ID) {
			votes = append(votes, a)
		}
	}
	return len(votes) > 0 && freshestOf(votes).Node.ID == s.Own.Node.ID
}

func freshestOf(answers []Answer) Answer {
	return slices.MaxFunc(answers, func(a, b Answer) int {
		return cmp.Or(a.Log.Compare(b.Log), member.CompareAddr(b.Node.Addr, a.Node.Addr), strings.Compare(string(b.Node.ID), string(a.Node.ID)))
	})
}

// sessionFloorAge returns the age of the session floor of a lossless claim. Every quorum of the old generation included
// one of the nodes that replied. Each confirmation therefore required one of them to hear from the leader or to be the
// leader.
func sessionFloorAge(here []Answer) time.Duration {
	age := time.Duration(-1)
	for _, a := range here {
		if a.Heard && (age < 0 || a.Age < age) {
			age = a.Age
		}
	}
	return age
}

func (s Situation) giveUpAfter(patience time.Duration, why string, hopeless bool) Step {
	waited := s.Alone
	if hopeless {
		waited = s.Hopeless
	}
	step := Step{Action: Wait, Hopeless: hopeless, Reason: why}
	if waited >= patience {
		step.Action = GiveUp
	}
	return step
}

func idsOf(answers []Answer) []member.NodeID {
	out := make([]member.NodeID, len(answers))
	for i := range answers {
		out[i] = answers[i].Node.ID
	}
	return out
}
