package journaltest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// tailTimeout returns how long a test waits for an acknowledged event. A store may need minutes to show it in a tail.
func tailTimeout(t *testing.T) time.Duration { return max(5*time.Minute, waittest.Limit(t)) }

// follower reads all slices of the type "account", each from its own offset.
type follower struct {
	j     journal.Journal
	limit int
	// together: read all slices with one call, if the store supports that.
	together bool
	next     [journal.Slices]journal.Offset
	seen     map[string][]journal.Tailed
	count    int
}

func newFollower(j journal.Journal, limit int) *follower {
	return &follower{j: j, limit: limit, seen: map[string][]journal.Tailed{}}
}

// round reads all available events, page by page, and checks the order of each stream.
func (f *follower) round(ctx context.Context) error {
	if f.together {
		return f.roundTogether(ctx)
	}
	for n := range journal.Slices {
		for more := true; more; {
			page, err := f.j.Tail(ctx, journal.Slice{Type: "account", Index: n}, f.next[n], f.limit)
			if err != nil {
				return fmt.Errorf("Tail(%d, %q): %w", n, f.next[n], err)
			}
			if f.limit > 0 && len(page.Events) > f.limit {
				return fmt.Errorf("got %d events, want at most %d", len(page.Events), f.limit)
			}
			if page.More && page.Next == f.next[n] {
				return fmt.Errorf("slice %d: more after %q, but the next offset is the same", n, page.Next)
			}
			if err := f.checkPage(n, page); err != nil {
				return err
			}
			more = page.More
		}
	}
	return nil
}

// roundTogether is round with journal.TailSlices. It sometimes omits slices, so that they have different
// offsets.
func (f *follower) roundTogether(ctx context.Context) error {
	after := map[int]journal.Offset{}
	for looks := 1; ; looks++ {
		clear(after)
		for n := range journal.Slices {
			if looks%4 == 0 || n%4 != looks%4 {
				after[n] = f.next[n]
			}
		}

		pages, err := journal.TailSlices(ctx, f.j, "account", after, f.limit)
		if err != nil {
			return fmt.Errorf("TailSlices(%v): %w", after, err)
		}
		events, more, moved := 0, false, false
		for n, page := range pages {
			if _, ok := after[n]; !ok {
				return fmt.Errorf("got a page of slice %d, which was not asked for", n)
			}
			events += len(page.Events)
			more = more || page.More
			moved = moved || page.Next != f.next[n]
			if err := f.checkPage(n, page); err != nil {
				return err
			}
		}

		switch {
		case len(pages) != len(after):
			return fmt.Errorf("got %d pages for %d slices", len(pages), len(after))
		case f.limit > 0 && events > f.limit:
			return fmt.Errorf("got %d events, want at most %d", events, f.limit)
		case more && !moved:
			return fmt.Errorf("more after %v, but no offset moved", after)
		case !more && looks%4 == 0: // this call had all slices
			return nil
		}
	}
}

func (f *follower) checkPage(n int, page journal.TailPage) error {
	if len(page.Next) > journal.MaxOffset {
		return fmt.Errorf("got an offset of %d bytes, want at most %d", len(page.Next), journal.MaxOffset)
	}
	for _, e := range page.Events {
		if got := journal.SliceOf("account", e.ID); got.Index != n {
			return fmt.Errorf("got an event of %s, which is in slice %d, in slice %d", e.ID, got.Index, n)
		}
		if want := uint64(len(f.seen[e.ID])) + 1; e.Seq != want {
			return fmt.Errorf("stream %s: got event %d, want %d", e.ID, e.Seq, want)
		}
		f.seen[e.ID] = append(f.seen[e.ID], e)
		f.count++
	}
	f.next[n] = page.Next
	return nil
}

// readUntil reads until it has seen want events.
func (f *follower) readUntil(t *testing.T, want int) error {
	limit := tailTimeout(t)
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		if err := f.round(ctx); err != nil {
			return err
		}
		if f.count >= want {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("saw %d events within %v, want %d", f.count, limit, want)
		}
	}
}

