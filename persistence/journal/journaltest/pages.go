package journaltest

import (
	"errors"
	"fmt"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// checkPagination checks that the pages of a stream follow each other without a gap.
func checkPagination(t *testing.T, open Open) {
	j := openHandle(t, open)
	tok := claim(t, j, shard(0), 1, 1)
	const total = journal.MaxPage + 5
	for n := 0; n < total; {
		var events []string
		for len(events) < 500 && n+len(events) < total {
			events = append(events, fmt.Sprint(n+len(events)))
		}
		mustAppend(t, j, newAppend(tok, "a", uint64(n), events...))
		n += len(events)
	}

	mustAppend(t, j, newAppend(tok, "b", 0, "x"))
	for _, c := range []struct {
		after uint64
		limit int
		want  int
		more  bool
	}{
		{0, 10, 10, true},
		{10, 10, 10, true},
		{total - 10, 10, 10, false},
		{total - 11, 10, 10, true},
		{total - 1, 10, 1, false},
		{total, 10, 0, false},
		{total + 100, 10, 0, false},
		{0, 0, journal.MaxPage, true},
		{0, total * 2, journal.MaxPage, true},
		{journal.MaxPage, 0, 5, false},
	} {
		page, err := j.Read(t.Context(), stream("a"), c.after, c.limit)
		if err != nil {
			t.Fatal(err)
		}
		if len(page.Events) != c.want || page.More != c.more {
			t.Errorf("Read(after %d, limit %d): got %d events and More %v, want %d and %v",
				c.after, c.limit, len(page.Events), page.More, c.want, c.more)
		}
		for i, e := range page.Events {
			if want := c.after + uint64(i) + 1; e.Seq != want {
				t.Fatalf("Read(after %d): got seq %d, want %d", c.after, e.Seq, want)
			}
		}
	}

	if got := readTexts(t, j, "a"); len(got) != total {
		t.Fatalf("got %d events, want %d", len(got), total)
	}
}

func checkLargePage(t *testing.T, open Open) {
	j := openHandle(t, open)
	tok := claim(t, j, shard(0), 1, 1)
	payload := make([]byte, maxEventSize(j))
	total := 2 * journal.MaxPageBytes / len(payload)
	for i := range total {
		a := newAppend(tok, "a", uint64(i))
		a.Events = []journal.Event{{Type: "e", Payload: payload}}
		mustAppend(t, j, a)
	}

	page, err := j.Read(t.Context(), stream("a"), 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	if n, full := len(page.Events), journal.MaxPageBytes/len(payload); n < full || n > full+1 || !page.More {
		t.Fatalf("got a page of %d events of %d bytes and More %v, want %d or one more and true", n, len(payload), page.More, full)
	}
	if got := readTexts(t, j, "a"); len(got) != total {
		t.Fatalf("got %d events, want %d", len(got), total)
	}
}

// maxEventSize returns the size of the largest event that the store must accept.
func maxEventSize(j journal.Journal) int {
	if b, ok := j.(journal.Bounded); ok {
		return min(journal.MaxEvent, b.MaxAppend())
	}
	return journal.MaxEvent
}

func checkEventSizeLimit(t *testing.T, open Open) {
	j := openHandle(t, open)
	tok := claim(t, j, shard(0), 1, 1)
	a := newAppend(tok, "a", 0)
	a.Events = []journal.Event{{Type: "e", Payload: make([]byte, maxEventSize(j))}}
	mustAppend(t, j, a)
	a.Expected = 1
	a.Events = []journal.Event{{Type: "e", Payload: make([]byte, journal.MaxEvent+1)}}
	_, err := appendOne(t.Context(), j, a)
	var large *journal.TooLargeError
	if !errors.As(err, &large) || large.Size != journal.MaxEvent+1 || large.Limit != journal.MaxEvent {
		t.Fatalf("got %v, want a TooLargeError with its sizes", err)
	}
	if got := readTexts(t, j, "a"); len(got) != 1 || len(got[0]) != maxEventSize(j) {
		t.Fatalf("got %d events, want the one at the bound", len(got))
	}
}
