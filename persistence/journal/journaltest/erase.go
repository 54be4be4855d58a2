package journaltest

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// checkForgetTo tests Append.ForgetTo.
func checkForgetTo(t *testing.T, open Open) {
	j := openHandle(t, open)
	tok := claim(t, j, shard(0), 1, 1)
	for n := range 4 { // two at a time
		mustAppend(t, j, newAppend(tok, "a", uint64(2*n), fmt.Sprint(2*n+1), fmt.Sprint(2*n+2)))
	}
	mustAppend(t, j, newAppend(tok, "b", 0, "b1"))

	for _, tt := range []struct{ expected, to uint64 }{{8, 2}, {9, 6}} {
		drop := newAppend(tok, "a", tt.expected, fmt.Sprint(tt.expected+1))
		drop.Forget, drop.ForgetTo = true, tt.to
		if r := j.Append(t.Context(), []journal.Append{drop}); r[0].Err == nil {
			t.Fatal("events were dropped without a snapshot that includes them")
		}
		drop.Snapshot = &journal.Snapshot{Seq: tt.expected + 1, Payload: []byte("all")}
		mustAppend(t, j, drop)
		other := openHandle(t, open)
		page, err := other.Read(t.Context(), stream("a"), 0, 0)
		if err != nil || page.Forgotten != tt.to || len(page.Events) != int(tt.expected+1-tt.to) || page.Events[0].Seq != tt.to+1 {
			t.Errorf("up to %d: got %+v, %v, want what follows", tt.to, page, err)
		}
		if s, ok, err := other.Snapshot(t.Context(), stream("a")); !ok || err != nil || s.Seq != tt.expected+1 {
			t.Errorf("got snapshot %+v %v %v, want the new one", s, ok, err)
		}
	}

	left := map[uint64]bool{}
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for next := journal.Offset(""); len(left) < 4; { // an event may appear a little later
		page, err := j.Tail(t.Context(), stream("a").Slice(), next, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range page.Events {
			if e.ID == "a" {
				left[e.Seq] = true
			}
		}
		next = page.Next
		if !page.More {
			<-tick.C
		}
	}

	for seq := range left {
		if seq <= 6 {
			t.Errorf("the tail has event %d, which was dropped", seq)
		}
	}
}

// checkEraseReplies tests Append.EraseReplies.
func checkEraseReplies(t *testing.T, open Open) {
	j := openHandle(t, open)
	tok := claim(t, j, shard(0), 1, 1)
	write := func(id string, expected uint64, n string, events ...string) {
		a := newAppend(tok, id, expected, events...)
		a.Command = command("c"+n, "secret "+n)
		mustAppend(t, j, a)
	}
	write("a", 0, "0") // a refusal, before there was an event
	write("a", 0, "1", "1", "2")
	write("a", 2, "2", "3")
	write("b", 0, "1", "b1")
	write("none", 0, "1")

	erase := newAppend(tok, "a", 3, "gone")
	erase.Forget, erase.EraseReplies = true, true
	erase.Command = command("erase", "kept")
	erase.Snapshot = &journal.Snapshot{Seq: 4, Payload: []byte("new")}
	nothing := newAppend(tok, "none", 0) // the stream has no event to forget
	nothing.EraseReplies, nothing.Command = true, command("erase", "kept")
	for i, r := range j.Append(t.Context(), []journal.Append{erase, nothing, newAppend(tok, "b", 1, "b2")}) {
		if r.Err != nil {
			t.Fatalf("append %d of the batch: %v", i, r.Err)
		}
	}

	write("a", 4, "3", "5")

	other := openHandle(t, open)
	want := func(id, command, reply string) {
		t.Helper()
		c, ok, err := other.Command(t.Context(), stream(id), command)
		if err != nil || !ok || string(c.Reply) != reply || c.Hash == [16]byte{} {
			t.Errorf("command %s of %s: got %+v %v %v, want the reply %q and its hash", command, id, c, ok, err, reply)
		}
	}
	for n := range 3 {
		want("a", fmt.Sprint("c", n), journal.ErasedReply)
	}
	want("none", "c1", journal.ErasedReply)
	want("a", "erase", "kept")
	want("none", "erase", "kept")
	want("a", "c3", "secret 3")
	want("b", "c1", "secret 1")

	page, err := other.Read(t.Context(), stream("a"), 0, 0)
	if err != nil || page.Forgotten != 3 || len(page.Events) != 2 || string(page.Events[0].Payload) != "gone" {
		t.Errorf("got %+v, %v, want what came since the erasure", page, err)
	}

	// The sequence numbers and the command IDs survive the erasure.
	_, err = appendOne(t.Context(), other, newAppend(tok, "a", 0, "as if there were nothing"))
	wantConflict(t, err, 0, 5)
	again := newAppend(tok, "a", 5, "no")
	again.Command = command("c1", "other")
	_, err = appendOne(t.Context(), j, again)
	recorded := *command("c1", journal.ErasedReply)
	recorded.Seq = 2
	wantDuplicate(t, err, recorded)
}
