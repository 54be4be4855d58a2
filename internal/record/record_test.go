package record_test

import (
	"errors"
	"testing"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// The names are part of the stored format.
func TestKindsOfStoredNames(t *testing.T) {
	types := [record.Kinds]string{
		record.Entity: "a#b", record.Reminders: "a#b#reminders", record.Remembered: "a#b#remembered",
		record.Positions: "a#b#projection-v12", record.Operations: "a#b#projection", record.Held: "a#b#held#projection",
		record.Reaction: "a#b#reaction", record.Schedule: "a#b#schedule", record.Requests: "holdfast#requests",
	}
	for want := range record.Kinds {
		if got, owner := record.Of(types[want]); got != want || (owner != "a#b" && want < record.Requests) {
			t.Errorf("Of(%q): got kind %d of %q, want kind %d", types[want], got, owner, want)
		}
		if d := want.Describe(); d.Name == "" || d.Format == "" || d.Content == 0 || d.Removal == "" {
			t.Errorf("kind %d has the incomplete description %+v", want, d)
		}
	}
}

func TestReplaceKeepsOnlyLatestValue(t *testing.T) {
	ctx, store := t.Context(), memory.New()
	st := journal.Stream{Shard: journal.Shard{Type: "a" + record.ScheduleSuffix}, ID: "progress"}
	token, err := store.Claim(ctx, st.Shard, 1, 1, "test")
	if err != nil {
		t.Fatal(err)
	}

	for want := range uint64(3) {
		var got uint64
		if seq, _, err := record.Latest(ctx, store, st, &got); err != nil || seq != want || got != 10*want {
			t.Fatalf("got event %d with %d, %v; want event %d", seq, got, err, want)
		}
		if err := record.Replace(ctx, store, st, token, want, "value", 10*(want+1)); err != nil {
			t.Fatal(err)
		}
	}

	if page, err := store.Read(ctx, st, 0, 0); err != nil || len(page.Events) != 1 {
		t.Errorf("got %d events, %v; want 1", len(page.Events), err)
	}
	if _, stale := errors.AsType[*journal.ConflictError](record.Replace(ctx, store, st, token, 1, "value", 0)); !stale {
		t.Error("a stale writer has replaced the value")
	}
}
