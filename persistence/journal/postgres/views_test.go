//go:build postgres

package postgres_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

// renumberSQL returns the guide's statement that renumbers the events of a schema after a dump was restored.
func renumberSQL(tb testing.TB, schema string) string {
	tb.Helper()
	page, err := os.ReadFile("../../../docs/how-to/stores.md")
	_, statement, _ := strings.Cut(string(page), "```sql\nWITH")
	statement, _, found := strings.Cut("WITH"+statement, "```")
	if !found {
		tb.Fatalf("the guide has no statement that renumbers events: %v", err)
	}
	return strings.ReplaceAll(statement, "holdfast.", pgx.Identifier{schema}.Sanitize()+".")
}

// lines is a journal with a view that has a row for each event. A repeated event violates its key.
type lines struct {
	t     *testing.T
	store *postgres.Store
	token journal.Token
	db    *sql.DB
	seqs  map[string]uint64
	// before is called before each event is handled.
	before func(e projection.Envelope[credited]) error
	// after, if set, is called after an event's row has been inserted.
	after func(ctx context.Context, tx *sql.Tx, e projection.Envelope[credited]) error
	// observe is the projection's Observe function.
	observe func(projection.SliceStats)
	// together counts the reads of all slices with one statement.
	together atomic.Int64
	// tables and indexes are created in addition to the default ones.
	tables, indexes []string
}

func newLines(t *testing.T, schema string) *lines {
	t.Helper()
	l := &lines{t: t, store: closing(t, open(t, postgres.Config{Schema: schema})), db: viewDB(t), seqs: map[string]uint64{}}
	l.token, l.before = claimed(t, l.store, 1), func(projection.Envelope[credited]) error { return nil }
	return l
}

// add appends an event at a time. With replace it deletes the earlier ones, like a durable state.
func (l *lines) add(id string, at time.Time, replace bool) {
	l.t.Helper()
	a := adding(l.token, id, l.seqs[id])
	var err error
	if a.Events, err = creditType().EncodeEvents(credited{1}); err != nil {
		l.t.Fatal(err)
	}
	a.Time, a.Forget = at, replace
	mustAppend(l.t, l.store, a)
	l.seqs[id]++
}

func creditType() *persistence.Type[int, credited] {
	return persistence.NewType("account", func(sum int, e credited) int { return sum + e.Amount })
}

// countedTails is a store that counts the calls of TailSlices for all slices.
type countedTails struct {
	*postgres.Store

	n *atomic.Int64
}

func (c countedTails) TailSlices(ctx context.Context, entityType string, after map[int]journal.Offset, limit int) (map[int]journal.TailPage, error) {
	if len(after) == journal.Slices {
		c.n.Add(1)
	}
	return c.Store.TailSlices(ctx, entityType, after, limit)
}

// follow runs the view until stop is called.
func (l *lines) follow() (b *projection.Bound[credited, *sql.Tx], stop func()) {
	l.t.Helper()
	b, err := projection.New(projection.Config[credited, *sql.Tx]{
		Name: "lines", Source: creditType(), View: projection.PostgreSQL(l.db), PollTo: 50 * time.Millisecond, RetryTo: 50 * time.Millisecond, Timeout: endless,
		Observe: l.observe,
		Schema:  append([]string{"CREATE TABLE line (entity TEXT, seq BIGINT, PRIMARY KEY (entity, seq))"}, l.tables...),
		Indexes: append([]string{"CREATE INDEX line_seq ON line (seq)"}, l.indexes...),
		Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[credited]) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO line VALUES ($1, $2)", e.Entity, int64(e.Seq))
			if err == nil && l.after != nil {
				err = l.after(ctx, tx, e)
			}
			return errors.Join(err, l.before(e))
		},
	}).Bind(countedTails{l.store, &l.together}, persistence.BindOptions{})
	if err != nil {
		l.t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(l.t.Context())
	ended := make(chan error)
	go func() { ended <- b.Run(ctx, daemon.Process{Count: 1, Generation: 1, Epoch: 1, Node: "n"}) }()
	return b, func() {
		cancel()
		if err := <-ended; err != nil {
			l.t.Error(err)
		}
	}
}

// await waits until the view has n rows.
func (l *lines) await(n int) {
	l.t.Helper()
	waittest.Until(l.t, fmt.Sprint(n, " rows in the view"), func() bool {
		var got int
		return l.db.QueryRowContext(l.t.Context(), "SELECT count(*) FROM line").Scan(&got) == nil && got == n
	})
}

