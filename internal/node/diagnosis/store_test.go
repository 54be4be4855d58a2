package diagnosis

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/cluster"
	"github.com/holdfast-go/holdfast/internal/telemetry"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/problems"
)

func TestStoreRejectionDiffersFromOutage(t *testing.T) {
	refused := fmt.Errorf("%w: %w: password authentication failed", journal.ErrUnavailable, journal.ErrRefused)
	away := fmt.Errorf("%w: connection refused", journal.ErrUnavailable)
	full := fmt.Errorf("%w: database or disk is full", journal.ErrUnavailable)
	late := fmt.Errorf("%w: write: %w", journal.ErrUnavailable, context.DeadlineExceeded)
	for name, c := range map[string]struct {
		says error
		lag  telemetry.JournalLag
		want problems.Kind
	}{
		"all is well":                               {nil, telemetry.JournalLag{Appends: 100, Mean: time.Millisecond}, ""},
		"a password was replaced":                   {refused, telemetry.JournalLag{}, problems.StoreRefuses},
		"a write in doubt meets a new password":     {nil, telemetry.JournalLag{Err: fmt.Errorf("%w: %w", journal.ErrUnknown, refused)}, problems.StoreRefuses},
		"the server is away":                        {away, telemetry.JournalLag{Err: away}, problems.StoreAway},
		"writes fail while questions are answered":  {nil, telemetry.JournalLag{Appends: 30, Failed: 3, Err: full}, problems.StoreRefuses},
		"no write is answered":                      {nil, telemetry.JournalLag{Appends: 3, Failed: 3, Err: late}, problems.StoreAway},
		"a write hangs":                             {nil, telemetry.JournalLag{Writing: 1, Oldest: 3 * time.Second}, problems.StoreAway},
		"writes are slow":                           {nil, telemetry.JournalLag{Appends: 100, Mean: time.Second}, problems.StoreSlow},
		"writes queue, but complete":                {nil, telemetry.JournalLag{Oldest: 5 * time.Second, Appends: 9, Mean: 3 * time.Second, SinceSuccess: 3 * time.Second}, problems.StoreSlow},
		"some writes time out":                      {nil, telemetry.JournalLag{Appends: 30, Failed: 3, Err: late}, problems.StoreSlow},
		"writes stopped completing":                 {nil, telemetry.JournalLag{Oldest: 3 * time.Second, Appends: 99, SinceSuccess: 3 * time.Second}, problems.StoreAway},
		"the health check is throttled":             {fmt.Errorf("%w: %w: throttled", journal.ErrUnavailable, journal.ErrSlow), telemetry.JournalLag{}, problems.StoreSlow},
		"one write was slow":                        {nil, telemetry.JournalLag{Appends: 1, Mean: time.Second}, ""},
		"an answer is an error that nobody expects": {errors.New("broken pipe"), telemetry.JournalLag{}, problems.StoreAway},
	} {
		w := &Watch{pace: &pace{}, cfg: Config{Journal: memory.New(), Lag: func() telemetry.JournalLag { return c.lag }, StoreSays: func() error { return c.says }}}
		var got problems.Kind
		if found := w.checkStore(t.Context(), time.Now()); len(found) > 0 {
			got = found[0].Kind
			if strings.Contains(found[0].What, "journal:") {
				t.Errorf("%s: got %q, want it without the words of the code", name, found[0].What)
			}
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOnlyRejectedClaimIsProblem(t *testing.T) {
	for cause, want := range map[error]int{
		errors.New("database or disk is full"): 1, context.DeadlineExceeded: 0, journal.ErrUnknown: 0, journal.ErrSlow: 0,
	} {
		w := &Watch{pace: &pace{}, cfg: Config{
			Journal: memory.New(), Lag: func() telemetry.JournalLag { return telemetry.JournalLag{} }, StoreSays: func() error { return nil },
			ClaimError: func() error { return fmt.Errorf("%w: %w", journal.ErrUnavailable, cause) },
		}}
		if got := w.checkStore(t.Context(), time.Now()); len(got) != want {
			t.Errorf("%v: got %+v, want %d problems", cause, got, want)
		}
		if got := w.Explain(cluster.ErrLostQuorum); strings.Count(got.Error(), cause.Error()) != want || !errors.Is(got, cluster.ErrLostQuorum) {
			t.Errorf("%v: got %v, want ErrLostQuorum with %d causes", cause, got, want)
		}
	}
}

func TestStarvedNodeIgnoresStoreTimeouts(t *testing.T) {
	failed := func(cause error) error { return fmt.Errorf("%w: append: %w", journal.ErrUnavailable, cause) }
	refused := failed(&net.OpError{Op: "dial", Err: errors.New("connection refused")})
	for name, c := range map[string]struct {
		write, probe error
		probeWaits   time.Duration
		want         problems.Kind
	}{
		"deadline":           {write: failed(context.DeadlineExceeded)},
		"canceled":           {write: failed(context.Canceled)},
		"socket deadline":    {write: failed(&net.OpError{Op: "read", Err: os.ErrDeadlineExceeded})},
		"slow probe":         {write: failed(context.DeadlineExceeded), probeWaits: 3 * time.Second},
		"hung probe":         {write: failed(context.DeadlineExceeded), probeWaits: 11 * time.Second, want: problems.StoreAway},
		"failed probe":       {write: failed(context.DeadlineExceeded), probe: refused, want: problems.StoreAway},
		"connection refused": {write: refused, want: problems.StoreAway},
		"full disk":          {write: failed(errors.New("disk is full")), want: problems.StoreRefuses},
	} {
		cfg := Config{
			Journal: memory.New(),
			Lag: func() telemetry.JournalLag {
				return telemetry.JournalLag{Window: 10 * time.Second, Appends: 3, Failed: 3, Err: c.write}
			},
			StoreSays:    func() error { return c.probe },
			StorePending: func() time.Duration { return c.probeWaits },
		}
		now := time.Now()
		for state, p := range map[string]*pace{"starved": {behind: mostLooks}, "just recovered": {lastStarved: now.Add(-5 * time.Second)}} {
			w := &Watch{pace: p, cfg: cfg}
			var got problems.Kind
			if found := w.checkStore(t.Context(), now); len(found) > 0 {
				got = found[0].Kind
			}
			if got != c.want {
				t.Errorf("%s, %s: got %q, want %q", name, state, got, c.want)
			}
		}
	}
}

func TestOutageBacklogIsNotSlowStore(t *testing.T) {
	w := &Watch{pace: &pace{}, cfg: Config{Journal: memory.New(), Lag: func() telemetry.JournalLag { return telemetry.JournalLag{Appends: 100, Mean: time.Second} }, StoreSays: func() error { return nil }}}
	now := time.Now()
	w.outage.record(now)
	for after, want := range map[time.Duration]int{time.Second: 0, time.Minute: 1} {
		if got := w.checkStore(t.Context(), now.Add(after)); len(got) != want {
			t.Errorf("%v after an outage: got %+v, want %d problems", after, got, want)
		}
	}
}

func TestLongErrorKeepsItsEnd(t *testing.T) {
	err := fmt.Errorf("%w: an earlier write is in doubt: failed to connect to `user=bank database=bank`:\n\t10.0.0.1:5432 (db1): failed SASL auth: FATAL: password authentication failed for user \"bank\" (SQLSTATE 28P01): correct the user and password of URL, or the server's pg_hba.conf", journal.ErrUnavailable)
	if got := errorText(err); !strings.HasSuffix(got, "pg_hba.conf") || !strings.Contains(got, "FATAL: password") || len(got) > maxText {
		t.Errorf("got %q, want the cause and the remedy", got)
	}
}

// An entity that cannot be loaded while the store is away is not stuck.
func TestStoreOutageExplainsHangs(t *testing.T) {
	var o outage
	noon := time.Now()
	at := func(seconds int) time.Time { return noon.Add(time.Duration(seconds) * time.Second) }
	if o.explains(at(0), at(-1)) {
		t.Error("a store that was never away explains something")
	}

	for s := range 60 {
		o.record(at(s))
	}
	for _, c := range []struct {
		now, since int
		want       bool
	}{{30, -3, true}, {59, 40, true}, {65, 50, true}, {59, -60, false}, {80, 50, false}} {
		if got := o.explains(at(c.now), at(c.since)); got != c.want {
			t.Errorf("at %d s, what hangs since %d s: got %v, want %v", c.now, c.since, got, c.want)
		}
	}
}
