package protocol

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/protocol/session"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/protocol/voters"
)

var timing = session.Timing{TTL: 3 * time.Second, Renew: 500 * time.Millisecond, StableAfter: 5 * time.Second}

// bench runs one machine at chosen times.
type bench struct {
	t     *testing.T
	m     Machine
	facts *Facts
	next  time.Time
}

func newBench(t *testing.T, ids ...member.NodeID) *bench {
	t.Helper()
	tb := table.New()
	index := uint64(0)
	apply := func(c table.Command) {
		index++
		if _, err := tb.Apply(index, c); err != nil {
			t.Fatalf("apply %T: %v", c, err)
		}
	}
	var servers []voters.Server
	for i, id := range ids {
		m := member.Member{Node: member.Node{ID: id, Addr: string(id) + ":1"}}
		if i == 0 {
			apply(table.Form{Generation: 1, Types: map[string]int{"account": len(ids)}, Member: m})
		} else {
			apply(table.Join{Member: m})
		}
		apply(table.SetStatus{ID: id, Status: member.Up})
		apply(table.Place{Ops: []placement.Op{{Kind: placement.Assign, Key: placement.Key{Type: "account", Shard: i}, Node: id}}})
		servers = append(servers, voters.Server{Node: m.Node, Voter: true})
	}

	return &bench{t: t, facts: &Facts{
		Now: time.Unix(1000, 0), Table: tb, Leader: member.Node{ID: "a"}, Raft: &fakeRaft{servers, 9},
		Applied: func(uint64) time.Time { return time.Time{} },
	}}
}

// fakeRaft has a configuration since entry 5 of its log.
type fakeRaft struct {
	servers   []voters.Server
	committed uint64
}

func (r *fakeRaft) Servers() []voters.Server { return r.servers }
func (*fakeRaft) ServersSince() uint64       { return 5 }
func (r *fakeRaft) Committed() uint64        { return r.committed }
func (*fakeRaft) Term() uint64               { return 3 }
func (*fakeRaft) Standing() (_, _ bool)      { return false, false }
func (*fakeRaft) Contact() time.Time         { return time.Time{} }

// leader starts a term of member a, whose floor is known.
func (b *bench) leader() {
	r := Rules{
		Self: "a", Generation: &Generation{Number: 1}, Sessions: timing, LostAfter: 13 * time.Second,
	}
	l := NewLeader(r, b.facts.Now)
	b.m = l
	b.knowFloor(b.step(Tick{}))
}

// knowFloor has all voters say that they have never heard an earlier leader.
func (b *bench) knowFloor(asked []Effect) (out []Effect) {
	b.t.Helper()
	for _, e := range of[AskFloor](asked) {
		out = append(out, b.step(FloorHeard{Ref: e.Ref})...)
	}
	return out
}

// step gives the machine an event. No machine may want a tick at once.
func (b *bench) step(e Event) []Effect {
	b.t.Helper()
	var out []Effect
	out, b.next = Step(b.m, b.facts, e)
	for _, e := range out {
		if f, ok := e.(Fault); ok {
			b.t.Fatal(f.Text)
		}
	}
	return slices.Clone(out)
}

// pass ticks the machine until d has passed, and returns all effects.
func (b *bench) pass(d time.Duration) (out []Effect) {
	b.t.Helper()
	for end := b.facts.Now.Add(d); ; {
		if b.next.After(end) {
			b.facts.Now = end
			return out
		}
		b.facts.Now = b.next
		out = append(out, b.step(Tick{})...)
	}
}

// of returns the effects of one type.
func of[E Effect](all []Effect) (out []E) {
	for _, e := range all {
		if e, ok := e.(E); ok {
			out = append(out, e)
		}
	}
	return out
}

