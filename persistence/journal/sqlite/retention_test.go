package sqlite_test

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
)

// A process obeys a longer period that another one records later, and a renewal restarts that period.
func TestRecordedRetention(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal.db")
	synctest.Test(t, func(t *testing.T) {
		open := func(retention time.Duration) *sqlite.Store {
			s, err := sqlite.Open(t.Context(), sqlite.Config{Path: path, Retention: retention})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = s.Close() })
			return s
		}
		s, stream := open(10*time.Minute), journal.Stream{Shard: journal.Shard{Type: "account"}, ID: "a"}
		token, err := s.Claim(t.Context(), stream.Shard, 1, 1, "test")
		if err != nil {
			t.Fatal(err)
		}
		for _, id := range []string{"renewed", "plain", "newest"} {
			if r := s.Append(t.Context(), []journal.Append{{Stream: stream, Token: token, Command: &journal.Command{ID: id}}}); r[0].Err != nil {
				t.Fatal(r[0].Err)
			}
		}
		want := func(id string, kept bool) {
			t.Helper()
			if _, found, err := s.Command(t.Context(), stream, id); found != kept || err != nil {
				t.Errorf("%s at %v: got %t, %v, want %t", id, time.Now(), found, err, kept)
			}
		}

		_ = open(time.Hour).Close()
		time.Sleep(40 * time.Minute)
		want("plain", true)
		if got := open(10 * time.Minute).Retention(); got != time.Hour {
			t.Errorf("got the period %v, want the recorded hour", got)
		}

		if err := s.RenewCommand(t.Context(), stream, "renewed"); err != nil {
			t.Fatal(err)
		}
		_ = s.Append(t.Context(), []journal.Append{{Stream: stream, Token: token, Command: &journal.Command{ID: "later"}}})
		time.Sleep(40 * time.Minute)
		want("plain", false)
		want("renewed", true)
	})
}
