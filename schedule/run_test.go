package schedule

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

const day = 24 * time.Hour

// pass lets virtual time pass. It starts on January 1, 2000 at 0:00 UTC.
func pass(d time.Duration) { time.Sleep(d) }

// rig runs schedules without a cluster, and records their calls.
type rig struct {
	Settings

	store   journal.Journal
	cluster string
	// work, if set, is the body of the function.
	work  func(ctx context.Context, due time.Time) error
	calls []string
	epoch uint64
}

// start runs a schedule as a new owner until stop is called.
func (g *rig) start(expression, zone string) (r *runner, stop func()) {
	if g.store == nil {
		g.store = memory.New()
	}
	s := New("job", expression, zone, func(ctx context.Context, _ sharding.Router, due time.Time) error {
		call := due.Format("2 15:04 MST")
		if late := time.Since(due); late > 0 {
			call += " +" + late.String()
		}
		g.calls = append(g.calls, call)
		if g.work != nil {
			return g.work(ctx, due)
		}
		return nil
	})
	s.Settings = g.Settings
	r = s.bind(g.store, persistence.BindOptions{Cluster: g.cluster})
	g.epoch++
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			_ = r.run(ctx, daemon.Process{Generation: 1, Epoch: g.epoch, Node: "node", Valid: func() bool { return true }})
		}
	})
	return r, func() { cancel(); wg.Wait() }
}

func (g *rig) runFor(expression, zone string, d time.Duration) {
	_, stop := g.start(expression, zone)
	pass(d)
	stop()
}

func (g *rig) want(t *testing.T, want string) {
	t.Helper()
	if got := strings.Join(g.calls, ", "); got != want {
		t.Errorf("got calls %s, want %s", got, want)
	}
}

func TestDaylightSavingTime(t *testing.T) {
	spring, autumn := time.Date(2000, 3, 25, 23, 45, 0, 0, time.UTC), time.Date(2000, 10, 28, 23, 45, 0, 0, time.UTC)
	for _, c := range []struct {
		expression string
		from       time.Time
		length     time.Duration
		want       string
	}{
		{"30 2 * * *", spring, 2 * day, "26 03:00 CEST, 27 02:30 CEST"},
		{"30 2 * * *", autumn, 2 * day, "29 02:30 CEST, 30 02:30 CET"},
		{"30 * * * *", spring, 3 * time.Hour, "26 01:30 CET, 26 03:30 CEST, 26 04:30 CEST"},
		{"30 * * * *", autumn, 3 * time.Hour, "29 02:30 CEST, 29 02:30 CET, 29 03:30 CET"},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := &rig{}
			pass(time.Until(c.from))
			g.runFor(c.expression, "Europe/Berlin", c.length)
			g.want(t, c.want)
		})
	}
}

func TestMissedOccurrences(t *testing.T) {
	for _, c := range []struct {
		skip       bool
		expression string
		down       time.Duration
		want       string
	}{
		{false, "0 3 * * *", 2 * day, "1 03:00 UTC, 2 03:00 UTC +25h0m0s, 3 03:00 UTC +1h0m0s"},
		{true, "0 3 * * *", 2 * day, "1 03:00 UTC, 3 03:00 UTC +1h0m0s"},
		{false, "0 3 1 * *", 61 * day, "1 03:00 UTC, 1 03:00 UTC +25h0m0s"}, // February's is too old
	} {
		synctest.Test(t, func(t *testing.T) {
			g := &rig{Settings: Settings{SkipMissed: c.skip}}
			g.runFor(c.expression, "UTC", 4*time.Hour)
			pass(c.down)
			g.runFor(c.expression, "UTC", time.Hour)
			g.want(t, c.want)
		})
	}
}

func TestOverlappingRuns(t *testing.T) {
	for skip, want := range map[bool]string{
		false: "1 00:10 UTC, 1 00:20 UTC +15m0s, 1 00:30 UTC +5m0s, 1 00:40 UTC",
		true:  "1 00:10 UTC, 1 00:30 UTC +5m0s, 1 00:40 UTC",
	} {
		synctest.Test(t, func(t *testing.T) {
			g := &rig{Settings: Settings{SkipMissed: skip}, work: func(_ context.Context, due time.Time) error {
				if due.Minute() == 10 {
					pass(25 * time.Minute)
				}
				return nil
			}}
			g.runFor("*/10 * * * *", "UTC", 45*time.Minute)
			g.want(t, want)
		})
	}
}

// Times before the change follow the old expression, even if they were missed.
func TestChangedExpression(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &rig{}
		g.runFor("0 1,3 * * *", "UTC", 90*time.Minute)
		pass(2 * time.Hour)
		g.runFor("0 2,4 * * *", "UTC", time.Hour)
		g.runFor("0 4,6 * * *", "Europe/Berlin", time.Hour)
		g.want(t, "1 01:00 UTC, 1 03:00 UTC +30m0s, 1 04:00 UTC, 1 06:00 CET")
	})
}

// An interrupted occurrence runs again with the same key. One that finishes during the move does not.
func TestMoveDuringOccurrence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var keys []string
		g := &rig{work: func(ctx context.Context, _ time.Time) error {
			keys = append(keys, sharding.Key(ctx))
			<-ctx.Done()
			if len(keys) == 1 {
				return ctx.Err()
			}
			return nil
		}}
		g.runFor("@hourly", "UTC", 61*time.Minute)
		g.runFor("@hourly", "UTC", time.Minute)
		g.runFor("@hourly", "UTC", time.Hour)
		g.want(t, "1 01:00 UTC, 1 01:00 UTC +1m3s, 1 02:00 UTC")
		if len(keys) != 3 || keys[0] == "" || keys[0] != keys[1] || keys[1] == keys[2] {
			t.Errorf("got keys %q, want one for each occurrence", keys)
		}
	})
}

func TestFailuresAreCounted(t *testing.T) {
	for cause, fail := range map[string]func(ctx context.Context) error{
		"disk full":         func(context.Context) error { return errors.New("disk full") },
		"panicked: bug":     func(context.Context) error { panic("bug") },
		"deadline exceeded": func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
		"has not returned":  func(context.Context) error { pass(2*time.Hour + time.Second); return nil },
	} {
		synctest.Test(t, func(t *testing.T) {
			g := &rig{Settings: Settings{Timeout: 20 * time.Minute}, work: func(ctx context.Context, due time.Time) error {
				if time.Since(due) < 2*time.Hour {
					return fail(ctx)
				}
				return sharding.Reject("too-late")
			}}
			r, stop := g.start("0 1 * * *", "UTC")
			defer stop()

			pass(150 * time.Minute)
			if got := r.Definition().Failures(); len(got) != 1 || got[0].Attempts < 3 || !strings.Contains(got[0].Cause, cause) {
				t.Errorf("got %+v, want at least 3 failures with %q", got, cause)
			}
			pass(time.Hour)
			if got := r.Definition().Failures(); len(got) != 0 {
				t.Errorf("%s: got %+v after the occurrence has finished, want no failures", cause, got)
			}
		})
	}
}

// flakyStore fails its third append, which records that the first occurrence has finished.
type flakyStore struct {
	journal.Journal

	appends int
}

func (s *flakyStore) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	s.appends++
	if s.appends == 3 {
		return []journal.Result{{Err: journal.ErrUnknown}}
	}
	return s.Journal.Append(ctx, batch)
}

func TestStoreFailureAfterOccurrence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &rig{store: &flakyStore{Journal: memory.New()}}
		g.runFor("@hourly", "UTC", 150*time.Minute)
		g.want(t, "1 01:00 UTC, 1 02:00 UTC")
	})
}