// renew makes members renew, and returns how they are answered when commits have covered
// all of them.
func (b *bench) renew(ids ...member.NodeID) map[member.NodeID]Reply {
	b.t.Helper()
	var out []Effect
	for _, id := range ids {
		out = append(out, b.step(Requested{Renewal: Renewal{ID: id, Generation: 1}, From: id})...)
	}

	answers := map[member.NodeID]Reply{}
	for len(answers) < len(ids) {
		for _, c := range of[Commit](out) {
			if c.Cmd != nil {
				continue
			}
			for _, confirmed := range of[Confirm](b.step(Committed{c.Ref, Applied})) {
				for _, a := range confirmed.Answers {
					answers[a.From.(member.NodeID)] = a.Reply //nolint:errcheck,forcetypeassert // it is set above
				}
			}
		}
		out = b.pass(confirmEvery)
	}
	return answers
}

// ends returns the command that ends the session of a member, and its Ref.
func ends(all []Effect, id member.NodeID) (ref Ref, cmd table.Command) {
	for _, c := range of[Commit](all) {
		if c.Cmd == (table.Expire{ID: id}) || c.Cmd == (table.SetStatus{ID: id, Status: member.Down}) {
			return c.Ref, c.Cmd
		}
	}
	return 0, nil
}

func TestExcessiveTicksAreThrottled(t *testing.T) {
	now := time.Unix(1000, 0)
	out, next := Step(busyMachine{now}, &Facts{Now: now}, Tick{})
	if len(of[Fault](out)) != 1 || !next.Equal(now.Add(faultInterval)) {
		t.Errorf("got %v and a tick after %v, want a fault and a tick after %v", out, next.Sub(now), faultInterval)
	}
}

// busyMachine wants its next tick immediately.
type busyMachine struct{ now time.Time }

func (busyMachine) Step(*Facts, Event) []Effect { return nil }
func (b busyMachine) Next() time.Time           { return b.now }

func TestSessionCountsFromRequest(t *testing.T) {
	b := newBench(t, "a", "b")
	s := NewSession("b", &Generation{Number: 1}, timing, b.facts.Now)
	b.m = s
	sent := b.facts.Now
	ask := of[Ask](b.step(Tick{}))
	if len(ask) != 1 || ask[0].To.ID != "a" {
		t.Fatalf("got %v, want a request to the leader", ask)
	}

	later := of[Ask](b.pass(2 * time.Second))
	if len(later) < 3 {
		t.Errorf("got %d requests in 2s without an answer, want one each %v", len(later), s.ReplyTimeout())
	}
	b.step(Answered{Ref: ask[0].Ref, Reply: Reply{OK: true}})
	if want := sent.Add(timing.TTL); !s.Until().Equal(want) {
		t.Errorf("got a session until %v, want %v: TTL after the request", s.Until(), want)
	}

	b.step(Answered{Ref: later[0].Ref, Lost: true})
	b.step(Answered{Ref: ask[0].Ref, Reply: Reply{OK: true}})
	if !s.Until().Equal(sent.Add(timing.TTL)) {
		t.Error("a lost or repeated answer changed the session")
	}
}

func TestSessionWaitsUntilTableShowsItsLastEnd(t *testing.T) {
	b := newBench(t, "a", "b")
	s := NewSession("b", &Generation{Number: 1}, timing, b.facts.Now)
	b.m = s
	ask, sent := of[Ask](b.step(Tick{}))[0], b.facts.Now
	expired := b.facts.Table.Index + 1
	await := of[Await](b.step(Answered{Ref: ask.Ref, Reply: Reply{OK: true, Expired: expired}}))
	if len(await) != 1 || await[0].Index != expired || !s.Until().IsZero() {
		t.Fatalf("got %v and a session until %v, want none before index %d", await, s.Until(), expired)
	}
	b.step(Done{Ref: await[0].Ref, OK: true})
	if !s.Until().Equal(sent.Add(timing.TTL)) {
		t.Errorf("got a session until %v, want TTL after the request", s.Until())
	}
}

