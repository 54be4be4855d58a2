package persistence

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/internal/storeio"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

func TestReminderScanListsOnlyItsType(t *testing.T) {
	store := memory.New()
	for _, shard := range []journal.Shard{{Type: "w"}, {Type: "x"}, {Type: "y"}} {
		token, err := store.Claim(t.Context(), shard, 1, 1, "node")
		for i := 0; i < scanPage+5 && err == nil; i++ {
			err = storeio.AppendOne(t.Context(), store, journal.Append{Stream: journal.Stream{Shard: shard, ID: fmt.Sprint(i)}, Token: token, Events: []journal.Event{{Type: "e"}}})
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	s := &scanner{typ: "x", ids: store}
	first, firstErr := s.listStreams(t.Context(), "")
	second, secondErr := s.listStreams(t.Context(), first.Next)
	older, err := store.ListStreams(t.Context(), first.Next, 5) // as an older node would continue
	if err := errors.Join(firstErr, secondErr, err); err != nil || len(first.Streams) != scanPage || second.More || !slices.Equal(second.Streams, older.Streams) {
		t.Errorf("got %d streams and then %v, %v; want %d and then %v", len(first.Streams), second.Streams, err, scanPage, older.Streams)
	}
}
