//go:build postgres

package postgres_test

import (
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
)

// A store drops old records soon after its start.
func TestRecordRetentionDependsOnID(t *testing.T) {
	cfg := postgres.Config{Schema: freshSchema(t)}
	s := closing(t, open(t, cfg))
	token := claimed(t, s, 1)
	const day = 24 * time.Hour
	records := []struct {
		id   string
		age  time.Duration
		want bool
	}{
		{"old", 2 * day, false},
		{journal.KeepPrefix + "old", journal.KeepFor + day, false},
		{"young", day / 2, true},
		{journal.KeepPrefix + "young", 2 * day, true},
	}
	for _, r := range records {
		a := adding(token, "a", 0)
		a.Command, a.Time = &journal.Command{ID: r.id}, time.Now().Add(-r.age)
		mustAppend(t, s, a)
	}

	next := closing(t, open(t, cfg))
	for _, r := range records { // what has to go first, so that it is over when the others are looked for
		known := func() bool {
			_, known, err := next.Command(t.Context(), journal.Stream{Shard: account, ID: "a"}, r.id)
			if err != nil {
				t.Fatal(err)
			}
			return known
		}
		if !r.want {
			waittest.Until(t, r.id+" goes", func() bool { return !known() })
		} else if !known() {
			t.Errorf("%s of %v ago is gone, want it to stay", r.id, r.age)
		}
	}
}

// Pruning must not read the records of workflows again for each batch, nor read them before it deletes anything.
func TestPruningWithManyKeptRecords(t *testing.T) {
	schema := freshSchema(t)
	s := open(t, postgres.Config{Schema: schema})
	prune := s.Pruning()
	conn, table := session(t), quoted(schema, "command")
	insert := func(prefix string, n int, age, spacing time.Duration) {
		t.Helper()
		_, err := conn.Exec(t.Context(), "INSERT INTO "+table+" SELECT 'account', 'a', $1 || n, '', '', 1, $2::int8 + n * $3::int8 FROM generate_series(1, $4::int) n",
			prefix, time.Now().Add(-age).UnixNano(), int64(spacing), n)
		if err != nil {
			t.Fatal(err)
		}
	}
	number := func(sql string, args ...any) (n int) {
		t.Helper()
		if err := conn.QueryRow(t.Context(), sql, args...).Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	const day, kept, expired = 24 * time.Hour, 2 * postgres.PruneSpan, 10_000
	insert(journal.KeepPrefix, kept, 20*day, time.Second)
	insert("recent", expired, 30*time.Hour, time.Millisecond)
	insert("ancient", 10, 25*day, 0)
	left := func() int {
		return number("SELECT count(*) FROM "+table+" WHERE NOT starts_with(id, $1)", journal.KeepPrefix)
	}
	prune(t.Context())
	if got := left(); got >= expired {
		t.Errorf("after the first round: got %d expired records, want fewer than %d", got, expired)
	}

	for rounds := 0; prune(t.Context()); rounds++ {
		if rounds > 100 {
			t.Fatal("pruning does not finish")
		}
	}

	insert("late", 10, day+time.Minute, 0)
	prune(t.Context())
	if got, all := left(), number("SELECT count(*) FROM "+table); got != 0 || all != kept {
		t.Errorf("got %d expired records of %d, want 0 of %d", got, all, kept)
	}
	if err := s.Close(); err != nil { // a session publishes its statistics when it exits
		t.Fatal(err)
	}

	read := 0
	waittest.Until(t, "statistics", func() bool {
		read = number("SELECT idx_tup_read FROM pg_stat_user_indexes WHERE schemaname = $1 AND indexrelname = 'command_age'", schema)
		return read >= kept
	})
	if read > 2*kept {
		t.Errorf("pruning read %d index entries, want one pass over %d kept records", read, kept)
	}
}

// A running store obeys a longer period that another process records later, and a renewal restarts that period.
func TestRecordedRetention(t *testing.T) {
	const day = 24 * time.Hour
	schema := freshSchema(t)
	s := closing(t, open(t, postgres.Config{Schema: schema}))
	prune := s.Pruning()
	succeed(t, open(t, postgres.Config{Schema: schema, Retention: 7 * day}).Close())

	// Neither a shorter period nor a reader's period replaces the recorded one.
	succeed(t, open(t, postgres.Config{Schema: schema, Retention: time.Hour}).Close())
	succeed(t, open(t, postgres.Config{Schema: schema, Retention: 9 * day, ReadOnly: true}).Close())
	later := open(t, postgres.Config{Schema: schema})
	if got := later.Retention(); got != 7*day {
		t.Errorf("got the period %v, want the recorded %v", got, 7*day)
	}
	succeed(t, later.Close())

	records := []struct {
		id   string
		age  time.Duration
		want bool
	}{
		{"expired", 8 * day, false},
		{"renewed", 8 * day, true},
		{"recorded", 6 * day, true},
	}
	token, stream := claimed(t, s, 1), journal.Stream{Shard: account, ID: "a"}
	for _, r := range records {
		a := adding(token, stream.ID, 0)
		a.Command, a.Time = &journal.Command{ID: r.id}, time.Now().Add(-r.age)
		mustAppend(t, s, a)
	}
	succeed(t, s.RenewCommand(t.Context(), stream, "renewed"))

	for rounds := 0; prune(t.Context()); rounds++ {
		if rounds > 100 {
			t.Fatal("pruning does not finish")
		}
	}
	for _, r := range records {
		if _, found, err := s.Command(t.Context(), stream, r.id); found != r.want || err != nil {
			t.Errorf("%s: got %t, %v, want %t", r.id, found, err, r.want)
		}
	}
}
