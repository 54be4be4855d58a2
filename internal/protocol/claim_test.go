package protocol

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/generation"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/protocol/voters"
)

// world carries out what a leader wants, at once.
type world struct {
	*bench
	raft *fakeRaft
	row  generation.Row
	away bool // the store does not answer
	// lastAnswer: it stops answering after the next write that promises a lease.
	lastAnswer bool
	log        []Effect
}

// leads starts the first term of a, which votes alone, beside other members.
func leads(t *testing.T, others ...member.NodeID) *world {
	t.Helper()
	b := newBench(t, append([]member.NodeID{"a"}, others...)...)
	w := &world{bench: b, raft: b.facts.Raft.(*fakeRaft)} //nolint:errcheck,forcetypeassert // newBench sets it
	w.raft.servers = w.raft.servers[:1]
	w.row = generation.Row{Generation: 1, Owner: "a@a:1", Voters: Voting(w.raft.servers)}
	own := &Generation{Number: 1, Lasts: time.Minute}
	own.Lease.Touched(b.facts.Now, time.Minute)
	b.m = NewLeader(Rules{Self: "a", Generation: own, Sessions: timing, LostAfter: 13 * time.Second, Store: true}, b.facts.Now)
	w.carryOut(w.step(Tick{}))
	return w
}

func (w *world) carryOut(out []Effect) {
	for ; len(out) > 0; out = out[1:] {
		w.log = append(w.log, out[0])
		switch e := out[0].(type) {
		case AskFloor:
			out = append(out, w.step(FloorHeard{Ref: e.Ref})...)
		case Commit:
			out = append(out, w.step(Committed{e.Ref, Applied})...)
		case ReadClaim:
			out = append(out, w.step(ClaimRead{Ref: e.Ref, Row: w.row, OK: !w.away})...)
		case SwapClaim:
			ok := !w.away && w.row.Version == e.Old
			if ok {
				w.row, w.row.Version = e.Next, e.Old+1
			}
			if ok && w.lastAnswer && e.Next.Lease > 0 {
				ok, w.away = false, true
			}
			out = append(out, w.step(Done{e.Ref, ok})...)
		case Change:
			w.raft.servers = slices.DeleteFunc(slices.Clone(w.raft.servers), func(s voters.Server) bool { return s.ID == e.Step.Node.ID })
			if e.Step.Kind != voters.Remove {
				w.raft.servers = append(w.raft.servers, voters.Server{Node: e.Step.Node, Voter: e.Step.Kind == voters.Promote})
			}
			out = append(out, w.step(Done{e.Ref, true})...)
		}
	}
}

// live lets time pass, in which these members renew their sessions.
func (w *world) live(d time.Duration, r Renewal, ids ...member.NodeID) {
	for end := w.facts.Now.Add(d); w.facts.Now.Before(end); {
		for _, r.ID = range ids {
			r.Generation = 1
			w.carryOut(w.step(Requested{Renewal: r}))
		}
		w.carryOut(w.pass(timing.Renew))
	}
}

func (w *world) votes() []member.NodeID { return generation.IDs(Voting(w.raft.servers)) }

func TestVotersAreRegisteredBeforeTheyChange(t *testing.T) {
	w := leads(t, "b", "c")
	w.live(5*time.Second, Renewal{RaftIndex: 9, Lease: time.Minute}, "a", "b", "c")
	if got := w.votes(); !slices.Equal(got, []member.NodeID{"a", "b", "c"}) {
		t.Fatalf("got voters %v, want all three", got)
	}

	var shown generation.Row
	changes := 0
	for _, e := range w.log {
		switch e := e.(type) {
		case SwapClaim:
			shown = e.Next
		case Change:
			if e.Step.Kind == voters.Promote {
				changes++
				if !shown.Changing || !slices.Contains(shown.Next, e.Step.Node) || shown.Since != w.raft.ServersSince() {
					t.Errorf("%s gets a vote while the claim says %+v", e.Step.Node, shown)
				}
			}
		}
	}

	if changes != 2 || w.row.Changing || !slices.Equal(generation.IDs(w.row.Voters), w.votes()) {
		t.Errorf("got %d changes and the claim %+v, want 2 and the present voters", changes, w.row)
	}
}