// checkTail checks that a tail returns every event once and in the order of its stream, for various page sizes.
func checkTail(t *testing.T, open Open) {
	j := openHandle(t, open)
	f := newFollower(j, 0)
	if err := f.round(t.Context()); err != nil || f.count != 0 {
		t.Fatalf("an empty journal: got %d events, %v", f.count, err)
	}

	other := journal.Shard{Type: "other", Index: 0}
	tok, otherTok := claim(t, j, shard(0), 1, 1), claim(t, j, other, 2, 2)
	var want int
	for round := range uint64(3) {
		for n := range 20 {
			id := fmt.Sprint("stream ", n)
			mustAppend(t, j, newAppend(tok, id, round*2, fmt.Sprint(n, "/", round*2), fmt.Sprint(n, "/", round*2+1)))
			want += 2
		}
		a := newAppend(otherTok, "stream 1", round, "of another type")
		a.Stream.Shard = other
		mustAppend(t, j, a)
	}

	at := time.Unix(1_700_000_000, 987_654_321)
	last := newAppend(tok, "last", 0, "x")
	last.Time = at
	mustAppend(t, j, last)
	want++
	refused := newAppend(tok, "stream 3", 2, "no")
	if _, err := appendOne(t.Context(), j, refused); err == nil {
		t.Fatal("an append at the wrong place was accepted")
	}

	// Each limit is tested with Tail, and then with TailSlices if the store supports it.
	_, err := journal.TailSlices(t.Context(), j, "account", nil, 0)
	together := !errors.Is(err, errors.ErrUnsupported)
	for i, limit := range []int{0, 1, 7, 10 * journal.MaxPage, 0, 1, 7, 10 * journal.MaxPage} {
		f := newFollower(openHandle(t, open), limit)
		f.together = together && i >= 4
		if err := f.readUntil(t, want); err != nil {
			t.Fatalf("limit %d: %v", limit, err)
		}
		if f.count != want {
			t.Errorf("limit %d: got %d events, want %d", limit, f.count, want)
		}

		for n := range 20 {
			for i, e := range f.seen[fmt.Sprint("stream ", n)] {
				if text := fmt.Sprint(n, "/", i); string(e.Payload) != text || e.Token != tok || e.Type != "noted" || e.Version != 1 {
					t.Errorf("got %+v, want %s with %+v", e, text, tok)
				}
			}
		}

		if got := f.seen["last"]; len(got) != 1 || !got[0].Time.Equal(at) {
			t.Errorf("got %+v, want one event of %v", got, at)
		}

		// After its offsets there are no events, on every handle, until new ones are written.
		for _, h := range []journal.Journal{j, f.j} {
			f.j = h
			if err := f.round(t.Context()); err != nil || f.count != want {
				t.Errorf("limit %d: got %d events, %v, at the end; want %d", limit, f.count, err, want)
			}
		}

		mustAppend(t, j, newAppend(tok, fmt.Sprint("new ", i), 0, "x"))
		want++
		if err := f.readUntil(t, want); err != nil {
			t.Errorf("limit %d: %v", limit, err)
		}
	}
}

// checkTailRace lets several writers on two handles append groups of many sizes, while two followers read.
func checkTailRace(t *testing.T, open Open) {
	a, b := openHandle(t, open), openHandle(t, open)
	const writers, streams, rounds = 6, 4, 30
	const total = writers * rounds * streams * 2
	var wg sync.WaitGroup
	defer wg.Wait()

	for w := range writers {
		j := a
		if w%2 == 1 {
			j = b
		}
		tok := claim(t, j, shard(w), 1, 1)
		wg.Go(func() {
			for n := range uint64(rounds) {
				var batch []journal.Append
				for s := range streams {
					x := newAppend(tok, fmt.Sprint("w", w, "-", s), 2*n, "x", "y")
					x.Stream.Index = w
					batch = append(batch, x)
				}
				for _, r := range j.Append(t.Context(), batch) {
					if r.Err != nil {
						t.Errorf("writer %d: %v", w, r.Err)
						return
					}
				}
			}
		})
	}

	_, err := journal.TailSlices(t.Context(), a, "account", nil, 0)
	together := !errors.Is(err, errors.ErrUnsupported)
	for n, j := range []journal.Journal{a, b} {
		wg.Go(func() {
			f := newFollower(j, 3)
			f.together = together && n == 1
			if err := f.readUntil(t, total); err != nil || f.count != total {
				t.Errorf("follower %d: got %d events, want %d: %v", n, f.count, total, err)
			}
		})
	}
}

