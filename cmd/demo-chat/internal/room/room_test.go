package room_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/room"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/sharding"
)

// say posts a line without reaching the rate limit, and returns the new state.
func say(t *testing.T, r room.Room, i int, text string) room.Room {
	t.Helper()
	events, err := r.Say(room.Say{Name: fmt.Sprint("p", i%50), Text: text, Key: fmt.Sprint(i)}, time.Unix(int64(i), 0))
	if err != nil {
		t.Fatal(err)
	}
	return r.Apply(events[0])
}

func TestWindowLimitsLinesAndBytes(t *testing.T) {
	for name, text := range map[string]string{"short": "x", "long": strings.Repeat("x", room.MaxText)} {
		t.Run(name, func(t *testing.T) {
			var r room.Room
			for i := range 1000 {
				r = say(t, r, i, text)
				bytes := 0
				for _, l := range r.Lines {
					bytes += l.Size()
				}
				if len(r.Lines) > room.WindowLines || bytes > room.WindowBytes || bytes != r.Bytes || cap(r.Lines) > 4*room.WindowLines {
					t.Fatalf("after %d lines: %d in memory of capacity %d, %d bytes, counted as %d", i+1, len(r.Lines), cap(r.Lines), bytes, r.Bytes)
				}
				if first, last := r.Lines[0].ID, r.Lines[len(r.Lines)-1].ID; last != uint64(i+1) || last-first+1 != uint64(len(r.Lines)) {
					t.Fatalf("after %d lines: ids %d to %d in %d lines", i+1, first, last, len(r.Lines))
				}
			}

			if name == "short" && len(r.Lines) != room.WindowLines {
				t.Errorf("got %d lines, want %d", len(r.Lines), room.WindowLines)
			}
		})
	}
}

func TestNewLinePreservesEarlierState(t *testing.T) {
	var r room.Room
	for i := range 150 {
		before := r
		kept := slices.Clone(before.Lines)
		r = say(t, r, i, "x")
		say(t, before, i, "another branch, as of a write that failed")
		if !slices.Equal(before.Lines, kept) {
			t.Fatalf("line %d changed the state before it", i)
		}
		_ = say(t, r, i+1, "y")
	}
}

func TestRateLimitIsPerSender(t *testing.T) {
	var r room.Room
	now := time.Unix(1000, 0)
	line := func(name string) error {
		events, err := r.Say(room.Say{Name: name, Text: "x", Key: "k"}, now)
		if err == nil {
			r = r.Apply(events[0])
		}
		return err
	}
	for i := range room.PaceLines {
		if err := line("anna"); err != nil {
			t.Fatalf("line %d: %v", i, err)
		}
	}

	if err := line("anna"); !errors.Is(err, room.ErrPace) {
		t.Errorf("got %v, want ErrPace", err)
	}
	if err := line("ben"); err != nil {
		t.Errorf("somebody else: got %v, want nil", err)
	}

	now = now.Add(room.Pace)
	if err := line("anna"); err != nil {
		t.Errorf("later: got %v, want nil", err)
	}
	now = now.Add(-time.Hour) // the clock of another node
	if err := line("cleo"); err != nil || r.Receipt().At < time.Unix(1000, 0).UnixMilli() {
		t.Errorf("a clock that goes back: got %v and time %d, want a time not before the last", err, r.Receipt().At)
	}
}

func TestRoomReplayAndDeduplication(t *testing.T) {
	var published []room.Line
	rooms := room.NewRooms(func(_ context.Context, id string, lines []room.Line) {
		if id == "lobby" {
			published = append(published, lines...)
		}
	})
	kit := persistencetest.New(t, rooms.Type)
	client := room.Client{Rooms: rooms, Router: kit}
	first, err := client.Say(t.Context(), "lobby", room.Say{Name: "anna", Text: "hello", Key: "1"})
	if err != nil || first.ID != 1 {
		t.Fatalf("got %+v and %v, want line 1", first, err)
	}

	for i := range 200 {
		if _, err := client.Say(t.Context(), "lobby", room.Say{Name: fmt.Sprint("p", i%20), Text: "more", Key: fmt.Sprint(i)}); err != nil {
			t.Fatal(err)
		}
	}

	again, err := client.Say(t.Context(), "lobby", room.Say{Name: "anna", Text: "hello", Key: "1"})
	if err != nil || again != first {
		t.Errorf("a repeat: got %+v and %v, want %+v", again, err, first)
	}
	if _, err := client.Say(t.Context(), "lobby", room.Say{Name: "anna", Text: "other", Key: "1"}); sharding.CodeOf(err) != sharding.CommandReused {
		t.Errorf("another text under the key: got %v, want it refused", err)
	}

	for _, s := range []room.Say{{Name: "a/b", Text: "one", Key: "c"}, {Name: "a", Text: "another", Key: "b/c"}} {
		if _, err := client.Say(t.Context(), "names", s); err != nil {
			t.Errorf("%s with the key %s: got %v, want the keys of two people kept apart", s.Name, s.Key, err)
		}
	}

	page, err := client.Since(t.Context(), "lobby", 195)
	if err != nil || page.Last != 201 || len(page.Lines) != 6 || page.First != 201-room.WindowLines+1 {
		t.Errorf("since 195: got last %d, first %d, %d lines and %v, want 201, %d, 6", page.Last, page.First, len(page.Lines), err, 201-room.WindowLines+1)
	}
	if len(published) != 201 || published[0].ID != 1 || published[200].ID != 201 {
		t.Errorf("published: got %d lines, want each once, in order", len(published))
	}
}

func TestNames(t *testing.T) {
	for name, ok := range map[string]bool{
		"lobby": true, "a": true, "0-9._x": true, strings.Repeat("a", room.MaxRoom): true,
		"": false, "Lobby": false, "-a": false, ".": false, "a/b": false, "a b": false, "ä": false, strings.Repeat("a", room.MaxRoom+1): false,
	} {
		if err := room.CheckRoom(name); (err == nil) != ok || (err != nil && !errors.Is(err, room.ErrRoom)) {
			t.Errorf("room %q: got %v, want it taken: %v", name, err, ok)
		}
	}

	for name, ok := range map[string]bool{
		"Anna": true, "Ännä Ö": true, "安娜": true, "🦊": true, "👩\u200d👩\u200d👧": true, "علی\u200cرضا": true, "an\u200dna": false,
		"": false, " ": false, "a ": false, "a\nb": false, "a\u202eb": false, "a\u200bb": false, "\xff": false, strings.Repeat("a", room.MaxName+1): false,
	} {
		if err := room.CheckName(name); (err == nil) != ok {
			t.Errorf("name %q: got %v, want it taken: %v", name, err, ok)
		}
	}
}
