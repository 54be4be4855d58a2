package diagnosis_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

type booked struct{ Amount int }

func TestFailingViewIsReportedUntilItRecovers(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	var broken atomic.Bool
	broken.Store(true)
	books := persistence.NewType("book", func(sum int, e booked) int { return sum + e.Amount })
	book := persistence.Handle(books, "add", func(_, amount int) ([]booked, error) { return []booked{{amount}}, nil }, func(sum int) int { return sum })
	view := projection.New(projection.Config[booked, projection.NoTx]{
		Name: "sums", Source: books, View: projection.Idempotent(nil),
		Handle: func(context.Context, projection.NoTx, projection.Envelope[booked]) error {
			if broken.Load() {
				return errors.New("no such table: zoe")
			}
			return nil
		},
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{books, view}}, func(c *holdfasttest.Cluster) {
		if _, err := book.Ask(context.Background(), c, "a", 1); err != nil {
			c.Fatal(err)
		}
		if p := named(c, 0, problems.ViewFailing); p.About != "sums" || !strings.Contains(p.Cause, "no such table") || strings.Contains(p.What, "zoe") {
			c.Errorf("got %+v, want the view, and the error as its cause only", p)
		}
		broken.Store(false)
		over(c, 0, problems.ViewFailing, 2*time.Minute)
	})
}

// After a long outage of the store, a view waits for its next attempt. The status reports that without a long gap.
func TestViewInBackoffIsReported(t *testing.T) {
	slowtest.Skip(t)
	books := persistence.NewType("book", func(sum int, e booked) int { return sum + e.Amount })
	persistence.Query(books, "sum", func(sum int, _ struct{}) (int, error) { return sum, nil })
	view := projection.New(projection.Config[booked, projection.NoTx]{
		Name: "sums", Source: books, View: projection.Idempotent(nil),
		Handle: func(context.Context, projection.NoTx, projection.Envelope[booked]) error { return nil },
	})

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{books, view}}, func(c *holdfasttest.Cluster) {
		// watch returns the longest time without a problem before the view is reported, and whether it is.
		watch := func(outage time.Duration) (gap time.Duration, reported bool) {
			pause(soon)
			c.StoreDown(outage)
			pause(outage)
			for range 40 {
				list := c.Node(0).Problems(c.Context()).Problems
				if strings.Contains(kinds(list), string(problems.ViewFailing)) {
					return gap, true
				}
				if len(list) == 0 {
					gap += 500 * time.Millisecond
				}
				pause(500 * time.Millisecond)
			}
			return gap, false
		}

		if _, reported := watch(5 * time.Second); reported {
			c.Error("got a failing view after a short outage, want none")
		}
		if gap, reported := watch(35 * time.Second); !reported || gap > 3*time.Second {
			c.Errorf("got reported = %t after %v without a problem, want a report within 3s", reported, gap)
		}
	})
}

func TestFailingPartnerIsReportedUntilItRecovers(t *testing.T) {
	t.Parallel()
	var away atomic.Bool
	away.Store(true)
	payments := workflow.New("payment", func(ctx context.Context, w *workflow.Run, amount int) (int, error) {
		return workflow.Step(ctx, w, "charge", func(context.Context) (int, error) {
			if away.Load() {
				return 0, errors.New("the provider does not answer")
			}
			return amount, nil
		})
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{payments}}, func(c *holdfasttest.Cluster) {
		if err := payments.Start(context.Background(), c, "p-1", 5); err != nil {
			c.Fatal(err)
		}
		if p := named(c, 0, problems.StepFailing); p.About != "payment" || !strings.Contains(p.Cause, "provider does not answer") {
			c.Errorf("got %+v, want the type and what the step says", p)
		}
		away.Store(false)
		over(c, 0, problems.StepFailing, 10*time.Minute)
	})
}

// machines are entities whose code does what a test wants.
func machines(mailbox int, work func()) (sharding.Entity, sharding.Method[int, int]) {
	t := sharding.NewType[int]("machine")
	t.Mailbox = mailbox
	return t, sharding.Handle(t, "work", func(_ *int, n int) (int, error) {
		work()
		return n, nil
	})
}

func TestStuckEntityAndItsRemedyAreReported(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	var hangs func()
	all, work := machines(0, func() { hangs() })
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{all}}, func(c *holdfasttest.Cluster) {
		release := make(chan struct{})
		defer close(release)
		hangs = func() { <-release }
		c.Go(func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			_, _ = work.Ask(ctx, c, "m 1", 1)
		})
		pause(10 * time.Second) // StuckAfter
		if p := named(c, 0, problems.EntityStuck); p.About != "machine/m 1" || p.Do != "holdfast free machine 'm 1'" {
			c.Errorf("got %+v, want the entity and the command that frees it", p)
		}
		if _, err := c.Node(0).FreeEntity(context.Background(), "machine", "m 1", false); err != nil {
			c.Fatal(err)
		}
		over(c, 0, problems.EntityStuck, time.Minute)
	})
}

