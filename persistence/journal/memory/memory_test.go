package memory_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/journaltest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

func TestMemoryStoreConforms(t *testing.T) {
	slowtest.Skip(t)
	journaltest.RunComplete(t, func(*testing.T) journaltest.Open {
		s := memory.New()
		return func(*testing.T) journal.Journal { return s }
	})
}

// TestRecordRetentionDependsOnID checks that retention is correct even if the records' timestamps come from a skewed
// clock.
func TestRecordRetentionDependsOnID(t *testing.T) {
	for _, wrong := range []time.Duration{0, -48 * time.Hour, 48 * time.Hour} {
		synctest.Test(t, func(t *testing.T) { recordsLive(t, wrong) })
	}
}

func recordsLive(t *testing.T, wrong time.Duration) {
	t.Helper()
	s := memory.New()
	st := journal.Stream{Shard: journal.Shard{Type: "account"}, ID: "a"}
	token, err := s.Claim(t.Context(), st.Shard, 1, 1, "node")
	if err != nil {
		t.Fatal(err)
	}

	add := func(id string) error {
		return s.Append(t.Context(), []journal.Append{{Stream: st, Token: token, Command: &journal.Command{ID: id}, Time: time.Now().Add(wrong)}})[0].Err
	}
	ids := []string{"plain", journal.KeepPrefix + "long"}
	for _, tt := range []struct {
		after time.Duration
		known [2]bool
	}{
		{0, [2]bool{false, false}},
		{time.Hour, [2]bool{true, true}},
		{memory.Retention, [2]bool{false, true}},
		{journal.KeepFor, [2]bool{false, false}},
	} {
		time.Sleep(tt.after)
		for i, id := range ids {
			var dup *journal.DuplicateError
			if got := errors.As(add(id), &dup); got != tt.known[i] {
				t.Errorf("%s after %v, by a clock that is wrong by %v: got known %v, want %v", id, tt.after, wrong, got, tt.known[i])
			}
		}
	}
}
