//go:build pairs

package pairs

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// storeTimeout is the time after which the PostgreSQL store abandons a call.
const storeTimeout = 12 * time.Second

// link is the connection of one task to the shared store. The kit's own store cannot hang, and cannot be
// separated from a pause of the network.
type link struct {
	journal.Journal

	p *platform
	t *task
}

// condition returns until when a call blocks, how long it takes otherwise, and whether it fails.
func (l *link) condition() (blocked time.Time, latency time.Duration, fails bool) {
	p := l.p
	p.mu.Lock()
	defer p.mu.Unlock()

	now := time.Now()
	latency = time.Millisecond
	if now.Before(p.storeSlow) {
		latency = time.Duration(100+p.jitter.IntN(400)) * time.Millisecond
	}
	fails = l.t.state == exited || now.Before(p.storeDown) || now.Before(p.storeHangs)
	if l.t.state != exited {
		blocked = later(l.t.offline, p.storeHangs)
	}
	return blocked, latency, fails
}

func call[T any](ctx context.Context, l *link, write bool, do func() (T, error)) (T, error) {
	var zero T
	unknown := journal.ErrUnavailable
	if write {
		unknown = journal.ErrUnknown
	}

	blocked, latency, fails := l.condition()
	if time.Until(blocked) > storeTimeout {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, storeTimeout)
		defer cancel()
	}
	if !wait.Sleep(ctx, max(time.Until(blocked), 0)+latency) {
		return zero, fmt.Errorf("%w: %w", unknown, ctx.Err())
	}
	if fails {
		return zero, fmt.Errorf("%w: simulated outage", journal.ErrUnavailable)
	}

	v, err := do()
	_, _, fails = l.condition()
	if fails { // the outage started during the call
		return zero, fmt.Errorf("%w: the connection was reset", unknown)
	}
	return v, err
}

func (l *link) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	out, err := call(ctx, l, true, func() ([]journal.Result, error) { return l.Journal.Append(ctx, batch), nil })
	if err != nil {
		out = make([]journal.Result, len(batch))
		for i := range out {
			out[i].Err = err
		}
	}
	return out
}

func (l *link) AppendAtomic(ctx context.Context, batch []journal.Append) error {
	_, err := call(ctx, l, true, func() (bool, error) { return true, journal.AppendAtomic(ctx, l.Journal, batch) })
	return err
}

func (l *link) Read(ctx context.Context, s journal.Stream, after uint64, limit int) (journal.Page, error) {
	return call(ctx, l, false, func() (journal.Page, error) { return l.Journal.Read(ctx, s, after, limit) })
}

func (l *link) Tail(ctx context.Context, s journal.Slice, after journal.Offset, limit int) (journal.TailPage, error) {
	return call(ctx, l, false, func() (journal.TailPage, error) { return l.Journal.Tail(ctx, s, after, limit) })
}

func (l *link) TailSlices(ctx context.Context, typ string, after map[int]journal.Offset, limit int) (map[int]journal.TailPage, error) {
	return call(ctx, l, false, func() (map[int]journal.TailPage, error) { return journal.TailSlices(ctx, l.Journal, typ, after, limit) })
}

func (l *link) Snapshot(ctx context.Context, s journal.Stream) (_ journal.Snapshot, ok bool, _ error) {
	v, err := call(ctx, l, false, func() (v journal.Snapshot, err error) { v, ok, err = l.Journal.Snapshot(ctx, s); return v, err })
	return v, ok && err == nil, err
}

func (l *link) Command(ctx context.Context, s journal.Stream, id string) (_ journal.Command, ok bool, _ error) {
	v, err := call(ctx, l, false, func() (v journal.Command, err error) { v, ok, err = l.Journal.Command(ctx, s, id); return v, err })
	return v, ok && err == nil, err
}

func (l *link) Claim(ctx context.Context, s journal.Shard, generation, epoch uint64, owner string) (journal.Token, error) {
	return call(ctx, l, true, func() (journal.Token, error) { return l.Journal.Claim(ctx, s, generation, epoch, owner) })
}

func (l *link) ReadClaim(ctx context.Context, cluster string) (journal.Claim, error) {
	return call(ctx, l, false, func() (journal.Claim, error) { return l.Journal.ReadClaim(ctx, cluster) })
}

func (l *link) SwapClaim(ctx context.Context, cluster string, old uint64, next journal.Claim) (_ journal.Claim, ok bool, _ error) {
	v, err := call(ctx, l, true, func() (v journal.Claim, err error) {
		v, ok, err = l.Journal.SwapClaim(ctx, cluster, old, next)
		return v, err
	})
	return v, ok && err == nil, err
}

func (l *link) Unwrap() journal.Journal { return l.Journal }
func (l *link) Close() error            { return nil }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
