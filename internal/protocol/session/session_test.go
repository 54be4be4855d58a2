package session

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
)

var timing = Timing{TTL: 3 * time.Second, Renew: 500 * time.Millisecond, StableAfter: 5 * time.Second}

// start of every book. Any time will do.
var start = time.Unix(1000, 0)

func after(d time.Duration) time.Time { return start.Add(d) }

func TestLeaderWaitExceedsClockDrift(t *testing.T) {
	for _, ttl := range []time.Duration{time.Second, 1500 * time.Millisecond, 3 * time.Second, 5 * time.Second, time.Minute} {
		wait := Timing{TTL: ttl}.ExpireAfter()
		// The member's clock is as slow as allowed, the leader's as fast.
		node, leader := float64(ttl)/(1-ClockRate), float64(wait)/(1+ClockRate)
		if leader <= node {
			t.Errorf("TTL %v: the leader's %v are over after %v, the member's session after %v", ttl, wait, time.Duration(leader), time.Duration(node))
		}
		if wait > ttl*105/100 {
			t.Errorf("TTL %v: got a wait of %v, which is longer than needed", ttl, wait)
		}
	}
}

func TestSessionCountsFromSendTime(t *testing.T) {
	tests := []struct {
		name        string
		until, sent time.Time
		want        time.Time
	}{
		{"the first", time.Time{}, after(0), after(3 * time.Second)},
		{"the next", after(3 * time.Second), after(time.Second), after(4 * time.Second)},
		{"an answer that was overtaken changes nothing", after(4 * time.Second), after(500 * time.Millisecond), after(4 * time.Second)},
		{"one that comes too late is over already", after(3 * time.Second), after(500 * time.Millisecond), after(3500 * time.Millisecond)},
	}
	for _, tt := range tests {
		if got := Extend(tt.until, tt.sent, timing.TTL); !got.Equal(tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got.Sub(start), tt.want.Sub(start))
		}
	}
}

func TestSessionNeedsAppliedExpiry(t *testing.T) {
	tests := []struct {
		applied, expired uint64
		want             bool
	}{{0, 0, true}, {9, 0, true}, {8, 9, false}, {9, 9, true}, {10, 9, true}}
	for _, tt := range tests {
		if got := Counts(tt.applied, tt.expired); got != tt.want {
			t.Errorf("applied %d, ended at %d: got %v, want %v", tt.applied, tt.expired, got, tt.want)
		}
	}
}

func TestFloorIsLatestHeardByMajority(t *testing.T) {
	type heard struct{ at, age time.Duration } // age < 0: never
	never := heard{0, -1}
	tests := []struct {
		name    string
		voters  int
		answers []heard
		known   bool
		want    time.Duration // after start; < 0: nothing was heard
	}{
		{"no answers", 3, nil, false, -1},
		{"one of one, never", 1, []heard{never}, true, -1},
		{"one of three is no majority", 3, []heard{{time.Second, 0}}, false, 0},
		{"two of three, never", 3, []heard{never, never}, true, -1},
		{"two of four are no majority", 4, []heard{never, never}, false, -1},
		{"the later of two", 3, []heard{{10 * time.Second, 5 * time.Second}, {10 * time.Second, 2 * time.Second}}, true, 10*time.Second - 1920*time.Millisecond},
		{"heard and never", 3, []heard{{10 * time.Second, time.Second}, never}, true, 10*time.Second - 960*time.Millisecond},
		{"an age of nothing is now", 1, []heard{{10 * time.Second, 0}}, true, 10 * time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			f := NewFloor(tt.voters)
			for _, a := range tt.answers {
				if a.age < 0 {
					f.Never()
				} else {
					f.Heard(after(a.at), a.age)
				}
			}

			at, known := f.Known()
			if known != tt.known {
				t.Fatalf("known: got %v, want %v", known, tt.known)
			}
			switch {
			case !known:
			case tt.want < 0:
				if !at.IsZero() {
					t.Errorf("got %v, want none", at)
				}
			case !at.Equal(after(tt.want)):
				t.Errorf("got %v, want %v", at.Sub(start), tt.want)
			}
		})
	}
}