// silentStore stops responding to loads and probes while silent is set.
type silentStore struct {
	journal.Journal

	silent *atomic.Bool
}

func (s silentStore) wait(ctx context.Context) {
	for s.silent.Load() && ctx.Err() == nil {
		pause(100 * time.Millisecond)
	}
}

func (s silentStore) ReadClaim(ctx context.Context, cluster string) (journal.Claim, error) {
	s.wait(ctx)
	return s.Journal.ReadClaim(ctx, cluster)
}

func (s silentStore) Read(ctx context.Context, st journal.Stream, after uint64, limit int) (journal.Page, error) {
	s.wait(ctx)
	return s.Journal.Read(ctx, st, after, limit)
}

func TestLoadFromSilentStoreIsNotStuck(t *testing.T) {
	t.Parallel()
	var silent atomic.Bool
	configure := func(_ int, c *holdfast.Config) { c.Journal = silentStore{memory.New(), &silent} }
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{accounts}, Configure: configure}, func(c *holdfasttest.Cluster) {
		silent.Store(true)
		defer silent.Store(false)
		c.Go(func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			_, _ = deposit.Ask(ctx, c, "a", 1)
		})
		pause(20 * time.Second)
		if len(c.Node(0).StuckEntities()) != 1 {
			c.Fatal("the load has not been waiting for StuckAfter")
		}
		if r := c.Node(0).Problems(context.Background()); strings.Contains(kinds(r.Problems)+kinds(r.Past), string(problems.EntityStuck)) {
			c.Errorf("got %s, past %s, want no stuck entity", kinds(r.Problems), kinds(r.Past))
		}
	})
}

func TestOverloadedEntityIsReported(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	all, work := machines(10, func() { pause(50 * time.Millisecond) })
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{all}}, func(c *holdfasttest.Cluster) {
		until := time.Now().Add(15 * time.Second)
		for range 30 {
			c.Go(func(ctx context.Context) {
				for time.Now().Before(until) {
					_, _ = work.Ask(ctx, c, "hot", 1)
					pause(50 * time.Millisecond)
				}
			})
		}
		if p := named(c, 0, problems.EntityHot); p.About != "machine/hot" {
			c.Errorf("got %+v, want the entity", p)
		}
		over(c, 0, problems.EntityHot, 2*time.Minute)
	})
}

// A release that was taken back cannot read what the newer one has stored.
func TestUnloadableEntityIsReported(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	type written struct{ Text string }
	notes := func(version uint16) (sharding.Entity, sharding.Method[string, string]) {
		t := persistence.NewType("note", func(_ string, e written) string { return e.Text })
		if version > 1 {
			persistence.EventVersion(t, "written", version, func(uint16, []byte) (written, error) { return written{}, nil })
		} else {
			persistence.Event[written](t, "written")
		}
		return t, persistence.Handle(t, "write", func(_, text string) ([]written, error) { return []written{{text}}, nil }, func(text string) string { return text })
	}
	before, read := notes(1)
	after, write := notes(2)
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{before}}, func(c *holdfasttest.Cluster) {
		for i := range 3 {
			c.Replace(i, after)
		}
		if _, err := write.Ask(context.Background(), c, "zoe", "x"); err != nil {
			c.Fatal(err)
		}

		for i := range 3 {
			c.Replace(i, before)
		}
		_, _ = read.Ask(context.Background(), c, "zoe", "y")
		if p := named(c, 0, problems.EntityDamaged); p.About != "note/zoe" || !strings.Contains(p.Cause, "version 2") {
			c.Errorf("got %+v, want the entity and the reason", p)
		}

		c.Go(func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, soon)
			defer cancel()
			_, _ = read.Ask(ctx, c, "zoe", "y")
		})
		pause(soon - time.Second)
		named(c, 0, problems.EventsUnreadable)
		if r := c.Node(0).Problems(context.Background()); len(r.Problems) != 2 || len(r.Past) > 0 {
			c.Errorf("got %s, past %s, want only that the entity and its events cannot be read", kinds(r.Problems), kinds(r.Past))
		}

		for i := range 3 {
			c.Replace(i, after)
		}
		if _, err := write.Ask(context.Background(), c, "zoe", "z"); err != nil {
			c.Fatal(err)
		}
		over(c, 0, problems.EntityDamaged, time.Minute)
	})
}