// Without the vote of b, which is down and answers, the leader could not remove c.
func TestDeadVotersAreRemovedFirst(t *testing.T) {
	w := leads(t, "b", "c")
	w.live(5*time.Second, Renewal{RaftIndex: 9, Lease: time.Minute}, "a", "b", "c")
	down := func(id member.NodeID) {
		if _, err := w.facts.Table.Apply(w.facts.Table.Index+1, table.SetStatus{ID: id, Status: member.Down}); err != nil {
			t.Fatal(err)
		}
	}
	down("b")
	w.log = nil
	w.carryOut(w.step(Died{ID: "c", Proof: "refused"}))
	w.carryOut(w.pass(time.Second))
	if got := of[Change](w.log); len(got) > 0 {
		t.Errorf("got %v before the table shows c as down", got)
	}

	down("c")
	w.carryOut(w.pass(time.Second))
	if got := of[Change](w.log); len(got) != 2 || got[0].Step.Node.ID != "c" || got[1].Step.Node.ID != "b" {
		t.Errorf("got %v, want c removed before b", got)
	}
}

func TestDeposedLeaderDoesNotWriteClaim(t *testing.T) {
	w := leads(t)
	read := of[ReadClaim](w.pass(time.Minute / writesPerLease))
	if len(read) != 1 {
		t.Fatalf("got %v, want the claim read when its lease is due", read)
	}
	commit := of[Commit](w.step(ClaimRead{Ref: read[0].Ref, Row: w.row, OK: true}))
	if len(commit) != 1 || commit[0].Cmd != nil {
		t.Fatalf("got %v, want proof that this node still leads", commit)
	}
	out := append(w.step(Committed{commit[0].Ref, Unknown}), w.pass(retryInterval/2)...)
	if swap := of[SwapClaim](out); len(swap) > 0 {
		t.Errorf("got %v although another node may lead", swap)
	}
}

// A voter whose log falls behind for minutes must not end the sessions of all others.
func TestLeaseIsRenewedWhileVoterCatchesUp(t *testing.T) {
	w := leads(t, "b")
	w.raft.committed = 1000
	w.live(2*time.Minute, Renewal{RaftIndex: 9, Lease: time.Minute}, "a", "b")
	if got := w.votes(); !slices.Equal(got, []member.NodeID{"a"}) {
		t.Fatalf("got voters %v, want a alone", got)
	}
	if !w.renew("a")["a"].OK {
		t.Error("no session is confirmed any more")
	}
}

// The claim promises a lease only if all voters honor it.
func TestClaimLeaseRequiresAllVoters(t *testing.T) {
	w := leads(t, "b")
	w.live(10*time.Second, Renewal{RaftIndex: 9}, "a", "b")
	if len(w.votes()) != 2 || w.row.Lease != 0 {
		t.Fatalf("got voters %v and a lease of %v, want two and none: b knows of no lease", w.votes(), w.row.Lease)
	}

	w.away = true
	w.live(2*time.Minute, Renewal{RaftIndex: 9}, "a", "b")
	if !w.renew("a")["a"].OK {
		t.Error("no session is confirmed without the store, although the claim promises no lease")
	}

	// b is updated, so the claim promises a lease. The store writes that, and its answer and
	// all later ones are lost.
	w.away, w.lastAnswer = false, true
	w.live(time.Minute+10*time.Second, Renewal{RaftIndex: 9, Lease: time.Minute}, "a", "b")
	if w.row.Lease != time.Minute {
		t.Fatalf("got a lease of %v, want one", w.row.Lease)
	}
	if w.renew("a")["a"].OK {
		t.Error("a session is confirmed after the lease that the claim promises")
	}
}