// The voter's clock may be fast and the leader's slow. The floor must not be earlier
// than the true time at which the voter heard the leader.
func TestFloorAllowsForClockDrift(t *testing.T) {
	for _, age := range []time.Duration{time.Millisecond, time.Second, time.Minute} {
		voter := time.Duration(float64(age) * (1 + ClockRate))  // what a fast clock measures
		leader := time.Duration(float64(age) * (1 - ClockRate)) // what has passed on a slow one
		f := NewFloor(1)
		f.Heard(start, voter)
		if at, _ := f.Known(); at.Before(start.Add(-leader)) {
			t.Errorf("heard %v ago: got a floor %v ago, want at most %v", age, start.Sub(at), leader)
		}
	}
}

// held is a member with shards.
func held(name string, owned int, status ...member.Status) Held {
	m := member.Member{Node: member.Node{ID: member.NodeID(name), Addr: name + ":1"}, Status: member.Up}
	if len(status) > 0 {
		m.Status = status[0]
	}
	return Held{Member: m, Owned: owned}
}

// tickTo judges the members every 50 ms until a time, as a leader does, and returns the
// last result. Those in renew do so all along.
func tickTo(b *Book, from, to time.Duration, members []Held, renew ...string) Judgement {
	for d := from; ; d += 50 * time.Millisecond {
		d = min(d, to)
		for _, id := range renew {
			b.Renewed(member.NodeID(id), after(d))
		}
		j := b.Judge(after(d), members, time.Second)
		if d == to {
			return j
		}
	}
}

func TestSilentMembersExpireThenGoDown(t *testing.T) {
	ttl, stable := timing.ExpireAfter(), timing.StableAfter
	ms := time.Millisecond
	three := []Held{held("a", 3), held("b", 3), held("c", 3)}
	type kase struct {
		name    string
		members []Held
		do      func(*Book)
		renew   string // who renews all along
		at      time.Duration
		want    string // who: e expire, d down
	}
	lateAt := func(d time.Duration) func(*Book) { return func(b *Book) { b.lateAt = after(d) } }
	tests := []kase{
		{name: "no verdict before the floor is known", members: three, do: func(b *Book) { b.floorSet = false }, at: time.Minute},
		{name: "no verdict within the grace period", members: three, do: func(b *Book) { b.SetFloor(after(-time.Minute)) }, renew: "a b", at: timing.Grace() - ms},
		{name: "a member that was silent before this term expires right after the grace period", members: three, do: func(b *Book) { b.SetFloor(after(-time.Minute)) }, renew: "a b", at: timing.Grace(), want: "c:e"},
		{name: "silence is counted from the floor", members: three, renew: "a b", at: ttl},
		{name: "and expires after the wait", members: three, renew: "a b", at: ttl + ms, want: "c:e"},
		{name: "a renewal counts when it arrives", members: three, do: func(b *Book) { b.Renewed("c", after(time.Second)) }, renew: "a b", at: ttl + time.Second},
		{name: "and no longer than the wait", members: three, do: func(b *Book) { b.Renewed("c", after(time.Second)) }, renew: "a b", at: ttl + time.Second + ms, want: "c:e"},
		{name: "the session of a member without shards need not expire", members: []Held{held("a", 1), held("b", 1), held("c", 0)}, renew: "a b", at: ttl + ms},
		{name: "a member that stays silent is put to the resolver", members: []Held{held("a", 1), held("b", 1), held("c", 0)}, renew: "a b", at: timing.Grace() + ttl + stable + 50*ms, want: "c:d"},
		{name: "a member that is down is not judged", members: []Held{held("a", 1), held("b", 1), held("c", 0, member.Down)}, renew: "a b", at: time.Minute},
		{name: "a late joiner gets the full time", members: three, do: func(b *Book) { b.seen["c"] = after(6 * time.Second) }, renew: "a b", at: 9 * time.Second, want: "c:e"},
		{name: "more than half silent, and the leader was delayed: wait longer", members: three, do: lateAt(time.Second), renew: "a", at: ttl + 60*ms},
		{name: "but not forever", members: three, do: lateAt(time.Second), renew: "a", at: ttl + stable + ms, want: "b:e c:e"},
		{name: "more than half silent, but the leader was not delayed", members: three, renew: "a", at: ttl + ms, want: "b:e c:e"},
		{name: "or its delay was long ago", members: three, do: lateAt(-ttl - stable), renew: "a", at: ttl + ms, want: "b:e c:e"},
		{name: "half silent is not a reason to wait", members: append(slices.Clone(three), held("d", 1)), renew: "a b", at: ttl + ms, want: "c:e d:e"},
		{name: "a pending expiry is not repeated", members: three, do: func(b *Book) { b.Sentence("c") }, renew: "a b", at: ttl + ms},
		{name: "but it is after a refusal", members: three, do: func(b *Book) { b.Sentence("c"); b.Settled("c") }, renew: "a b", at: ttl + ms, want: "c:e"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			b := NewBook(timing, start)
			b.SetFloor(start)
			if tt.do != nil {
				tt.do(b)
			}

			var got []string
			for _, v := range tickTo(b, 0, tt.at, tt.members, strings.Fields(tt.renew)...).Verdicts {
				what := ":e"
				if v.Down {
					what = ":d"
				}
				got = append(got, string(v.ID)+what)
			}

			if strings.Join(got, " ") != tt.want {
				t.Errorf("got %q, want %q", strings.Join(got, " "), tt.want)
			}
		})
	}
}

