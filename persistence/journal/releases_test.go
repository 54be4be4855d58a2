package journal_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

func TestNoteReleaseRecordsEventVersions(t *testing.T) {
	j := memory.New()
	began := time.Date(2026, 11, 2, 9, 0, 0, 0, time.UTC)
	note := func(minute int, version string, events map[string]map[string]uint16) (others []string) {
		t.Helper()
		got, err := journal.NoteRelease(t.Context(), j, "bank", journal.Release{Version: version, Since: began.Add(time.Duration(minute) * time.Minute), Events: events})
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range got {
			others = append(others, r.Version)
		}
		return others
	}
	first := map[string]map[string]uint16{"account": {"paid": 1}}
	second := map[string]map[string]uint16{"account": {"paid": 2, "closed": 1}}
	for minute, step := range []struct {
		version string
		events  map[string]map[string]uint16
		others  string
	}{
		{"1", first, "[]"},
		{"2", second, "[1]"},
		{"1", first, "[2]"}, // taken back
		{"2", map[string]map[string]uint16{"order": {"placed": 1}}, "[1]"}, // a node with other types
		{"2", second, "[1]"},
	} {
		if got := fmt.Sprint(note(minute, step.version, step.events)); got != step.others {
			t.Errorf("release %s at minute %d: got others %s, want %s", step.version, minute, got, step.others)
		}
	}

	got, err := journal.Releases(t.Context(), j, "bank")
	if err != nil || len(got) != 2 || !got[0].Since.Equal(began.Add(time.Minute)) || got[0].Events["order"] == nil {
		t.Fatalf("got %v, %v, want release 2 since 09:01 with two types, and release 1", got, err)
	}
	for _, tt := range []struct {
		typ, event string
		version    uint16
		reads      bool
	}{{"account", "paid", 1, true}, {"account", "paid", 2, false}, {"account", "closed", 1, false}, {"order", "placed", 1, true}} {
		if reads := got[1].Reads(tt.typ, tt.event, tt.version); reads != tt.reads {
			t.Errorf("release 1 and %s of %s, version %d: got %t, want %t", tt.event, tt.typ, tt.version, reads, tt.reads)
		}
	}

	if others, err := journal.Releases(t.Context(), j, "other"); err != nil || len(others) != 0 {
		t.Errorf("another cluster: got %v, %v, want none", others, err)
	}
	many := map[string]map[string]uint16{}
	for typ := range 500 {
		many[fmt.Sprint("type-", typ)] = map[string]uint16{"a rather long name of an event": 1, "and another one that is as long": 2}
	}

	for i := range 4 {
		note(10+i, fmt.Sprint("large ", i), many)
	}
	if got, err := journal.Releases(t.Context(), j, "bank"); err != nil || len(got) == 0 || got[0].Version != "large 3" {
		t.Errorf("large releases: got %d, %v, want the last one first", len(got), err)
	}
}