// Nodes that disagree on the leader redirect a member in a loop.
func TestRedirectsDoNotMakeSessionSpin(t *testing.T) {
	b := newBench(t, "a", "b", "c")
	b.m = NewSession("c", &Generation{Number: 1}, timing, b.facts.Now)
	asked := of[Ask](b.step(Tick{}))
	for i, end := 0, b.facts.Now.Add(time.Second); b.facts.Now.Before(end); i++ {
		b.facts.Leader.ID = []member.NodeID{"a", "b"}[i%2]
		out := b.step(Answered{Ref: asked[len(asked)-1].Ref, Reply: Reply{NotLeader: true}})
		out = append(out, b.step(LeaderKnown{b.facts.Leader.ID})...)
		for len(of[Ask](out)) == 0 {
			out = append(out, b.pass(time.Millisecond)...)
		}
		asked = append(asked, of[Ask](out)...)
	}
	if most := int(50*time.Second/timing.Renew) + maxImmediateRetries + 1; len(asked) > most {
		t.Errorf("got %d requests in a second, want at most %d", len(asked), most)
	}
}

func TestUnknownNodeIsNotifiedOnce(t *testing.T) {
	b := newBench(t, "a", "b")
	b.m = NewSession("b", &Generation{Number: 1}, timing, b.facts.Now)
	ask := of[Ask](b.step(Tick{}))[0]
	if out := of[Gone](b.step(Answered{Ref: ask.Ref, Reply: Reply{Gone: true}})); len(out) != 1 {
		t.Fatalf("got %v, want Gone", out)
	}
	if out := append(b.step(Renew{}), b.pass(time.Minute)...); len(out) > 0 {
		t.Errorf("got %v after the membership ended, want nothing", out)
	}
}

func TestRenewalIsConfirmedByLaterCommit(t *testing.T) {
	b := newBench(t, "a", "b", "c")
	b.leader()
	out := b.step(Requested{Renewal: Renewal{ID: "b", Generation: 1}, From: "b"})
	commit := of[Commit](out)
	if len(commit) != 1 || commit[0].Cmd != nil || len(of[Answer](out)) > 0 {
		t.Fatalf("got %v, want one empty commit and no answer yet", out)
	}
	if out := b.step(Requested{Renewal: Renewal{ID: "c", Generation: 1}, From: "c"}); len(out) > 0 {
		t.Fatalf("got %v, want c to wait for the next commit: this one began before it came", out)
	}

	confirm := of[Confirm](b.step(Committed{commit[0].Ref, Applied}))
	if len(confirm) != 1 || len(confirm[0].Answers) != 1 || confirm[0].Answers[0].From != "b" || !confirm[0].Answers[0].OK {
		t.Fatalf("got %+v, want b confirmed alone", confirm)
	}
	second := of[Commit](b.pass(confirmEvery))
	if len(second) != 1 {
		t.Fatalf("got %v, want a commit for c", second)
	}

	lost := of[Answer](b.step(Committed{second[0].Ref, Unknown}))
	if len(lost) != 1 || !lost[0].NotLeader {
		t.Errorf("got %+v when the commit was lost, want c to ask another node", lost)
	}
}

func TestNoRenewalIsConfirmedWhileItsSessionEnds(t *testing.T) {
	for _, outcome := range []Outcome{Applied, Failed, Unknown} {
		b := newBench(t, "a", "b", "c")
		b.leader()
		var out []Effect
		for range 8 {
			b.renew("a", "b")
			out = append(out, b.pass(timing.Renew)...)
		}

		ref, cmd := ends(out, "c")
		if cmd != (table.Expire{ID: "c"}) {
			t.Fatalf("got %v for a silent member, want its session to expire", cmd)
		}
		if _, other := ends(out, "b"); other != nil {
			t.Fatalf("got %v for a member that renews", other)
		}
		if got := b.renew("c")["c"]; got.OK {
			t.Error("a renewal is confirmed while the command that ends the session may be committed")
		}

		b.step(Committed{ref, outcome})
		if got := b.renew("c")["c"]; got.OK != (outcome != Unknown) {
			t.Errorf("outcome %d: got a renewal confirmed %v, want %v", outcome, got.OK, outcome != Unknown)
		}
	}
}

