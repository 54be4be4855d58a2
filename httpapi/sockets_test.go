package httpapi_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
)

func sockets(t *testing.T, c httpapi.SocketsConfig) *httpapi.Sockets {
	t.Helper()
	s, err := httpapi.NewSockets(c)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestSocketsLeaveInBatchesOverTheSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := sockets(t, httpapi.SocketsConfig{Spread: 10 * time.Second, Batch: 500 * time.Millisecond})
		const n = 1000
		began := time.Now()
		var told []time.Duration
		for range n {
			var k *httpapi.Socket
			k, err := s.Add(func() { told = append(told, time.Since(began)); k.Done() }, func() { t.Error("got a cut") })
			if err != nil {
				t.Fatal(err)
			}
		}

		if err := s.Drain(t.Context()); err != nil || s.Len() != 0 {
			t.Fatalf("got %v and %d left", err, s.Len())
		}
		if len(told) != n {
			t.Fatalf("got %d told, want %d", len(told), n)
		}

		batches := map[time.Duration]int{}
		for _, at := range told {
			batches[at]++
		}
		if len(batches) != 20 {
			t.Errorf("got %d batches, want 20", len(batches))
		}

		for at, size := range batches {
			if size > n/20 {
				t.Errorf("at %s got %d at once, want at most %d", at, size, n/20)
			}
		}

		if last := told[n-1]; last < 6*time.Second || last > 14*time.Second {
			t.Errorf("got the last after %s, want about 10s", last)
		}
		gaps := map[time.Duration]bool{}
		for i := 1; i < n; i++ {
			gaps[told[i]-told[i-1]] = true
		}
		if len(gaps) < 10 {
			t.Errorf("got %d different waits between batches, want them drawn", len(gaps))
		}
		if _, err := s.Add(nil, nil); !errors.Is(err, httpapi.ErrSocketsClosed) {
			t.Errorf("got %v, want ErrSocketsClosed", err)
		}
		if err := s.Drain(t.Context()); err == nil {
			t.Error("got nil from a second Drain")
		}
	})
}

func TestSocketIsClosedAfterGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := sockets(t, httpapi.SocketsConfig{Spread: time.Second, Grace: 3 * time.Second})
		var told, cut time.Time
		k, err := s.Add(func() { told = time.Now() }, func() { cut = time.Now() })
		if err != nil {
			t.Fatal(err)
		}

		gone, err := s.Add(func() { t.Error("told one that has ended") }, nil)
		if err != nil {
			t.Fatal(err)
		}
		gone.Done()
		gone.Done()
		if err := s.Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := cut.Sub(told); got < 3*time.Second || got > 4*time.Second {
			t.Errorf("got the cut after %s, want 3s and at most a batch", got)
		}
		k.Done()
	})
}

func TestSocketsAreCutWhenTheTimeIsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := sockets(t, httpapi.SocketsConfig{})
		cut := 0
		for range 10 {
			if _, err := s.Add(nil, func() { cut++ }); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		err := s.Drain(ctx)
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "10 long connections were cut") || cut != 10 {
			t.Errorf("got %v and %d cut, want 10", err, cut)
		}
	})
}

func TestSocketsAreBounded(t *testing.T) {
	s := sockets(t, httpapi.SocketsConfig{Max: 1})
	if _, err := s.Add(nil, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Add(nil, nil); err == nil || !strings.Contains(err.Error(), "at most 1") {
		t.Errorf("got %v, want that there are too many", err)
	}
	if _, err := httpapi.NewSockets(httpapi.SocketsConfig{Grace: -1}); err == nil {
		t.Error("got nil for a negative grace")
	}
}
