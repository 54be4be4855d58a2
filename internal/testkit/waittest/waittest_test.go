package waittest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

func TestLimitOfOneEvent(t *testing.T) {
	for setting, want := range map[string]time.Duration{"": 3 * time.Minute, "20m": 20 * time.Minute} {
		t.Setenv(limitEnv, setting)
		if got := Limit(patient{t}); got != want {
			t.Errorf("%s=%s: got %v, want %v", limitEnv, setting, got, want)
		}
	}
}

// patient is a test whose package times out after an hour.
type patient struct{ testing.TB }

func (patient) Deadline() (time.Time, bool) { return time.Now().Add(time.Hour), true }

func TestLimitEndsBeforePackageTimeout(t *testing.T) {
	t.Setenv(limitEnv, "1000h")
	end, ok := t.Deadline()
	before := time.Until(end)
	got := Limit(t)
	after := time.Until(end)
	switch {
	case !ok && got != unlimited:
		t.Errorf("without a time-out: got %v, want %v", got, unlimited)
	case ok && after > reserve && (got < after-reserve || got > before-reserve):
		t.Errorf("got %v with %v to %v left, want %v less", got, after, before, reserve)
	}
}

// failing notes how a test fails, and ends its goroutine as testing.T does.
type failing struct {
	testing.TB

	text string
}

func (*failing) Helper() {}

func (f *failing) Fatalf(format string, args ...any) {
	f.text = fmt.Sprintf(format, args...)
	panic(f)
}

func TestUnmetConditionFailsWithItsError(t *testing.T) {
	slowtest.Skip(t)
	synctest.Test(t, func(t *testing.T) {
		tb, tries := &failing{TB: t}, 0
		func() {
			defer func() { _ = recover() }()
			Nil(tb, "the bank", func() error {
				tries++
				return errors.New("it is closed")
			})
		}()
		if !strings.Contains(tb.text, "the bank: not after 24h0m0s: it is closed") || tries > 100_000 {
			t.Errorf("got %q after %d tries, want what was missing", tb.text, tries)
		}

		began := time.Now()
		Until(t, "an hour", func() bool { return time.Since(began) >= time.Hour })
		if late := time.Since(began) - time.Hour; late > longest {
			t.Errorf("it was seen %v late, want at most %v", late, longest)
		}
	})
}