func TestCrashedMemberIsDownedOnce(t *testing.T) {
	b := newBench(t, "a", "b", "c")
	b.leader()
	ref, cmd := ends(b.step(Died{ID: "b", Proof: "refused"}), "b")
	if cmd != (table.SetStatus{ID: "b", Status: member.Down}) {
		t.Fatalf("got %v, want b down", cmd)
	}
	if out := b.step(Died{ID: "b", Proof: "refused"}); len(of[Commit](out)) > 0 {
		t.Errorf("got %v for the second proof, want nothing", out)
	}
	b.step(Committed{ref, Failed})
	if _, again := ends(b.step(Died{ID: "b", Proof: "refused"}), "b"); again == nil {
		t.Error("a member whose downing failed cannot be downed again")
	}
}

func TestSilentMembersWaitForFloor(t *testing.T) {
	b := newBench(t, "a", "b")
	b.m = NewLeader(Rules{Self: "a", Generation: &Generation{Number: 1}, Sessions: timing}, b.facts.Now)
	asked := b.step(Tick{})
	if _, cmd := ends(b.pass(time.Minute), "b"); cmd != nil {
		t.Errorf("got %v before it is known until when earlier leaders confirmed sessions", cmd)
	}
	if _, cmd := ends(b.knowFloor(asked), "b"); cmd == nil {
		t.Error("got no expiry at once when that is known")
	}
}

func TestFinishedTermRepliesToAllRenewals(t *testing.T) {
	b := newBench(t, "a", "b", "c")
	b.leader()
	first := of[Commit](b.step(Requested{Renewal: Renewal{ID: "b", Generation: 1}, From: "b"}))[0]
	b.step(Requested{Renewal: Renewal{ID: "c", Generation: 1}, From: "c"})
	out := b.step(TermOver{})
	out = append(out, b.step(Committed{Ref: first.Ref})...)
	out = append(out, b.step(Requested{Renewal: Renewal{ID: "a", Generation: 1}, From: "a"})...)
	var told []any
	for _, a := range of[Answer](out) {
		if a.NotLeader {
			told = append(told, a.From)
		}
	}

	if !slices.Equal(told, []any{"c", "b", "a"}) {
		t.Errorf("got %v told to ask another node, want c, b and a", told)
	}
	if out := b.pass(time.Minute); len(out) > 0 {
		t.Errorf("got %v after the term", out)
	}
}

// A command whose outcome is unknown may still be committed, and then moves the member's shards.
func TestRenewalRefusedWhileExpiryInDoubt(t *testing.T) {
	for outcome, want := range map[Outcome]bool{Failed: true, Unknown: false} {
		b := newBench(t, "a", "b", "c")
		b.leader()
		ref, _ := ends(b.step(Died{ID: "b", Proof: "refused"}), "b")
		b.step(Committed{ref, outcome})
		barrier := of[Commit](b.step(Requested{Renewal: Renewal{ID: "b", Generation: 1}, From: "b"}))[0]
		answers := of[Confirm](b.step(Committed{barrier.Ref, Applied}))[0].Answers
		if got := answers[0].Reply; got.OK != want {
			t.Errorf("after the outcome %v: got %+v, want OK to be %v", outcome, got, want)
		}
	}
}

// The leader loses its vote to a back end. If that back end ran an earlier release and became the leader, it would
// give up its own vote, and pass the leadership back.
func TestSuccessorHasUndisputedVote(t *testing.T) {
	b := newBench(t, "b", "c", "a")
	back := member.Member{Node: member.Node{ID: "d", Addr: "d:1"}, Roles: []string{"back"}}
	for _, c := range []table.Command{table.Join{Member: back}, table.SetStatus{ID: "d", Status: member.Up}} {
		if _, err := b.facts.Table.Apply(b.facts.Table.Index+1, c); err != nil {
			t.Fatal(err)
		}
	}
	b.facts.Raft = &fakeRaft{servers: append([]voters.Server{{Node: back.Node, Voter: true}}, b.facts.Raft.Servers()...)}
	l := NewLeader(Rules{Self: "a", Generation: &Generation{Number: 1}, Sessions: timing, Voters: voters.Rule{Role: "back"}}, b.facts.Now)
	if got, _ := l.Successor(b.facts); got.ID != "b" {
		t.Errorf("got the successor %q, want b", got.ID)
	}
}