func checkTailLargePage(t *testing.T, open Open) {
	j := openHandle(t, open)
	tok := claim(t, j, shard(0), 1, 1)
	size := maxEventSize(j)
	total := 2 * journal.MaxPageBytes / size
	for i := range total {
		a := newAppend(tok, "a", uint64(i))
		a.Events = []journal.Event{{Type: "e", Payload: make([]byte, size)}}
		mustAppend(t, j, a)
	}

	f := newFollower(j, 0)
	if err := f.readUntil(t, total); err != nil {
		t.Fatal(err)
	}
	page, err := j.Tail(t.Context(), journal.SliceOf("account", "a"), "", 0)
	if err != nil {
		t.Fatal(err)
	}
	if n, full := len(page.Events), journal.MaxPageBytes/size+1; n < 1 || n > full || !page.More {
		t.Fatalf("got a page of %d events of %d bytes and More %v, want 1 to %d and true", n, size, page.More, full)
	}
}

func checkInvalidTail(t *testing.T, open Open) {
	j := openHandle(t, open)
	var invalid *journal.InvalidError
	var large *journal.TooLargeError
	for _, c := range []struct {
		slice journal.Slice
		after journal.Offset
		want  any
	}{
		{journal.Slice{Type: "account", Index: -1}, "", &invalid},
		{journal.Slice{Type: "account", Index: journal.Slices}, "", &invalid},
		{journal.Slice{}, "", &invalid},
		{journal.Slice{Type: strings.Repeat("t", journal.MaxName+1)}, "", &large},
		{journal.Slice{Type: "account"}, "no offset", &invalid},
		{journal.Slice{Type: "account"}, journal.Offset(strings.Repeat("9", 4*journal.MaxOffset)), &invalid},
	} {
		if _, err := j.Tail(t.Context(), c.slice, c.after, 0); !errors.As(err, c.want) {
			t.Errorf("Tail(%.20v, %.20q): got %v, want a %T", c.slice, c.after, err, c.want)
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := j.Tail(ctx, journal.Slice{Type: "account"}, "", 0); !errors.Is(err, journal.ErrUnavailable) {
		t.Errorf("an ended ctx: got %v, want ErrUnavailable", err)
	}
}

// checkForget checks that a forgotten stream is empty, and that its sequence numbers continue.
func checkForget(t *testing.T, open Open) {
	j := openHandle(t, open)
	tok := claim(t, j, shard(0), 1, 1)
	first := newAppend(tok, "a", 0, "1", "2", "3")
	first.Command = command("c", "r")
	first.Snapshot = &journal.Snapshot{Seq: 2, Payload: []byte("two")}
	mustAppend(t, j, first)
	mustAppend(t, j, newAppend(tok, "b", 0, "b1"))

	forget := newAppend(tok, "a", 3)
	forget.Forget = true
	early := forget
	early.Expected = 2
	_, err := appendOne(t.Context(), j, early)
	wantConflict(t, err, 2, 3)
	mustAppend(t, j, forget)

	wantPage := func(after, forgotten uint64, want ...string) {
		t.Helper()
		page, err := j.Read(t.Context(), stream("a"), after, 0)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, e := range page.Events {
			got = append(got, fmt.Sprint(e.Seq, ":", string(e.Payload)))
		}
		if fmt.Sprint(got) != fmt.Sprint(want) || page.Forgotten != forgotten || page.More {
			t.Fatalf("Read(after %d): got %v, forgotten %d, more %v; want %v, %d", after, got, page.Forgotten, page.More, want, forgotten)
		}
	}
	wantPage(0, 3)
	wantPage(1, 3)
	wantPage(3, 0)
	if _, ok, err := j.Snapshot(t.Context(), stream("a")); ok || err != nil {
		t.Fatalf("the snapshot: got %v %v, want none", ok, err)
	}

	// Command records outlive the events.
	want := *first.Command
	want.Seq = 3
	again := newAppend(tok, "a", 3, "no")
	again.Command = command("c", "other")
	_, err = appendOne(t.Context(), j, again)
	wantDuplicate(t, err, want)

	_, err = appendOne(t.Context(), j, newAppend(tok, "a", 0, "no"))
	wantConflict(t, err, 0, 3)
	mustAppend(t, j, newAppend(tok, "a", 3, "4", "5"))
	wantPage(0, 3, "4:4", "5:5")
	wantPage(4, 0, "5:5")

	// Again, with a snapshot for the new beginning, and after events of the same batch.
	next := newAppend(tok, "a", 6, "7")
	next.Forget = true
	next.Snapshot = &journal.Snapshot{Seq: 6, Payload: []byte("six")}
	for i, r := range j.Append(t.Context(), []journal.Append{newAppend(tok, "a", 5, "6"), next, newAppend(tok, "a", 7, "8")}) {
		if r.Err != nil || r.Seq != uint64(i)+6 {
			t.Fatalf("append %d: got %+v", i, r)
		}
	}

	wantPage(0, 6, "7:7", "8:8")
	snap, ok, err := j.Snapshot(t.Context(), stream("a"))
	if err != nil || !ok || snap.Seq != 6 || string(snap.Payload) != "six" {
		t.Fatalf("the snapshot: got %+v %v %v, want the one of 6", snap, ok, err)
	}

	wantTexts(t, j, "b", "b1")

	limited, err := j.Read(t.Context(), stream("a"), 0, 1)
	if err != nil || len(limited.Events) != 1 || !limited.More || limited.Forgotten != 6 {
		t.Fatalf("got %d events, more %v, forgotten %d, %v; want 1, true, 6", len(limited.Events), limited.More, limited.Forgotten, err)
	}

	var tail []string
	offset := journal.Offset("")
	slice := journal.SliceOf("account", "a")
	deadline := time.Now().Add(tailTimeout(t))
	for len(tail) < 2 && time.Now().Before(deadline) {
		page, err := j.Tail(t.Context(), slice, offset, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range page.Events {
			if e.ID == "a" {
				tail = append(tail, string(e.Payload))
			}
		}
		offset = page.Next
	}
	if fmt.Sprint(tail) != "[7 8]" {
		t.Fatalf("the tail has %v, want what is not forgotten", tail)
	}

	forgetNothing := newAppend(tok, "new", 0)
	forgetNothing.Forget = true
	mustAppend(t, j, forgetNothing)
	mustAppend(t, j, newAppend(tok, "new", 0, "1"))
	wantTexts(t, j, "new", "1")
}

// checkForgetLast checks that offsets stay valid after the last events of the journal were forgotten.
func checkForgetLast(t *testing.T, open Open) {
	j := openHandle(t, open)
	tok := claim(t, j, shard(0), 1, 1)
	mustAppend(t, j, newAppend(tok, "a", 0, "1", "2"))
	f := newFollower(j, 0)
	if err := f.readUntil(t, 2); err != nil {
		t.Fatal(err)
	}
	forget := newAppend(tok, "a", 2)
	forget.Forget = true
	mustAppend(t, j, forget)
	mustAppend(t, j, newAppend(tok, "a", 2, "3"))
	if err := f.readUntil(t, 3); err != nil {
		t.Fatal(err)
	}
}
