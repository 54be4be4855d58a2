package persistence_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// paged has two events on a page, and calls between after each page.
type paged struct {
	journal.Journal

	between func()
}

func (p paged) Read(ctx context.Context, s journal.Stream, after uint64, _ int) (journal.Page, error) {
	page, err := p.Journal.Read(ctx, s, after, 2)
	p.between()
	return page, err
}

func TestReaderDetectsReplacedHistory(t *testing.T) {
	lines := persistence.NewType("lines", func(all []string, line string) []string { return append(slices.Clip(all), line) })
	events := func(texts ...string) []journal.Event {
		out, err := lines.EncodeEvents(texts...)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	for name, read := range map[string]func(store journal.Streams) (persistence.Result[[]string], error){
		"Load": func(store journal.Streams) (persistence.Result[[]string], error) {
			return lines.Load(t.Context(), store, "a")
		},
		"StateAt": func(store journal.Streams) (persistence.Result[[]string], error) {
			return persistence.StateAt(t.Context(), lines, store, "a", time.Now().Add(time.Hour))
		},
	} {
		for pages := range 6 { // after which the owner replaces it
			store := memory.New()
			write := claimed(t, store, journal.Shard{Type: "lines"}, 1)
			write("a", journal.Append{Events: events("one", "two", "three", "four")})
			n := 0
			racing := paged{store, func() {
				n++
				if n == pages+1 {
					write("a", journal.Append{Expected: 4, Forget: true, Snapshot: &journal.Snapshot{Seq: 4, Payload: append([]byte{1, 0}, `[]`...)}, Events: events("new")})
				}
			}}
			got, err := read(racing)
			if old := len(got.State) == 4; err != nil || (!old && !slices.Equal(got.State, []string{"new"})) {
				t.Errorf("%s, replaced after %d pages: got %q, %v, want the old lines or the new one", name, pages, got.State, err)
			}
		}
	}

	store := memory.New()
	write := claimed(t, store, journal.Shard{Type: "lines"}, 1)
	write("a", journal.Append{Events: events("one", "two", "three", "four")})
	renew := sync.OnceFunc(func() { write("a", journal.Append{Expected: 4, Forget: true, Events: events("new")}) })
	var read []string
	var failure error
	for rec, err := range lines.Since(t.Context(), paged{store, func() {}}, "a", 1) {
		renew()
		failure = err
		if err == nil {
			read = append(read, rec.Event)
		}
	}

	if !slices.Equal(read, []string{"two", "three"}) || !errors.Is(failure, persistence.ErrForgotten) {
		t.Errorf("got %q, %v, want two events, and that the others are forgotten", read, failure)
	}
	// A reader that has seen the whole old history must not apply the new one to it.
	failure = nil
	for _, err := range lines.Since(t.Context(), store, "a", 4) {
		failure = err
	}
	if !errors.Is(failure, persistence.ErrForgotten) {
		t.Errorf("after the last deleted event: got %v, want ErrForgotten", failure)
	}
}
