package workflow

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// DefaultKeepEnded is the default of Settings.KeepEnded.
const DefaultKeepEnded = 30 * 24 * time.Hour

const (
	// A node looks for old histories firstSweep after its start, and then once a day.
	firstSweep = 5 * time.Minute
	nextSweep  = 24 * time.Hour
	// retrySweep replaces nextSweep after an error.
	retrySweep = time.Hour
	// sweepPage bounds the events that are read at a time, and sweepAtOnce the deletions.
	sweepPage   = 100
	sweepAtOnce = 4
)

// decideExpire returns an empty history for a workflow that finished before a time.
func decideExpire(h history, before int64) ([]event, error) {
	if h.End == nil || h.End.At >= before {
		return nil, errReplaced
	}
	return nil, nil
}

// sweeper deletes the histories of workflows that finished long ago. It reads the events of the type in order,
// up to the first one that is too young. It can begin at the first event whenever the node gets a slice,
// because deleted events do not come again.
type sweeper struct {
	b     *bound
	store journal.Tailer
	// at is the position up to which each slice was read.
	at map[int]journal.Offset
}

// run looks for old histories until ctx is done.
func (s *sweeper) run(ctx context.Context, l sharding.Local, shards int) {
	t := time.NewTimer(firstSweep)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
		hosted := map[int]bool{}
		for shard := range l.Hosted() {
			hosted[shard.Shard] = true
		}
		var failed error
		for slice := range journal.Slices {
			if !hosted[slice%shards] { // another node sweeps it
				delete(s.at, slice)
				continue
			}
			failed = cmp.Or(failed, s.sweep(ctx, l.Router(), slice))
			if ctx.Err() != nil {
				return
			}
		}
		next := nextSweep
		if failed != nil {
			next = retrySweep
			s.b.log.WarnContext(ctx, "some old histories of workflows cannot be deleted, retrying in an hour", slog.String("entity_type", s.b.name), slog.Any("error", failed))
		}
		t.Reset(next)
	}
}

// sweep deletes the old histories of one slice. It continues after a history that cannot be deleted, and the
// next sweep starts there.
func (s *sweeper) sweep(ctx context.Context, r sharding.Router, slice int) (failed error) {
	before := s.b.now().Add(-s.b.settings.KeepEnded)
	for at := s.at[slice]; ; {
		page, err := s.store.Tail(ctx, journal.Slice{Type: s.b.name, Index: slice}, at, sweepPage)
		if err != nil {
			return err
		}
		var old []string
		young := false
		for i := range page.Events {
			e := &page.Events[i]
			if young = !e.Time.Before(before); young {
				break
			}
			var wrote event
			if json.Unmarshal(e.Payload, &wrote) == nil && wrote.End != nil {
				old = append(old, e.ID)
			}
		}
		failed = cmp.Or(failed, s.expire(ctx, r, old, before.UnixMilli()))
		if young {
			return failed
		}
		if at = page.Next; failed == nil {
			s.at[slice] = at
		}
		if !page.More {
			return failed
		}
	}
}

func (s *sweeper) expire(ctx context.Context, r sharding.Router, ids []string, before int64) error {
	var mu sync.Mutex
	var failed error
	each(len(ids), sweepAtOnce, func(i int) {
		_, err := s.b.expire.Ask(ctx, r, ids[i], before)
		if _, refused := sharding.AsRefusal(err); err != nil && !refused {
			mu.Lock()
			failed = err
			mu.Unlock()
		}
	})
	return failed
}