func TestLeaderWithoutStoreHandsOver(t *testing.T) {
	w := leads(t, "b", "c")
	w.live(5*time.Second, Renewal{RaftIndex: 9, Lease: time.Minute}, "a", "b", "c")
	w.away = true
	w.log = nil
	w.live(25*time.Second, Renewal{RaftIndex: 9, Lease: time.Minute}, "a", "b", "c")
	if got := of[Transfer](w.log); len(got) > 0 {
		t.Errorf("got %v with more than half of the lease left", got)
	}
	w.live(15*time.Second, Renewal{RaftIndex: 9, Lease: time.Minute}, "a", "b")
	if got := of[Transfer](w.log); len(got) != 1 || got[0].To.ID != "b" {
		t.Errorf("got %v, want the leadership handed over to b, which renews its session", got)
	}
}

func TestLastMemberClosesClaim(t *testing.T) {
	w := leads(t)
	w.away = true
	w.carryOut(w.step(Close{From: "exit"}))
	w.carryOut(w.pass(time.Second))
	if got := of[Written](w.log); len(got) > 0 {
		t.Fatalf("got %v without the store", got)
	}

	w.away = false
	w.carryOut(w.pass(time.Second))
	if got := of[Written](w.log); len(got) != 1 || got[0] != (Written{"exit", Applied}) || !w.row.Empty() {
		t.Errorf("got %v and voters %v, want the claim without voters", got, w.row.Voters)
	}

	w.carryOut(w.pass(time.Minute))
	if !w.row.Empty() {
		t.Errorf("got voters %v again", w.row.Voters)
	}
}

// A claim without voters says that nobody has a session.
func TestLastMemberWaitsForSessionsOfThePreviousGeneration(t *testing.T) {
	w := leads(t)
	w.facts.Table.Held = true
	w.carryOut(w.step(Close{From: "exit"}))
	w.carryOut(w.pass(10 * time.Second))
	if got := of[Written](w.log); len(got) > 0 || w.row.Empty() {
		t.Errorf("got %v and voters %v while earlier sessions may last, want the claim unchanged", got, w.row.Voters)
	}
	w.facts.Table.Held = false
	w.carryOut(w.pass(time.Second))
	if got := of[Written](w.log); len(got) != 1 || !w.row.Empty() {
		t.Errorf("got %v and voters %v afterwards, want the claim without voters", got, w.row.Voters)
	}
}

func TestLastMemberIsToldOfNewerGeneration(t *testing.T) {
	w := leads(t)
	w.away = true
	w.carryOut(w.step(Close{From: "exit"}))
	w.row.Generation = 2
	w.carryOut(w.pass(time.Second))
	w.away = false
	w.carryOut(w.pass(time.Second))
	if got := of[Written](w.log); len(got) != 1 || got[0] != (Written{"exit", Failed}) || w.row.Empty() {
		t.Errorf("got %v and voters %v, want the newer claim unchanged", got, w.row.Voters)
	}
}

func TestClaimAllowsLossWhileAllMembersAgree(t *testing.T) {
	w := leads(t, "b", "c")
	w.live(2*time.Second, Renewal{Lossy: true}, "a", "b")
	if w.row.Lossy {
		t.Error("the claim allows loss although nothing is known of c")
	}

	w.live(time.Second, Renewal{Lossy: true}, "a", "b", "c")
	if !w.row.Lossy {
		t.Error("the claim does not allow loss although all members agree")
	}
	if _, err := w.facts.Table.Apply(w.facts.Table.Index+1, table.Join{Member: member.Member{Node: member.Node{ID: "d", Addr: "d:1"}}}); err != nil {
		t.Fatal(err)
	}

	w.live(time.Second, Renewal{Lossy: true}, "a", "b", "c")
	if !w.row.Lossy {
		t.Error("the claim does not allow loss before a new member has said that it does not agree")
	}
	w.live(time.Second, Renewal{}, "d")
	if w.row.Lossy {
		t.Error("the claim allows loss although d does not agree")
	}
	if _, err := w.facts.Table.Apply(w.facts.Table.Index+1, table.SetStatus{ID: "d", Status: member.Down}); err != nil {
		t.Fatal(err)
	}

	w.live(time.Second, Renewal{Lossy: true}, "a", "b", "c")
	if !w.row.Lossy {
		t.Error("the claim does not allow loss although all members that are left agree")
	}
}
