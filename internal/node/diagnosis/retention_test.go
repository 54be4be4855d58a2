package diagnosis_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/testkit/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

// retaining is one node's handle for a shared store.
type retaining struct {
	journal.Journal

	retention time.Duration
}

func (s retaining) Retention() time.Duration { return s.retention }
func (s retaining) Unwrap() journal.Journal  { return s.Journal }

// A node with another retention period joins, and is reported until it has been replaced. A node that does not report
// its period, like one of release 11, is no problem.
func TestDifferentRetentionIsReported(t *testing.T) {
	slowtest.Skip(t)
	const day, week = 24 * time.Hour, 7 * 24 * time.Hour
	store := memory.New()
	var next atomic.Int64
	next.Store(int64(week))
	configure := func(_ int, c *holdfast.Config) { c.Journal = retaining{store, time.Duration(next.Load())} }

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{accounts}, Configure: configure}, func(c *holdfasttest.Cluster) {
		replace := func(i int, retention time.Duration) {
			next.Store(int64(retention))
			c.Replace(i)
		}

		replace(2, 0)
		pause(soon)
		if got := c.Node(0).Problems(c.Context()).List; len(got.Problems)+len(got.Past) > 0 {
			t.Errorf("got %s and earlier %s, want no problem", kinds(got.Problems), kinds(got.Past))
		}

		replace(2, day)
		want := c.Node(2).Self().Name() + " keeps command IDs for 24h, but "
		for i := range 3 {
			if p := named(c, i, problems.RetentionDiffers); !strings.HasPrefix(p.What, want) || !strings.HasSuffix(p.What, "168h") {
				t.Errorf("got %q, want it to start with %q and to end with 168h", p.What, want)
			}
		}

		// The problem outlasts every leader.
		for i := range 2 {
			replace(i, week)
			named(c, i, problems.RetentionDiffers)
		}

		replace(2, week)
		over(c, 0, problems.RetentionDiffers, soon)
	})
}
