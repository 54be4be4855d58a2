package projection_test

import (
	"context"
	"database/sql"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// looks notes how soon each slice was read again after events and its end.
type looks struct {
	journal.Journal
	// emptyEnd: only an empty page is the end, as in DynamoDB.
	emptyEnd bool

	mu     sync.Mutex
	events map[int]bool // in the page before
	found  map[int]time.Time
	after  []time.Duration
}

func (l *looks) Tail(ctx context.Context, s journal.Slice, after journal.Offset, limit int) (journal.TailPage, error) {
	l.begins(s.Index)
	page, err := l.Journal.Tail(ctx, s, after, limit)
	page.More = page.More || (len(page.Events) > 0 && l.emptyEnd)
	l.ends(s.Index, page)
	return page, err
}

func (l *looks) begins(slice int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at, ok := l.found[slice]; ok {
		l.after = append(l.after, time.Since(at))
		delete(l.found, slice)
	}
}

func (l *looks) ends(slice int, page journal.TailPage) {
	l.mu.Lock()
	defer l.mu.Unlock()
	events := len(page.Events) > 0
	if !page.More && (events || (l.emptyEnd && l.events[slice])) {
		l.found[slice] = time.Now()
	}
	l.events[slice] = events
}

// wideLooks are looks of which one may be at several slices.
type wideLooks struct{ *looks }

func (l wideLooks) TailSlices(ctx context.Context, entityType string, after map[int]journal.Offset, limit int) (map[int]journal.TailPage, error) {
	for slice := range after {
		l.begins(slice)
	}
	pages, err := journal.TailSlices(ctx, l.Journal, entityType, after, limit)
	for slice, page := range pages {
		l.ends(slice, page)
	}
	return pages, err
}

func TestUnderLoadASliceIsReadLessOften(t *testing.T) {
	slowtest.Skip(t)
	t.Run("the end comes with events", func(t *testing.T) { readsLessOften(t, false, false) })
	t.Run("the end is an empty page", func(t *testing.T) { readsLessOften(t, true, false) })
	t.Run("slices are read together", func(t *testing.T) { readsLessOften(t, false, true) })
}

func readsLessOften(t *testing.T, emptyEnd, together bool) {
	t.Helper()
	l, db := memoryRig(t)
	store := &looks{Journal: l.store, emptyEnd: emptyEnd, events: map[int]bool{}, found: map[int]time.Time{}}
	reads := journal.Journal(store)
	if together {
		reads = wideLooks{store}
	}

	c := fast(projection.Config[Deposited, *sql.Tx]{View: projection.SQLite(db), Gather: 30 * time.Millisecond, Batch: 2})
	b := bind(t, c, reads, persistence.BindOptions{})
	l.deposit(account(1), 1, 2, 3, 4, 5) // behind: these pages do not wait for each other
	start(t, b, process(0, 1, 1))
	for n := range 5 {
		l.deposit(account(1), n+1)
		waittest.Until(t, "the event in the view", func() bool {
			var last uint64
			return db.QueryRowContext(t.Context(), `SELECT last FROM total WHERE entity = ?`, account(1)).Scan(&last) == nil && last == l.seqs[account(1)]
		})
	}

	l.wantTotals(db)
	store.mu.Lock()
	defer store.mu.Unlock()
	if len(store.after) == 0 {
		t.Error("no slice was read again")
	}

	for _, d := range store.after {
		if d < c.Gather {
			t.Errorf("read again after %v, want %v at least", d, c.Gather)
		}
	}
}
