package projection_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/record/carry"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// outbox records the calls of a reaction's function.
type outbox struct {
	// result, if set, returns the function's result.
	result func(e projection.Envelope[Deposited]) error

	mu      sync.Mutex
	amounts []int
	keys    []string
}

func (o *outbox) publish(ctx context.Context, _ sharding.Router, e projection.Envelope[Deposited]) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.amounts, o.keys = append(o.amounts, e.Event.Amount), append(o.keys, sharding.Key(ctx))
	if o.result != nil {
		return o.result(e)
	}
	return nil
}

// published returns the sorted amounts.
func (o *outbox) published() []int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Sorted(slices.Values(o.amounts))
}

func (o *outbox) want(t *testing.T, want ...int) {
	t.Helper()
	if got := o.published(); !slices.Equal(got, want) {
		t.Errorf("got calls for %v, want %v", got, want)
	}
}

// deploy binds and prepares the reaction, as a starting node does.
func (o *outbox) deploy(t *testing.T, store journal.Journal, from projection.Start) *projection.Bound[Deposited, projection.NoTx] {
	t.Helper()
	b, err := projection.React("outbox", newAccounts(), from, o.publish).Bind(store, persistence.BindOptions{})
	if err == nil {
		err = b.Prepare(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// pass lets virtual time pass.
func pass(d time.Duration) { time.Sleep(d) }

// runFor runs a reaction for some virtual time, and returns its status.
func runFor(t *testing.T, b *projection.Bound[Deposited, projection.NoTx], d time.Duration) projection.Status {
	t.Helper()
	defer start(t, b, process(0, 1, 1)).end(t)
	pass(d)
	s, err := b.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// The start is the first deployment, even if the reaction first runs after a restart. Earlier events are not decoded.
func TestReactionFromNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, o := newLedger(t, memory.New()), &outbox{}
		l.deposit("anna", 1)
		l.append("anna", journal.Event{Type: "unknown", Version: 1, Payload: []byte("{")})
		pass(time.Second)
		o.deploy(t, l.store, projection.FromNow())
		l.deposit("anna", 2)
		pass(time.Hour)
		l.deposit("ben", 3)
		pass(time.Second)
		runFor(t, o.deploy(t, l.store, projection.FromNow()), time.Second)
		o.want(t, 2, 3)
	})
}

func TestReactionAgeLimit(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		absent time.Duration
		stuck  bool
	}{
		"28 days": {28 * day, false},
		"30 days": {30 * day, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, o := newLedger(t, memory.New()), &outbox{}
				l.deposit("anna", 1)
				pass(365 * day) // does not count, because the reaction did not exist
				runFor(t, o.deploy(t, l.store, projection.From(time.Time{})), time.Second)
				l.deposit("anna", 2)
				pass(c.absent)
				s := runFor(t, o.deploy(t, l.store, projection.From(time.Time{})), time.Second)
				if !c.stuck {
					o.want(t, 1, 2)
					return
				}
				if stuck := s.Stuck(); len(stuck) != 1 || !strings.Contains(stuck[0].Error(), "could run twice") {
					t.Errorf("got %v, want one event that is too old", stuck)
				}

				later := projection.From(time.Now())
				l.deposit("anna", 3)
				runFor(t, o.deploy(t, l.store, later), time.Second)
				o.want(t, 1, 3)
			})
		})
	}
}

func TestReactionResults(t *testing.T) {
	no := sharding.Reject("no")
	for name, c := range map[string]struct {
		result func() error
		stuck  bool
	}{
		"rejection":           {func() error { return fmt.Errorf("details: %w", no) }, false},
		"rejection and error": {func() error { return errors.Join(no, errors.New("broker is down")) }, true},
		"half-done command":   {func() error { return &sharding.Error{Code: sharding.Failed, Err: no} }, true},
		"panic":               {func() error { panic("bug") }, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLedger(t, memory.New())
				o := &outbox{result: func(e projection.Envelope[Deposited]) error {
					if e.Event.Amount == 2 {
						return c.result()
					}
					return nil
				}}
				b := o.deploy(t, l.store, projection.FromNow())
				l.deposit("anna", 1, 2, 3)
				s := runFor(t, b, 10*time.Second)
				if !c.stuck {
					o.want(t, 1, 2, 3)
					if got := b.Health().Rejected; got != 1 {
						t.Errorf("got %d rejections, want 1", got)
					}
					return
				}

				if stuck := s.Stuck(); len(stuck) != 1 || stuck[0].Stuck.Seq != 2 {
					t.Errorf("got %v, want the slice stuck at event 2", stuck)
				}
				// Retries neither repeat the first event nor change the key of the second.
				if got := o.published(); len(got) < 3 || got[1] != 2 || slices.Contains(got, 3) || len(slices.Compact(o.keys)) != 2 {
					t.Errorf("got calls for %v with keys %v, want event 1 once and then event 2", got, o.keys)
				}
			})
		})
	}
}