func TestMassDownGuardIsReportedOnce(t *testing.T) {
	b := NewBook(timing, start)
	b.SetFloor(start)
	members := []Held{held("a", 1), held("b", 1), held("c", 1)}
	if j := tickTo(b, 0, timing.ExpireAfter(), members); j.Note != "" {
		t.Errorf("no member is silent yet: got note %q", j.Note)
	}
	b.lateAt = after(time.Second)
	j := b.Judge(after(timing.ExpireAfter()+time.Millisecond), members, time.Second)
	if !strings.Contains(j.Note, "3 of 3 members seem silent") {
		t.Errorf("got note %q, want the guard's", j.Note)
	}
	j = b.Judge(after(timing.ExpireAfter()+2*time.Millisecond), members, time.Second)
	if j.Note != "" {
		t.Errorf("got the note again: %q", j.Note)
	}
}

func TestPausedLeaderRestartsSilenceTimers(t *testing.T) {
	members := []Held{held("a", 1), held("b", 1), held("c", 1)}
	b := NewBook(timing, start)
	b.SetFloor(start)
	tickTo(b, 0, 2*time.Second, members, "a", "b", "c")
	const pause = 20 * time.Second
	j := b.Judge(after(2*time.Second+pause), members, time.Second)
	if j.Forgiven != pause || len(j.Verdicts) > 0 {
		t.Errorf("got %v forgiven and verdicts %v, want %v and none", j.Forgiven, j.Verdicts, pause)
	}

	b.Renewed("a", after(2*time.Second+pause+timing.ExpireAfter()))
	b.Renewed("b", after(2*time.Second+pause+timing.ExpireAfter()))
	j = tickTo(b, 2*time.Second+pause, 2*time.Second+pause+timing.ExpireAfter(), members)
	if len(j.Verdicts) > 0 {
		t.Errorf("got %v, want no verdict before the wait is over again", j.Verdicts)
	}

	j = b.Judge(after(2*time.Second+pause+timing.ExpireAfter()+time.Millisecond), members, time.Second)
	if len(j.Verdicts) != 1 || j.Verdicts[0].ID != "c" {
		t.Errorf("got %v, want c to be judged after it", j.Verdicts)
	}
}

// A member that was silent when the term began may have come back during the pause.
func TestPausedLeaderForgivesAbsentMembers(t *testing.T) {
	const pause = 20 * time.Second
	b := NewBook(timing, start, "b")
	b.SetFloor(start)
	members := []Held{held("a", 1), held("b", 1)}
	b.Renewed("a", start)
	j := b.Judge(after(pause), members, time.Second)
	if j.Forgiven != pause || len(j.Verdicts) > 0 {
		t.Errorf("got %v forgiven and verdicts %v, want %v and none", j.Forgiven, j.Verdicts, pause)
	}
	b.Renewed("a", after(pause+timing.ExpireAfter()))
	j = tickTo(b, pause, pause+timing.ExpireAfter(), members)
	if len(j.Verdicts) > 0 {
		t.Errorf("got %v, want no verdict before the wait is over again", j.Verdicts)
	}
}

