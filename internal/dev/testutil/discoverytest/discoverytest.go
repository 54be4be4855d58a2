package discoverytest

import (
	"context"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap/discovery"
)

// Suite configures the tests for a discovery implementation.
type Suite struct {
	// New returns a discovery whose source contains exactly the targets in want. It
	// is called once per test, with different targets.
	New func(t *testing.T, want []discovery.Target) discovery.Discovery
	// Targets lists targets that the source can represent. Defaults to two addresses
	// without ports.
	Targets []discovery.Target
	// Timeout limits each call to Discover. Defaults to 10 s.
	Timeout time.Duration
}

// Run runs the suite.
func Run(t *testing.T, s Suite) {
	t.Helper()
	if s.Timeout == 0 {
		s.Timeout = 10 * time.Second
	}
	if s.Targets == nil {
		s.Targets = []discovery.Target{mustParse(t, "10.0.0.2"), mustParse(t, "10.0.0.10")}
	}

	discover := func(t *testing.T, d discovery.Discovery) []discovery.Target {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), s.Timeout)
		defer cancel()
		got, err := d.Discover(ctx)
		if err != nil {
			t.Fatalf("Discover() got error %v, want nil", err)
		}
		return got
	}

	t.Run("returns the targets", func(t *testing.T) {
		got := discover(t, s.New(t, s.Targets))
		if !sameTargets(got, s.Targets) {
			t.Errorf("got %v, want %v in any order", got, s.Targets)
		}
		for _, target := range got {
			if err := target.Validate(); err != nil {
				t.Error(err)
			}
		}
	})
	t.Run("empty source is not an error", func(t *testing.T) {
		if got := discover(t, s.New(t, nil)); len(got) != 0 {
			t.Errorf("got %v, want nothing", got)
		}
	})
	t.Run("it can be asked again", func(t *testing.T) {
		d := s.New(t, s.Targets)
		first, second := discover(t, d), discover(t, d)
		if !sameTargets(first, second) {
			t.Errorf("the second call returned %v, want %v", second, first)
		}
	})
	t.Run("caller owns the result", func(t *testing.T) {
		d := s.New(t, s.Targets)
		clear(discover(t, d))
		if got := discover(t, d); !sameTargets(got, s.Targets) {
			t.Errorf("after the first result was overwritten got %v, want %v", got, s.Targets)
		}
	})
	t.Run("it ends with its context", func(t *testing.T) {
		d := s.New(t, s.Targets)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		done := make(chan struct{})
		go func() {
			defer close(done)
			if got, err := d.Discover(ctx); err == nil || got != nil {
				t.Errorf("Discover() with a canceled context got %v, %v, want no targets and an error", got, err)
			}
		}()
		select {
		case <-done:
		case <-time.After(s.Timeout):
			t.Fatalf("Discover() did not return within %v after its context was done", s.Timeout)
		}
	})
}

func mustParse(t *testing.T, s string) discovery.Target {
	t.Helper()
	target, err := discovery.ParseTarget(s)
	if err != nil {
		t.Fatal(err)
	}
	return target
}

func sameTargets(a, b []discovery.Target) bool {
	order := func(in []discovery.Target) []string {
		var out []string
		for _, t := range in {
			out = append(out, t.Addr(0))
		}
		slices.Sort(out)
		return out
	}
	return reflect.DeepEqual(order(a), order(b))
}
