package journaltest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// checkUnknownResult checks that a new claim and a read show the final result of an uncertain write.
// The command is recorded if and only if the events are stored.
func checkUnknownResult(t *testing.T, open Open) {
	j := openHandle(t, open)
	f := NewFaulty(j, 1)
	var want []string
	for n, c := range []struct {
		fault Fault
		there bool
	}{{LoseReply, true}, {LoseRequest, false}, {DoLate, false}} {
		tok := claim(t, f, shard(0), 1, uint64(n)+1)
		text := fmt.Sprint("try ", n)
		a := newAppend(tok, "a", uint64(len(want)), text)
		a.Command = command(text, "done")
		f.Script(Rule{Op: OpAppend, Fault: c.fault, Times: 1})
		if _, err := appendOne(t.Context(), f, a); !errors.Is(err, journal.ErrUnknown) {
			t.Fatalf("fault %d: got %v, want ErrUnknown", c.fault, err)
		}

		// The reply to the claim is lost, too. The next claim fences it.
		f.Script(Rule{Op: OpClaim, Fault: LoseReply, Times: 1})
		if _, err := f.Claim(t.Context(), shard(0), 1, uint64(n)+1, "node-1"); !errors.Is(err, journal.ErrUnknown) {
			t.Fatalf("fault %d: Claim: got %v, want ErrUnknown", c.fault, err)
		}

		again := claim(t, f, shard(0), 1, uint64(n)+1)
		if c.there {
			want = append(want, text)
		}
		wantTexts(t, j, "a", want...)
		if _, ok, err := j.Command(t.Context(), stream("a"), text); ok != c.there || err != nil {
			t.Fatalf("fault %d: the record: got %v %v, want %v", c.fault, ok, err, c.there)
		}

		for _, err := range f.Release(t.Context()) { // the delayed write arrives
			wantFenced(t, err, again)
		}
		wantTexts(t, j, "a", want...)

		// The caller repeats the command.
		a.Token, a.Expected = again, uint64(len(want))
		_, err := appendOne(t.Context(), f, a)
		if c.there {
			record := *a.Command
			record.Seq = uint64(len(want))
			wantDuplicate(t, err, record)
			continue
		}
		if err != nil {
			t.Fatalf("fault %d: the repeat: %v", c.fault, err)
		}
		want = append(want, text)
		wantTexts(t, j, "a", want...)
	}
}

// checkLateCommit checks that an append that an old owner sent before a takeover, and that the store gets after it, is
// refused, also on another handle.
func checkLateCommit(t *testing.T, open Open) {
	a, b := NewFaulty(openHandle(t, open), 1, Rule{Op: OpAppend, Fault: DoLate}), openHandle(t, open)
	old := claim(t, a, shard(0), 1, 1)
	for _, x := range []journal.Append{newAppend(old, "a", 0, "late"), newAppend(old, "b", 0, "late")} {
		if _, err := appendOne(t.Context(), a, x); !errors.Is(err, journal.ErrUnknown) {
			t.Fatalf("got %v, want ErrUnknown", err)
		}
	}

	cur := claim(t, b, shard(0), 1, 2)
	wantTexts(t, b, "a")
	mustAppend(t, b, newAppend(cur, "b", 0, "new"))
	late := a.Release(t.Context())
	if len(late) != 2 {
		t.Fatalf("got %d late appends, want 2", len(late))
	}

	for _, err := range late {
		wantFenced(t, err, cur)
	}
	wantTexts(t, b, "a")
	wantTexts(t, b, "b", "new")
}

// checkDeadlines cancels appends at random times. Appends reported as not written must never appear,
// and acknowledged appends must be stored. The next claim settles any unknown results.
func checkDeadlines(t *testing.T, open Open) {
	j := openHandle(t, open)
	tok := claim(t, j, shard(0), 1, 1)
	began := time.Now()
	mustAppend(t, j, newAppend(tok, "a", 0, "first"))
	usual := time.Since(began)
	want := []string{"first"}
	never := map[string]bool{}
	for n := range 40 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(rand.Int64N(int64(3*usual)+1)))
		text := fmt.Sprint("try ", n)
		seq, err := appendOne(ctx, j, newAppend(tok, "a", uint64(len(want)), text))
		cancel()
		switch {
		case err == nil && seq == uint64(len(want))+1:
			want = append(want, text)
		case errors.Is(err, journal.ErrUnavailable) && !errors.Is(err, journal.ErrUnknown):
			never[text] = true
		case errors.Is(err, journal.ErrUnknown):
			tok = claim(t, j, shard(0), 1, uint64(n)+2)
			got := readTexts(t, j, "a")
			if len(got) > len(want)+1 || fmt.Sprint(got[:len(want)]) != fmt.Sprint(want) {
				t.Fatalf("try %d: got %v after %v", n, got, want)
			}
			want = got
		default:
			t.Fatalf("try %d: got seq %d, %v", n, seq, err)
		}
	}

	wantTexts(t, j, "a", want...)
	for _, text := range want {
		if never[text] {
			t.Errorf("%s is there, but was called not written", text)
		}
	}
}
