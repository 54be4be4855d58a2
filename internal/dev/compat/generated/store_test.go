//go:build system

package generated_test

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// slowStore delays the reads and writes of entities.
type slowStore struct {
	*memory.Store

	latency time.Duration
}

func (s slowStore) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	time.Sleep(s.latency)
	return s.Store.Append(ctx, batch)
}

func (s slowStore) AppendAtomic(ctx context.Context, batch []journal.Append) error {
	time.Sleep(s.latency)
	return s.Store.AppendAtomic(ctx, batch)
}

func (s slowStore) Read(ctx context.Context, stream journal.Stream, after uint64, limit int) (journal.Page, error) {
	time.Sleep(s.latency)
	return s.Store.Read(ctx, stream, after, limit)
}
