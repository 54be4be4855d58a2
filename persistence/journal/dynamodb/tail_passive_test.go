package dynamodb

import (
	"context"
	"slices"
	"strconv"
	"testing"

	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/smithy-go"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// A passive reader returns each later event once, from every offset that a projection can have stored, and also
// while a node adds the pending items to the order.
func TestPassiveTailFromStoredOffsets(t *testing.T) {
	f := newFake()
	active, passive := f.open(t, nil), f.open(t, func(c *Config) { c.PassiveTail = true })
	token, slice := claim(t, active, 1), stream("a").Slice()
	var all []string
	write := func() {
		n := len(all)
		all = append(all, strconv.Itoa(n), strconv.Itoa(n+1))
		must(t, active, adds(token, "a", uint64(n), all[n:]...))
	}
	// read returns the events after an offset, and the offset after each of them.
	read := func(s *Store, after journal.Offset) (events []string, offsets []journal.Offset) {
		for more := true; more; {
			page, err := s.Tail(t.Context(), slice, after, 1)
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range page.Events {
				events, offsets = append(events, string(e.Payload)), append(offsets, page.Next)
			}
			after, more = page.Next, page.More
		}
		return events, offsets
	}
	stored := []journal.Offset{""}
	follow := func() {
		_, offsets := read(active, stored[len(stored)-1])
		stored = append(stored, offsets...)
	}
	for range 4 {
		write()
		follow()
	}

	// The last piece is stored, but its item stays marked as pending.
	write()
	f.on(func(_ context.Context, _ string, in any) error {
		if _, ok := in.(*sdk.UpdateItemInput); ok {
			return &smithy.GenericAPIError{Code: "AccessDeniedException"}
		}
		return nil
	}, nil)
	if _, err := active.Tail(t.Context(), slice, stored[len(stored)-1], 1); err == nil {
		t.Fatal("got no error from Tail, want the failed update")
	}

	f.on(nil, nil)
	follow()
	write()

	var end journal.Offset
	for i, from := range slices.Backward(stored) {
		got, offsets := read(passive, from)
		if !slices.Equal(got, all[i:]) {
			t.Fatalf("after %q: got %q, want %q", from, got, all[i:])
		}
		end = offsets[len(offsets)-1]
	}

	seen := len(all)
	write()
	follow()
	write()
	if got, _ := read(passive, end); !slices.Equal(got, all[seen:]) {
		t.Errorf("after a node has extended the order: got %q, want %q", got, all[seen:])
	}
}
