package main

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

func TestEventVersionCountsAndTimes(t *testing.T) {
	at := func(minute int) time.Time { return time.Date(2026, 11, 2, 9, minute, 0, 0, time.UTC) }
	kinds := kindsSeen{}
	for _, e := range []struct {
		name    string
		version uint16
		minute  int
	}{{"paid", 2, 5}, {"opened", 1, 1}, {"paid", 1, 3}, {"paid", 1, 2}} { // slices are not in the order of time
		kinds.add(journal.Recorded{Event: journal.Event{Type: e.name, Version: e.version}, Time: at(e.minute)})
	}
	want := []eventKind{{"opened", 1, 1, at(1), at(1)}, {"paid", 1, 2, at(2), at(3)}, {"paid", 2, 1, at(5), at(5)}}
	if got := kinds.sortedKinds(); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
