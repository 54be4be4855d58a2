package dynamodb

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// pass lets virtual time pass.
func pass(d time.Duration) { time.Sleep(d) }

func keyed(tok journal.Token, expected uint64, id string, replySize int) journal.Append {
	a := adds(tok, "a", expected, "event")
	a.Command = &journal.Command{ID: id, Reply: make([]byte, replySize)}
	return a
}

// recorded reports whether the stream "a" has a record of id, and checks that the listing agrees.
func recorded(t *testing.T, s *Store, id string) bool {
	t.Helper()
	_, ok, err := s.Command(t.Context(), stream("a"), id)
	if err != nil {
		t.Fatal(err)
	}
	page, err := s.ListCommands(t.Context(), stream("a"), "", 0)
	listed := false
	for _, c := range page.Commands {
		listed = listed || c.ID == id
	}
	if err != nil || listed != ok {
		t.Fatalf("command %s: found: %v, listed: %v (%v)", id, ok, listed, err)
	}
	return ok
}

// records returns the number of command records that the items of the stream "a" contain.
func (f *fake) records() (n int) {
	for _, item := range f.logs[streamKey(stream("a"))] {
		if item[attrCommand] != nil || item[attrReply] != nil {
			n++
		}
	}
	return n
}

func TestCommandRecordsExpire(t *testing.T) {
	for name, test := range map[string]struct {
		id              string
		retention, kept time.Duration
		// unstamped: an earlier release has written the record.
		unstamped bool
	}{
		"default":         {id: "k", kept: 24 * time.Hour},
		"configured":      {id: "k", retention: time.Hour, kept: time.Hour},
		"long":            {id: journal.KeepPrefix + "k", kept: journal.KeepFor},
		"earlier release": {id: "k", kept: 31 * 24 * time.Hour, unstamped: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake()
				s := f.open(t, func(c *Config) { c.Retention = test.retention })
				tok := claim(t, s, 1)
				pass(999 * time.Millisecond) // the Date header omits this
				must(t, s, keyed(tok, 0, test.id, 1))
				if test.unstamped {
					delete(f.get(key(streamKey(stream("a")), origin())), attrStamp)
				}

				pass(test.kept)
				if err := one(t.Context(), s, keyed(tok, 1, test.id, 1)); !is[*journal.DuplicateError](err) || !recorded(t, s, test.id) {
					t.Fatalf("at the end of the retention period: got %v, want a DuplicateError", err)
				}
				pass(5 * time.Second)
				if recorded(t, s, test.id) {
					t.Fatal("the record has not expired")
				}

				must(t, s, keyed(tok, 1, test.id, 1))
				if err := one(t.Context(), s, keyed(tok, 2, test.id, 1)); !is[*journal.DuplicateError](err) || f.records() != 1 || texts(t, s) != "event event" {
					t.Errorf("got %v, %d records and the events %q; want a DuplicateError, one record and both events", err, f.records(), texts(t, s))
				}
			})
		})
	}
}

func TestExpiryIgnoresClocksOfNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		s := f.open(t, nil)
		const wrong = 72 * time.Hour
		f.ahead.Store(int64(wrong)) // the writer's clock is behind
		must(t, s, keyed(claim(t, s, 1), 0, "k", 1))
		pass(2 * wrong)
		f.ahead.Store(int64(-wrong + time.Hour)) // an hour has passed, and the reader's clock is ahead
		if !recorded(t, f.open(t, nil), "k") {
			t.Error("the record has expired after an hour")
		}
	})
}

// The time of an append comes from a clock that the program can replace, so it must not shorten the retention.
func TestExpiryIgnoresTimeOfAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFake().open(t, nil)
		a := keyed(claim(t, s, 1), 0, "k", 1)
		a.Time = time.Now().Add(-72 * time.Hour)
		must(t, s, a)
		pass(time.Hour)
		if !recorded(t, s, "k") {
			t.Error("the record has expired after an hour")
		}
	})
}

// A lookup lets the next append omit its own, which must not hide a record that another store writes in between.
func TestDuplicateAfterLookup(t *testing.T) {
	f := newFake()
	s := f.open(t, nil)
	tok := claim(t, s, 1)
	must(t, s, adds(tok, "a", 0, "event"))
	recorded(t, s, "k")
	only := keyed(tok, 1, "k", 1)
	only.Events = nil
	must(t, f.open(t, nil), only)
	if err := one(t.Context(), s, keyed(tok, 1, "k", 1)); !is[*journal.DuplicateError](err) {
		t.Errorf("got %v, want a DuplicateError", err)
	}
}

func TestExpiredLargeRepliesAreRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		s := f.open(t, nil)
		tok := claim(t, s, 1)
		seq := uint64(0)
		write := func(n int) {
			for range n {
				must(t, s, keyed(tok, seq, fmt.Sprint(seq), largeReply))
				seq++
			}
		}
		write(2*sweepItems + 1)
		pass(13 * time.Hour)
		write(2)
		if n := f.records(); n != 2*sweepItems+3 {
			t.Fatalf("got %d records within the retention period, want all", n)
		}

		pass(13 * time.Hour)
		write(3)
		if page, err := s.Read(t.Context(), stream("a"), 0, 0); err != nil || uint64(len(page.Events)) != seq || f.records() != 5 {
			t.Errorf("got %d records and %d events (%v), want 5 and %d", f.records(), len(page.Events), err, seq)
		}
	})
}

// A process without the parameter obeys the period that another one records later, and a renewal restarts that period.
func TestRecordedRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		s := f.open(t, func(*Config) {})
		tok := claim(t, s, 1)
		must(t, s, keyed(tok, 0, "renewed", 1))
		must(t, s, keyed(tok, 1, "plain", 1))
		if _, err := mark.RaiseRetention(t.Context(), f.open(t, func(*Config) {}), 72*time.Hour); err != nil {
			t.Fatal(err)
		}

		pass(48 * time.Hour)
		if !recorded(t, s, "plain") {
			t.Error("the record has expired within the recorded period")
		}
		if err := s.RenewCommand(t.Context(), stream("a"), "renewed"); err != nil {
			t.Fatal(err)
		}
		pass(48 * time.Hour)
		if plain, renewed := recorded(t, s, "plain"), recorded(t, s, "renewed"); plain || !renewed {
			t.Errorf("after four days: got the plain record %t and the renewed one %t, want only the renewed one", plain, renewed)
		}
	})
}
