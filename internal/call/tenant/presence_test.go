package tenant_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/tenant"
)

// slowMarker needs a second for each operation.
type slowMarker struct {
	exists     bool
	err        error
	operations int
}

func (m *slowMarker) Exists(context.Context) (bool, error) {
	m.operations++
	found := m.exists
	time.Sleep(time.Second)
	return found, m.err
}

func (m *slowMarker) Create(context.Context) error {
	m.operations++
	time.Sleep(time.Second)
	m.exists = m.exists || m.err == nil
	return m.err
}

func TestPresenceAcrossNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, marker := t.Context(), new(slowMarker)
		var a, b tenant.Presence
		a.Bind(marker)
		b.Bind(marker)
		burst := func(f func() error) (operations int) {
			marker.operations = 0
			var wg sync.WaitGroup
			for range 100 {
				wg.Go(func() {
					if err := f(); err != nil {
						t.Error(err)
					}
				})
			}
			wg.Wait()
			return marker.operations
		}

		if n := burst(func() error { return b.Refresh(ctx, "plain", b.Now()) }); n != 0 {
			t.Errorf("got %d reads for an ID without a slash, want none", n)
		}
		if n := burst(func() error { return b.Refresh(ctx, "a/1", b.Now()) }); n > 2 || b.Known() {
			t.Errorf("got %d reads and Known = %v, want at most 2 and false", n, b.Known())
		}

		if n := burst(func() error { return b.Refresh(ctx, "a/1", 0) }); n != 0 {
			t.Errorf("got %d reads for work that precedes the last read, want none", n)
		}

		marker.err = errors.New("unavailable")
		if a.Record(ctx) == nil || a.Stored() || b.Refresh(ctx, "a/1", b.Now()) == nil {
			t.Error("a failure of the store was ignored")
		}

		marker.err = nil
		if n := burst(func() error { return a.Record(ctx) }); n != 1 {
			t.Errorf("got %d writes, want 1", n)
		}
		if n := burst(func() error { return b.Refresh(ctx, "a/1", b.Now()) }); n != 1 || !b.Known() {
			t.Errorf("got %d reads and Known = %v, want 1 and true", n, b.Known())
		}
	})
}
