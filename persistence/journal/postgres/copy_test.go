//go:build postgres

package postgres_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/internal/archivetest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
)

func TestCopyRoundTripThroughPostgreSQL(t *testing.T) {
	from, back := memory.New(), memory.New()
	archivetest.Fill(t, from, "bank")
	there := closing(t, open(t, postgres.Config{Schema: freshSchema(t)}))
	archivetest.Copies(t, from, there, "bank")
	archivetest.Copies(t, there, back, "bank")
}

// A command record keeps its time, however soon the copy follows it.
func TestCopyOfRecentCommands(t *testing.T) {
	from := memory.New()
	token, err := from.Claim(t.Context(), account, 1, 1, "node")
	for i := 0; i < 2*journal.MaxPage+100 && err == nil; i++ {
		a := adding(token, "a", uint64(i), "x")
		a.Time, a.Command = time.Now().Add(-time.Duration(i%90)*time.Second), &journal.Command{ID: fmt.Sprint(i)}
		err = from.Append(t.Context(), []journal.Append{a})[0].Err
	}
	if err == nil {
		_, err = archive.Copy(t.Context(), from, closing(t, open(t, postgres.Config{Schema: freshSchema(t)})), archive.Options{})
	}
	if err != nil {
		t.Error(err)
	}
}

// listCounter counts the listings of a store's streams.
type listCounter struct {
	*postgres.Store

	listings atomic.Int64
}

func (l *listCounter) ListStreams(ctx context.Context, after journal.Cursor, limit int) (journal.StreamPage, error) {
	l.listings.Add(1)
	return l.Store.ListStreams(ctx, after, limit)
}

func (l *listCounter) Bulk() bulk.Access {
	a := l.Store.Bulk()
	a.Store = l
	return a
}

// fillType writes n streams, half of which have only a command record. It returns a removal for each.
func fillType(t *testing.T, s journal.Journal, typ string, n int) (removals []bulk.Removal) {
	t.Helper()
	shard := journal.Shard{Type: typ}
	token, err := s.Claim(t.Context(), shard, 1, 1, "node")
	var all []journal.Append
	for i := range n {
		a := adding(token, fmt.Sprintf("%04d", i), 0, "x")
		a.Stream.Shard = shard
		if i%2 == 0 {
			a.Events, a.Command = nil, &journal.Command{ID: "rejected"}
		}
		all, removals = append(all, a), append(removals, bulk.Removal{Stream: a.Stream, Token: token})
	}

	for batch := range slices.Chunk(all, 500) {
		for _, r := range s.Append(t.Context(), batch) {
			err = cmp.Or(err, r.Err)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return removals
}

// The last run of a move removes the streams that the source no longer has, wherever they are in the order. It
// lists the target only if there are too many of them for one range.
func TestMoveRemovesVanishedStreams(t *testing.T) {
	for name, bulky := range map[string]int{"few": 1, "many": bulk.MaxRange} {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			from, err := sqlite.Open(ctx, sqlite.Config{Path: filepath.Join(t.TempDir(), "journal.db")})
			if err != nil {
				t.Fatal(err)
			}

			t.Cleanup(func() { _ = from.Close() })
			to := &listCounter{Store: closing(t, open(t, postgres.Config{Schema: freshSchema(t)}))}
			vanishing := slices.Concat(fillType(t, from, "a", 1), fillType(t, from, "c", bulky), fillType(t, from, "e", 2))
			// Of the other types, two streams in three remain. A page of the listing ends within b.
			for i, r := range slices.Concat(fillType(t, from, "b", 1600), fillType(t, from, "d", 4)) {
				if i%3 == 0 {
					vanishing = append(vanishing, r)
				}
			}

			_, liveErr := archive.Move(ctx, from, to, archive.MoveOptions{Live: true})
			removeErr := from.Bulk().Remove(ctx, vanishing)
			to.listings.Store(0)
			_, lastErr := archive.Move(ctx, from, to, archive.MoveOptions{})
			if listed := to.listings.Load() > 0; listed != (bulky > 1) {
				t.Errorf("the target was listed: got %v, want %v", listed, !listed)
			}

			got, gotErr := archive.Sums(ctx, to, time.Time{})
			want, wantErr := archive.Sums(ctx, from, time.Time{})
			if err := errors.Join(liveErr, removeErr, lastErr, gotErr, wantErr); err != nil {
				t.Fatal(err)
			}
			if d := archive.Compare(got, want); len(d) > 0 {
				t.Errorf("got the differences %v, want none", d)
			}
		})
	}
}
