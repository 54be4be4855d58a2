package aggregate_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/aggregate"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/discoverytest"
)

type source func(ctx context.Context) ([]discovery.Target, error)

func (s source) Discover(ctx context.Context) ([]discovery.Target, error) { return s(ctx) }

func fails(err error) source {
	return func(context.Context) ([]discovery.Target, error) { return nil, err }
}

func hangs(ctx context.Context) ([]discovery.Target, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func of(t *testing.T, targets ...discovery.Target) discovery.Discovery {
	t.Helper()
	d, err := static.New(targets...)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestConformance(t *testing.T) {
	discoverytest.Run(t, discoverytest.Suite{New: func(t *testing.T, want []discovery.Target) discovery.Discovery {
		t.Helper()
		d, err := aggregate.New(0, of(t), of(t, want...))
		if err != nil {
			t.Fatal(err)
		}
		return d
	}})
}

func TestFirstNonEmptySourceWins(t *testing.T) {
	one, two := discovery.Target{Host: "one"}, discovery.Target{Host: "two"}
	broken := errors.New("broken")
	tests := []struct {
		name    string
		sources []discovery.Discovery
		want    string
		fails   bool
	}{
		{"first", []discovery.Discovery{of(t, one), of(t, two)}, "one", false},
		{"first is empty", []discovery.Discovery{of(t), of(t, two)}, "two", false},
		{"first fails", []discovery.Discovery{fails(broken), of(t, two)}, "two", false},
		{"first hangs", []discovery.Discovery{source(hangs), of(t, two)}, "two", false},
		{"all are empty", []discovery.Discovery{of(t), of(t)}, "", false},
		{"one fails, the other is empty", []discovery.Discovery{fails(broken), of(t)}, "", true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d, err := aggregate.New(0, tt.sources...)
				if err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				defer cancel()

				got, err := d.Discover(ctx)
				if (err != nil) != tt.fails {
					t.Errorf("got error %v, want one: %v", err, tt.fails)
				}
				if tt.fails && !errors.Is(err, broken) {
					t.Errorf("got error %v, want the cause in it", err)
				}

				host := ""
				if len(got) > 0 {
					host = got[0].Host
				}
				if host != tt.want {
					t.Errorf("got %q, want %q", host, tt.want)
				}
			})
		})
	}
}

func TestSourceIsRequired(t *testing.T) {
	for _, sources := range [][]discovery.Discovery{nil, {nil}} {
		if _, err := aggregate.New(0, sources...); err == nil || !strings.Contains(err.Error(), "source") {
			t.Errorf("%v: got %v, want an error", sources, err)
		}
	}
}