func TestRenewalRefusedWhileExpiryPending(t *testing.T) {
	b := NewBook(timing, start)
	check := func(when string, want bool) {
		t.Helper()
		if got := b.MayConfirm("a"); got != want {
			t.Errorf("%s: got %v, want %v", when, got, want)
		}
	}
	check("at first", true)
	if !b.Sentence("a") || b.Sentence("a") {
		t.Error("an expiry begins once")
	}

	check("while the expiry is pending", false)
	b.Renewed("a", after(time.Second))
	check("even if the member renews", false)
	b.Settled("a")
	check("when it was applied or refused", true)
}

// A renewal that arrived during a revocation stays queued, and is confirmed when the
// revocation is cancelled.
func TestCancelledRevokeRestartsSilenceTimer(t *testing.T) {
	b := NewBook(timing, start)
	b.SetFloor(start)
	members := []Held{held("a", 1)}
	b.Revoke("a", StuckMove)
	spared := timing.ExpireAfter() - time.Millisecond
	b.Renewed("a", after(spared))
	b.Revoke("a", Ordered)
	b.Restore("a", Ordered, after(spared))
	if b.MayConfirm("a") {
		t.Error("renewals are confirmed although another cause is left")
	}

	b.Restore("a", StuckMove, after(spared))
	if !b.MayConfirm("a") {
		t.Fatal("renewals are not confirmed after the revocation was cancelled")
	}
	if j := tickTo(b, 0, spared+timing.ExpireAfter(), members); len(j.Verdicts) > 0 {
		t.Errorf("got verdicts %v while its session may be valid", j.Verdicts)
	}
	if j := b.Judge(after(spared+timing.ExpireAfter()+time.Millisecond), members, time.Second); len(j.Verdicts) != 1 {
		t.Errorf("got verdicts %v, want one when it is over", j.Verdicts)
	}
}

func TestSuspendedMembers(t *testing.T) {
	patience := 5 * timing.Renew / 2
	tests := []struct {
		name string
		do   func(*Book)
		at   time.Duration
		want bool
	}{
		{"at the start of a term", func(*Book) {}, patience, false},
		{"after two renewals were missed", func(*Book) {}, patience + 1, true},
		{"after a renewal", func(b *Book) { b.Renewed("a", after(time.Second)) }, time.Second + patience, false},
		{"two renewals later", func(b *Book) { b.Renewed("a", after(time.Second)) }, time.Second + patience + 1, true},
		{"while its expiry is pending", func(b *Book) { b.Sentence("a") }, 0, true},
		{"after its expiry, until it renews", func(b *Book) { b.Sentence("a"); b.Settled("a") }, 0, true},
		{"after its expiry, when it has renewed", func(b *Book) { b.Sentence("a"); b.Settled("a"); b.Renewed("a", start) }, 0, false},
		{"forgotten", func(b *Book) { b.Sentence("a"); b.Settled("a"); b.Forget("a") }, 0, false},
	}
	for _, tt := range tests {
		b := NewBook(timing, start)
		tt.do(b)
		if got := b.Suspended("a", after(tt.at)); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestHearing(t *testing.T) {
	b := NewBook(timing, start)
	b.SetFloor(start)
	members := []Held{held("a", 1), held("b", 1), held("c", 1), held("d", 1, member.Down)}
	now := timing.ExpireAfter() + time.Second
	b.Renewed("a", after(now))
	b.Renewed("c", after(now))
	b.Sentence("c")
	if got := b.Hearing(after(now), members); !slices.Equal(got, []member.NodeID{"a"}) {
		t.Errorf("got %v, want only a: b is silent, c's expiry is pending, d is down", got)
	}
}

func TestHeldGenerationOpensAfterOldSessionsExpire(t *testing.T) {
	wait := timing.ExpireAfter()
	tests := []struct {
		name string
		do   func(*Book)
		at   time.Duration
		want bool
	}{
		{"at the start of a term", func(*Book) {}, 0, false},
		{"too early", func(*Book) {}, wait - 1, false},
		{"when all older sessions are over", func(*Book) {}, wait, true},
		{"renewals of this term change nothing", func(b *Book) { b.Renewed("a", after(wait-1)) }, wait, true},
		{"nor does a pause of the leader", func(b *Book) { b.Judge(after(wait-1), nil, time.Second) }, wait, true},
	}
	for _, tt := range tests {
		b := NewBook(timing, start)
		tt.do(b)
		if got := b.MayOpen(after(tt.at)); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
