package httpapi_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/httpapi"
)

func TestWaitQuietCountsFromTheLastNewConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d httpapi.Drain
		d.ConnState(nil, http.StateNew) // before draining: does not count
		d.ConnState(nil, http.StateActive)
		time.Sleep(time.Hour)
		start := time.Now()
		go func() {
			time.Sleep(3 * time.Second)
			d.ConnState(nil, http.StateNew)
			d.ConnState(nil, http.StateActive)
			time.Sleep(4 * time.Second)
			d.ConnState(nil, http.StateActive) // not a new one
			d.ConnState(nil, http.StateIdle)
			d.ConnState(nil, http.StateClosed)
			d.ConnState(nil, http.StateNew) // a health check that sends nothing
			d.ConnState(nil, http.StateClosed)
		}()
		if err := d.WaitQuiet(t.Context(), 10*time.Second); err != nil {
			t.Fatal(err)
		}
		if got := time.Since(start); got != 13*time.Second {
			t.Errorf("waited %v, want 13s: 10s after the connection that came at 3s", got)
		}
		if got := d.LastConn().Sub(start); got != 3*time.Second {
			t.Errorf("last connection came at %v, want 3s", got)
		}
	})
}

func TestWaitQuietEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d httpapi.Drain
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
		defer cancel()
		err := d.WaitQuiet(ctx, 10*time.Second)
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "4s ago") {
			t.Errorf("got %v, want the deadline and when the last connection came", err)
		}
	})
}

func TestWaitRequestsWaitsForThoseInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d httpapi.Drain
		if err := d.WaitRequests(t.Context()); err != nil {
			t.Fatalf("without requests got %v, want nil", err)
		}
		h := d.Middleware(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			time.Sleep(time.Duration(len(r.URL.Path)) * time.Second)
		}))
		start := time.Now()
		for _, path := range []string{"/", "/1234"} {
			go h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
		}

		synctest.Wait()
		short, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if err := d.WaitRequests(short); err == nil || !strings.Contains(err.Error(), "1 requests are still in flight") {
			t.Errorf("after 2s got %v, want an error that counts 1", err)
		}
		if err := d.WaitRequests(t.Context()); err != nil || time.Since(start) != 5*time.Second {
			t.Errorf("got %v after %v, want nil after 5s", err, time.Since(start))
		}
	})
}
