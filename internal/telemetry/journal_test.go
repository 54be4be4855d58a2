package telemetry_test

import (
	"context"
	"errors"
	"testing"

	"go.opentelemetry.io/otel/trace/noop"

	"github.com/holdfast-go/holdfast/internal/telemetry"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// capableStore implements journal.Loader and journal.Overwriter, and counts their calls.
type capableStore struct {
	journal.Journal

	calls int
}

func (s *capableStore) Self() journal.Streams { return s }

func (s *capableStore) Load(context.Context, journal.Stream) (journal.Head, error) {
	s.calls++
	return journal.Head{}, nil
}

func (s *capableStore) Overwrite(context.Context, journal.Append) (uint64, error) {
	s.calls++
	return 1, nil
}

// A wrapper that embeds a store may override Read or Append, for example to encrypt. The methods that it inherits must
// not bypass those.
func TestEmbeddedStoreIsNotBypassed(t *testing.T) {
	type wrapper struct {
		*capableStore

		key []byte // a slice, so comparing two wrappers would panic
	}
	store := &capableStore{}
	tracing, err := telemetry.NewTracing(noop.NewTracerProvider())
	if err != nil {
		t.Fatal(err)
	}

	observed := func(j journal.Journal) journal.Journal { return telemetry.Journal(j, nil, tracing) }
	for name, c := range map[string]struct {
		store journal.Journal
		want  error
		calls int
	}{
		"store":            {store, nil, 2},
		"observed store":   {observed(store), nil, 2},
		"wrapper":          {wrapper{store, []byte("key")}, errors.ErrUnsupported, 0},
		"wrapper pointer":  {&wrapper{capableStore: store}, errors.ErrUnsupported, 0},
		"observed wrapper": {observed(wrapper{capableStore: store}), errors.ErrUnsupported, 0},
	} {
		store.calls = 0
		_, loadErr := journal.Load(t.Context(), c.store, journal.Stream{})
		_, overwriteErr := journal.Overwrite(t.Context(), c.store, journal.Append{})
		if !errors.Is(loadErr, c.want) || !errors.Is(overwriteErr, c.want) || store.calls != c.calls {
			t.Errorf("%s: got %v and %v after %d calls, want %v after %d", name, loadErr, overwriteErr, store.calls, c.want, c.calls)
		}
	}
}
