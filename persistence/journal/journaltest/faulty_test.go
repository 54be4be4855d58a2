package journaltest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/journaltest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

var account = journal.Shard{Type: "account"}

func faulty(t *testing.T, rules ...journaltest.Rule) (*journaltest.Faulty, *memory.Store, journal.Token) {
	t.Helper()
	under := memory.New()
	tok, err := under.Claim(t.Context(), account, 1, 1, "n")
	if err != nil {
		t.Fatal(err)
	}
	return journaltest.NewFaulty(under, 7, rules...), under, tok
}

func adding(tok journal.Token, id string) journal.Append {
	return journal.Append{Stream: journal.Stream{Shard: account, ID: id}, Token: tok, Events: []journal.Event{{Type: "e"}}}
}

func written(t *testing.T, j journal.Journal, id string) bool {
	t.Helper()
	page, err := j.Read(t.Context(), journal.Stream{Shard: account, ID: id}, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	return len(page.Events) > 0
}

func TestFaultyStoreWithoutRulesConforms(t *testing.T) {
	slowtest.Skip(t)
	journaltest.Run(t, func(*testing.T) journaltest.Open {
		f := journaltest.NewFaulty(memory.New(), 1)
		return func(*testing.T) journal.Journal { return f }
	})
}

func TestEffectOfEachFault(t *testing.T) {
	for _, c := range []struct {
		fault       journaltest.Fault
		want, cause error
		there       bool
		late        bool // after Release
	}{
		{journaltest.NoFault, nil, nil, true, true},
		{journaltest.FailBefore, journal.ErrUnavailable, nil, false, false},
		{journaltest.Throttle, journal.ErrUnavailable, journaltest.ErrThrottled, false, false},
		{journaltest.LoseReply, journal.ErrUnknown, nil, true, true},
		{journaltest.LoseRequest, journal.ErrUnknown, nil, false, false},
		{journaltest.DoLate, journal.ErrUnknown, nil, false, true},
	} {
		f, under, tok := faulty(t, journaltest.Rule{Op: journaltest.OpAppend, Fault: c.fault})
		err := f.Append(t.Context(), []journal.Append{adding(tok, "a")})[0].Err
		if !errors.Is(err, c.want) || (c.cause != nil && !errors.Is(err, c.cause)) {
			t.Errorf("fault %d: got %v, want %v", c.fault, err, c.want)
		}
		if got := written(t, under, "a"); got != c.there {
			t.Errorf("fault %d: written %v, want %v", c.fault, got, c.there)
		}
		f.Release(t.Context())
		if got := written(t, under, "a"); got != c.late {
			t.Errorf("fault %d: written %v after Release, want %v", c.fault, got, c.late)
		}
		if got := f.Struck(journaltest.OpAppend, c.fault); got != 1 {
			t.Errorf("fault %d: struck %d times, want once", c.fault, got)
		}
	}
}

func TestEveryOperationCanFail(t *testing.T) {
	st := journal.Stream{Shard: account, ID: "a"}
	calls := map[journaltest.Op]func(ctx context.Context, j journal.Journal) error{
		journaltest.OpAppend: func(ctx context.Context, j journal.Journal) error {
			return j.Append(ctx, []journal.Append{{}})[0].Err
		},
		journaltest.OpRead: func(ctx context.Context, j journal.Journal) error { _, err := j.Read(ctx, st, 0, 0); return err },
		journaltest.OpSnapshot: func(ctx context.Context, j journal.Journal) error {
			_, _, err := j.Snapshot(ctx, st)
			return err
		},
		journaltest.OpCommand: func(ctx context.Context, j journal.Journal) error {
			_, _, err := j.Command(ctx, st, "c")
			return err
		},
		journaltest.OpClaim: func(ctx context.Context, j journal.Journal) error {
			_, err := j.Claim(ctx, account, 1, 1, "n")
			return err
		},
		journaltest.OpTail: func(ctx context.Context, j journal.Journal) error {
			_, err := j.Tail(ctx, st.Slice(), "", 0)
			return err
		},
		journaltest.OpReadClaim: func(ctx context.Context, j journal.Journal) error {
			_, err := j.ReadClaim(ctx, "c")
			return err
		},
		journaltest.OpSwapClaim: func(ctx context.Context, j journal.Journal) error {
			_, _, err := j.SwapClaim(ctx, "c", 0, journal.Claim{})
			return err
		},
	}
	for op, call := range calls {
		write := op == journaltest.OpAppend || op == journaltest.OpClaim || op == journaltest.OpSwapClaim
		for _, fault := range []journaltest.Fault{journaltest.FailBefore, journaltest.Throttle, journaltest.LoseReply, journaltest.LoseRequest, journaltest.DoLate} {
			want := journal.ErrUnavailable
			if write && fault >= journaltest.LoseReply {
				want = journal.ErrUnknown
			}
			f, _, _ := faulty(t, journaltest.Rule{Op: op, Fault: fault})
			if err := call(t.Context(), f); !errors.Is(err, want) {
				t.Errorf("%s, fault %d: got %v, want %v", op, fault, err, want)
			}
			for other := range calls {
				if other != op && f.Struck(other, fault) != 0 {
					t.Errorf("%s, fault %d: struck %s", op, fault, other)
				}
			}
		}
	}
}

func TestRulesAreCountedAndDrawn(t *testing.T) {
	f, _, tok := faulty(t,
		journaltest.Rule{Op: journaltest.OpAppend, Fault: journaltest.Throttle, Skip: 2, Times: 3},
		journaltest.Rule{Op: journaltest.OpAppend, Fault: journaltest.FailBefore, Skip: 1, Times: 1},
	)
	var got []string
	var batch []journal.Append
	for n := range 8 {
		batch = append(batch, adding(tok, fmt.Sprint(n)))
	}

	for _, r := range f.Append(t.Context(), batch) {
		switch {
		case r.Err == nil:
			got = append(got, "ok")
		case errors.Is(r.Err, journaltest.ErrThrottled):
			got = append(got, "throttled")
		default:
			got = append(got, "failed")
		}
	}

	if want := "[ok failed throttled throttled throttled ok ok ok]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
	count := func(seed uint64) int {
		f := journaltest.NewFaulty(memory.New(), seed, journaltest.Rule{Fault: journaltest.FailBefore, Probability: 0.3})
		for range 1000 {
			_, _ = f.ReadClaim(t.Context(), "c") // what fails is counted
		}
		return f.Struck(journaltest.OpReadClaim, journaltest.FailBefore)
	}
	if a, b := count(3), count(3); a != b || a < 200 || a > 400 {
		t.Errorf("got %d and %d faults of 1000 for one seed, want about 300 twice", a, b)
	}
}

func TestLatencyIsWaitedForUntilTheCtxEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := journaltest.NewFaulty(memory.New(), 1,
			journaltest.Rule{Latency: time.Second}, journaltest.Rule{Latency: time.Second, Jitter: time.Second})
		began := time.Now()
		if _, err := f.ReadClaim(t.Context(), "c"); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took < 2*time.Second || took > 3*time.Second {
			t.Errorf("took %v, want 2 s to 3 s", took)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := f.ReadClaim(ctx, "c"); !errors.Is(err, journal.ErrUnavailable) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want ErrUnavailable because of the deadline", err)
		}
	})
}