// inSlice returns the nth entity of a slice.
func inSlice(slice, n int) string {
	for i := 0; ; i++ {
		if id := fmt.Sprint("e", i); journal.SliceOf("account", id).Index == slice {
			n--
			if n < 0 {
				return id
			}
		}
	}
}

// Positions hold transaction numbers, which change when the events of a restored dump are renumbered.
func TestViewAfterRenumbering(t *testing.T) {
	schema := freshSchema(t)
	l := newLines(t, schema)
	const intact, replaced, stuck = 0, 1, 2 // slices, by what happens to the last handled event
	at, rows := time.Now().Add(-24*time.Hour), 0
	add := func(slice, entity int, replace bool) {
		at, rows = at.Add(time.Minute), rows+1
		l.add(inSlice(slice, entity), at, replace)
	}
	for round := range 2 { // the second time, some events are already renumbered
		for slice := range 3 {
			add(slice, 0, false)
			add(slice, 1, false)
		}
		add(stuck, 2, false)
		l.before = func(e projection.Envelope[credited]) error {
			if e.Entity == inSlice(stuck, 2) {
				return errors.New("bug")
			}
			return nil
		}
		b, stop := l.follow()
		l.await(rows - 1)
		waittest.Until(t, "a stuck slice", func() bool { s, _ := b.Status(t.Context()); return len(s.Stuck()) == 1 })
		stop()
		add(intact, 0, false)
		add(replaced, 0, false)
		add(replaced, 1, false)
		add(replaced, 1, true)
		rows-- // deleted before it was handled

		execSQL(t, renumberSQL(t, schema))
		add(intact, 1, false)
		add(replaced, 0, false)
		l.before = func(projection.Envelope[credited]) error { return nil }
		b, stop = l.follow()
		l.await(rows)
		if s, err := b.Status(t.Context()); err != nil || s.Defect != "" || len(s.Stuck()) > 0 {
			t.Errorf("round %d: got defect %q, stuck %v, %v, want none", round, s.Defect, s.Stuck(), err)
		}
		stop()
	}
}

// A handler that hangs in a shared transaction, and even ignores its ctx, must not keep other slices waiting.
func TestHangingHandlerInSharedTransaction(t *testing.T) {
	l := newLines(t, freshSchema(t))
	hanging, resume := make(chan struct{}, 2), make(chan struct{})
	l.before = func(e projection.Envelope[credited]) error {
		if e.Slice == 0 {
			hanging <- struct{}{}
			<-resume
		}
		return nil
	}
	b, stop := l.follow()
	defer stop()

	waittest.Until(t, "one read for all slices", func() bool { return l.together.Load() > 0 })
	var batch []journal.Append
	for slice := range journal.Slices {
		a := adding(l.token, inSlice(slice, 0), 0)
		a.Events, _ = creditType().EncodeEvents(credited{1})
		batch = append(batch, a)
	}

	l.store.Append(t.Context(), batch)
	<-hanging
	l.await(journal.Slices - 1)
	if n, err := l.store.CountAfter(t.Context(), "account", map[int]journal.Offset{0: "", 1: ""}); n != 2 || err != nil {
		t.Errorf("CountAfter: got %d, %v, want 2", n, err)
	}

	close(resume)
	l.await(journal.Slices)
	if err := b.Health().IndexError; err != nil {
		t.Error(err)
	}
}

func TestIndexOutlastsStatementTimeout(t *testing.T) {
	schema := freshSchema(t)
	l := newLines(t, schema)
	l.db = openView(t, postgres.Config{URL: server.URL() + " statement_timeout=1s", Schema: schema, Connections: 1})
	l.add("a", time.Now(), false)
	_, stop := l.follow()
	l.await(1)
	stop()

	execSQL(t, "CREATE FUNCTION "+quoted(schema, "slow")+"(n int8) RETURNS int8 IMMUTABLE LANGUAGE sql AS 'SELECT n FROM pg_sleep(1.5)'")
	l.indexes = []string{"CREATE INDEX line_slow ON line (slow(seq))"}
	_, stop = l.follow()
	defer stop()

	var timeout string
	waittest.Nil(t, "the index", func() error {
		return l.db.QueryRowContext(t.Context(), "SELECT current_setting('statement_timeout') FROM pg_indexes WHERE indexname = 'line_slow'").Scan(&timeout)
	})
	if timeout != "1s" {
		t.Errorf("got statement_timeout %s for later statements, want 1s", timeout)
	}
}
