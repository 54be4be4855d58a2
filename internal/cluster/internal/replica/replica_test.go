package replica

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/wire"
)

func entry(t *testing.T, index uint64, c table.Command) wire.Entry {
	t.Helper()
	raw, err := wire.EncodeCommand(c)
	if err != nil {
		t.Fatal(err)
	}
	return wire.Entry{Index: index, Command: raw}
}

func joiner(id member.NodeID) member.Member {
	return member.Member{Node: member.Node{ID: id, Addr: string(id) + ":1"}, Status: member.Joining}
}

// entries returns the first command of a generation at index 3, and a later one at index 9.
func entries(t *testing.T) (form, expire wire.Entry) {
	t.Helper()
	return entry(t, 3, table.Form{Generation: 1, Types: map[string]int{"x": 1}, Member: joiner("a")}), entry(t, 9, table.Expire{ID: "a"})
}

func TestPushWithGapIsNotApplied(t *testing.T) {
	form, expire := entries(t)
	r := New()
	if at, err := r.Push(wire.Push{Prev: 3, Entries: []wire.Entry{expire}}); err != nil || at != 0 {
		t.Errorf("a gap: got applied %d, %v, want 0", at, err)
	}
	if at, err := r.Push(wire.Push{Prev: 0, Entries: []wire.Entry{form}}); err != nil || at != 3 {
		t.Errorf("the beginning: got applied %d, %v, want 3", at, err)
	}
	if at, err := r.Push(wire.Push{Prev: 3, Entries: []wire.Entry{expire}}); err != nil || at != 9 {
		t.Errorf("the rest: got applied %d, %v, want 9", at, err)
	}
	if at, err := r.Push(wire.Push{Prev: 0, Entries: []wire.Entry{form, expire}}); err != nil || at != 9 {
		t.Errorf("again: got applied %d, %v, want 9", at, err)
	}

	prev, entries, snap := r.Since(3, 10)
	if prev != 3 || len(entries) != 1 || snap != nil {
		t.Errorf("since 3: got prev %d, %d entries, snapshot %v, want 3, 1, nil", prev, len(entries), snap)
	}
	if _, _, snap := newerReplica(t, r).Since(1, 10); snap == nil || snap.Index != 9 {
		t.Errorf("since an index that is forgotten: got %v, want the table at 9", snap)
	}
}

// newerReplica returns a replica that was restored from r, and so has no tail.
func newerReplica(t *testing.T, r *Replica) *Replica {
	t.Helper()
	var s table.Snapshot
	r.Read(func(tb *table.Table) { s = tb.Snapshot() })
	out := New()
	if err := out.restore(0, s); err != nil {
		t.Fatal(err)
	}
	return out
}

// indexes records the table index of each notification.
type indexes []uint64

func (x *indexes) TableReset(s table.Snapshot) { *x = append(*x, s.Index) }
func (x *indexes) TableChanged(d table.Delta)  { *x = append(*x, d.Index) }

func TestCommandFromBothSourcesIsAppliedOnce(t *testing.T) {
	form, _ := entries(t)
	join := entry(t, 4, table.Join{Member: joiner("b")})
	r := New()
	var got indexes
	r.Observe(&got)
	for _, e := range []wire.Entry{form, join} {
		if _, err := r.Push(wire.Push{Prev: r.Index(), Entries: []wire.Entry{e}}); err != nil {
			t.Fatal(err)
		}
		res, _ := r.FSM(0).Apply(&raft.Log{Index: e.Index, Data: e.Command}).(*Result)
		if delta, err := res.Take(); err != nil || len(delta.Members) > 0 {
			t.Errorf("second arrival of entry %d: got %+v, %v, want no change and no error", e.Index, delta, err)
		}
	}

	if want := (indexes{0, 3, 4}); !slices.Equal(got, want) {
		t.Errorf("got notifications at %v, want %v", got, want)
	}
	if n := len(r.View().Members); n != 2 {
		t.Errorf("got %d members, want 2", n)
	}
}

func TestOtherGenerationIsIgnored(t *testing.T) {
	form, _ := entries(t)
	r := New()
	r.Begin(2)
	if _, err := r.Push(wire.Push{Generation: 1, Entries: []wire.Entry{form}}); err == nil {
		t.Error("Push: got no error, want one")
	}
	res, _ := r.FSM(1).Apply(&raft.Log{Index: form.Index, Data: form.Command}).(*Result)
	if _, err := res.Take(); err == nil {
		t.Error("Apply: got no error, want one")
	}
	if got := r.Index(); got != 0 {
		t.Errorf("got index %d, want 0", got)
	}
}

func TestLeaderOfEarlierTermIsIgnored(t *testing.T) {
	a, b := joiner("a").Node, joiner("b").Node
	r := New()
	r.SetLeader(a, 2)
	r.SetLeader(b, 1)
	r.ForgetLeader(b)
	if got, want := r.Leader(), (Leader{Node: a, Term: 2}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	r.ForgetLeader(a)
	if got, want := r.Leader(), (Leader{Term: 2, Last: a}); got != want {
		t.Errorf("after ForgetLeader: got %+v, want %+v", got, want)
	}
}

func TestWakeRechecksCondition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New()
		ready := false
		time.AfterFunc(time.Second, func() {
			r.Read(func(*table.Table) { ready = true })
			r.Wake()
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := r.Until(ctx, func(*table.Table) bool { return ready }); err != nil {
			t.Errorf("got %v, want nil", err)
		}
	})
}

func TestLargeEntriesArePushedSeparately(t *testing.T) {
	form, _ := entries(t)
	log := []wire.Entry{form}
	for i := range uint64(3) {
		log = append(log, entry(t, form.Index+1+i, table.Dissolve{Reason: strings.Repeat("x", pushBytes)}))
	}
	r := New()
	if _, err := r.Push(wire.Push{Entries: log}); err != nil {
		t.Fatal(err)
	}
	for _, e := range log[1:] {
		if _, got, _ := r.Since(e.Index-1, len(log)); len(got) != 1 || got[0].Index != e.Index {
			t.Errorf("got %d entries, want only entry %d", len(got), e.Index)
		}
	}
}