func TestInvalidReaction(t *testing.T) {
	for want, p := range map[string]*projection.Projection[Deposited, projection.NoTx]{
		"durable state":        projection.React("r", persistence.NewState[Deposited]("last"), projection.FromNow(), new(outbox).publish),
		"function is required": projection.React("r", newAccounts(), projection.FromNow(), nil),
	} {
		if err := p.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error that contains %q", err, want)
		}
	}
}

// A restored journal uses sequence numbers again. The new events must not get the keys of the lost ones.
func TestReactionAfterRestore(t *testing.T) {
	slowtest.Skip(t)
	dir, o, all := t.TempDir(), &outbox{}, projection.From(time.Time{})
	store := openJournal(t, filepath.Join(dir, "journal.db"))
	l := newLedger(t, store)
	handle := func(generation, events uint64) {
		b, p := o.deploy(t, l.store, all), process(0, 1, 1)
		p.Generation = generation
		defer start(t, b, p).end(t)
		awaitEvents(t, b, p, events)
	}
	l.deposit("anna", 1, 2)
	handle(1, 2)
	if err := store.Backup(t.Context(), filepath.Join(dir, "backup.db")); err != nil {
		t.Fatal(err)
	}

	l.deposit("anna", 3)
	lost := time.Now()
	handle(1, 3)
	waittest.Until(t, "the next millisecond", func() bool { return time.Now().UnixMilli() > lost.UnixMilli() })

	l = newLedger(t, openJournal(t, filepath.Join(dir, "backup.db")))
	l.seqs["anna"] = 2
	l.deposit("anna", 4)
	handle(2, 3)
	o.want(t, 1, 2, 3, 4)
	if len(slices.Compact(o.keys)) != 4 {
		t.Errorf("got keys %v, want 4 different ones", o.keys)
	}
}

func TestReactionAfterJournalCopy(t *testing.T) {
	slowtest.Skip(t)
	l, o, all := newLedger(t, memory.New()), &outbox{}, projection.From(time.Time{})
	l.depositAll(1)
	b := o.deploy(t, l.store, all)
	run := start(t, b, process(0, 1, 1))
	awaitEvents(t, b, process(0, 1, 1), 150)
	run.end(t)
	l.depositAll(2)

	// Data of an unknown view makes a copy drop the positions of all views.
	from, _ := l.store.(*memory.Store)
	if names, err := archive.RebuiltViews(t.Context(), storeWithViews{from, []string{"unknown"}}); err != nil || len(names) != 0 {
		t.Errorf("got rebuilt views %v, %v, want none", names, err)
	}

	p := l.moveJournal()
	b = o.deploy(t, l.store, all)
	start(t, b, p)
	awaitEvents(t, b, p, 300)
	o.want(t, append(slices.Repeat([]int{1}, 150), slices.Repeat([]int{2}, 150)...)...)
}

// In a copy by release 5, which has no backlogs, deleted events make the position uncertain. A view repeats events to
// be safe, but a reaction must not repeat old ones.
func TestReactionWithUncertainPosition(t *testing.T) {
	l, o := newLedger(t, memory.New()), &outbox{}
	reaction := projection.React("outbox", newAccounts(), projection.FromNow(), o.publish)
	deploy := func(later time.Duration) *projection.Bound[Deposited, projection.NoTx] {
		b, err := reaction.Bind(l.store, persistence.BindOptions{Now: func() time.Time { return time.Now().Add(later) }})
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	b := deploy(-time.Hour)
	l.deposit("anna", 1, 2)
	l.expire("anna", 1)
	l.deposit(inSlice(journal.SliceOf("account", "anna").Index), 3)
	run := start(t, b, process(0, 1, 1))
	awaitEvents(t, b, process(0, 1, 1), 2)
	run.end(t)
	p := l.moveJournal()
	backlog := carry.Stream("outbox", 1, journal.SliceOf("account", "anna").Index)
	token, err := l.store.Claim(t.Context(), backlog.Shard, p.Generation, 1, "test")
	if err == nil {
		err = l.store.Append(t.Context(), []journal.Append{{Stream: backlog, Token: token, Expected: 1, Forget: true}})[0].Err
	}
	if err != nil {
		t.Fatal(err)
	}

	l.deposit("anna", 4)
	b = deploy(2 * time.Hour)
	start(t, b, p)
	if s := awaitEvents(t, b, p, 3); s.Defect != projection.Uncertain {
		t.Errorf("got defect %q, want %q", s.Defect, projection.Uncertain)
	}
	o.want(t, 2, 3, 4)
}
