package resume

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
)

// run starts q, and returns a function that lists the calls so far, each with its delay.
func run(t *testing.T, q *Scheduler, result func() error) (calls func() []string) {
	t.Helper()
	var mu sync.Mutex
	var list []string
	began := time.Now()
	go q.Run(t.Context(), func(id string) bool { return strings.HasPrefix(id, "moved") }, func(_ context.Context, id string) error {
		mu.Lock()
		defer mu.Unlock()
		list = append(list, fmt.Sprint(id, " after ", time.Since(began)))
		return result()
	})
	return func() []string {
		time.Sleep(time.Hour)
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(list)
	}
}

func TestCallsWhenDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := New(new(admission.Memory))
		calls := run(t, q, func() error { return nil })
		q.Schedule("late", time.Minute, Awaiting)
		q.Schedule("early", time.Second, Ordinary)
		q.Schedule("forgotten", time.Second, Retrying)
		q.Forget("forgotten")
		if got, want := calls(), []string{"early after 1s", "late after 1m0s"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// Without pacing, a call to the next owner delays nothing.
func TestCallsMovedWorkflowUnlessPaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := New(new(admission.Memory))
		calls := run(t, q, func() error { return nil })
		q.Schedule("moved", time.Second, Retrying)
		if got, want := calls(), []string{"moved after 1s"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestRepeatsFailedCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, attempts := New(new(admission.Memory)), 0
		calls := run(t, q, func() error {
			attempts++
			if attempts < 3 {
				return io.ErrUnexpectedEOF
			}
			return nil
		})
		q.Schedule("a", 0, Ordinary)
		if got := calls(); len(got) != 3 {
			t.Errorf("got %q, want three calls", got)
		}
	})
}

func TestBacklogDelaysOnlyOrdinaryLane(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := New(new(admission.Memory))
		calls := run(t, q, func() error { return nil })
		q.Count(maxStarting, maxStarting)
		ordinary, _ := q.Admit("ordinary", Ordinary)
		if awaiting, early := q.Admit("awaiting", Awaiting); ordinary || !awaiting || !early || len(calls()) > 0 {
			t.Errorf("admitted during a backlog: ordinary %v, awaiting %v (early %v); want only the awaiting one", ordinary, awaiting, early)
		}
		q.Count(0, -1)
		if got, want := calls(), []string{"ordinary after 1h0m0s"}; !slices.Equal(got, want) {
			t.Errorf("got %q after the backlog, want %q", got, want)
		}
	})
}
