package archive

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// lanes is the number of goroutines that copy streams. A slice belongs to one lane, so its streams are
	// written in the order of the listing.
	lanes = 4
	// pagesAhead is the number of pages that may be in progress after the saved cursor.
	pagesAhead = 3
)

// tally is the result of copying some streams.
type tally struct {
	// Counts describes the streams in the source.
	Counts
	// changed is the number of streams that differed.
	changed uint64
	// advanced has examples of streams that had new events.
	advanced []Difference
	// unswept is set if the target may still have streams that the source lacks.
	unswept bool
}

func (t *tally) merge(u tally) {
	t.addCounts(u.Counts)
	t.changed += u.changed
	t.unswept = t.unswept || u.unswept
	if len(t.advanced) == 0 {
		t.advanced = u.advanced
	}
}

// pageCopy is a page of the listing whose streams are being copied.
type pageCopy struct {
	next    journal.Cursor // "" after the last page
	tallies [lanes]tally
	// last is the last stream up to the end of the page, or nil if it is unknown.
	last *journal.Stream
	// done has a channel for each lane, which is closed after a success.
	done [lanes]chan struct{}
}

// runPass copies the differences of all streams, or finishes an interrupted pass. stopped is the source's revision.
func (c *copier) runPass(ctx context.Context, stopped string) (total tally, err error) {
	// An interrupted pass may have written streams without verifying them. One more page allows for new streams.
	unverified := 0
	if c.state.InPass {
		unverified = pagesAhead + 1
		c.progress.printf("resuming after %v", c.state.Counts)
	}
	if len(c.state.Cursor) == 0 {
		c.state.InPass, c.state.Counts, c.state.Stopped = true, Counts{}, stopped
	}
	if err := c.saveState(ctx); err != nil {
		return total, err
	}

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		var queue []*pageCopy
		previous := &pageCopy{}
		if len(c.state.Cursor) == 0 {
			previous.last = &journal.Stream{}
		}

		for page, err := range listPages(ctx, c.from, journal.Cursor(c.state.Cursor)) {
			if err != nil {
				return err
			}
			previous = c.startPage(ctx, group, page, previous, unverified > 0)
			unverified--
			// Up to pagesAhead pages are in progress. They finish in order, so the saved cursor never passes an unfinished
			// one.
			for queue = append(queue, previous); len(queue) == pagesAhead || (len(queue) > 0 && !page.More); queue = queue[1:] {
				if err := c.finishPage(ctx, queue[0], &total); err != nil {
					return err
				}
			}
		}
		return nil
	})
	err = group.Wait()
	c.fresh, c.swept = false, !total.unswept
	return total, err
}

// startPage starts copying a page. Each lane first finishes the previous page.
func (c *copier) startPage(ctx context.Context, group *errgroup.Group, page journal.StreamPage, previous *pageCopy, unverified bool) *pageCopy {
	p := &pageCopy{last: previous.last}
	if page.More {
		p.next = page.Next
	}
	if n := len(page.Streams); n > 0 {
		p.last = &page.Streams[n-1]
	}

	// The first lane that needs the target's summaries reads them for the whole page.
	sweep := sync.OnceValues(func() (summaries, error) { return c.sweepRange(ctx, previous.last, page) })
	var parts [lanes][]journal.Stream
	for _, st := range page.Streams {
		if c.omit(st) || (c.live && mayBeOverwritten(st)) {
			continue
		}
		c.positions.Add(st)
		lane := st.Slice().Index % lanes
		parts[lane] = append(parts[lane], st)
	}

	for lane, part := range parts {
		p.done[lane] = make(chan struct{})
		group.Go(func() error {
			have, err := sweep()
			if err == nil && previous.done[lane] != nil {
				err = await(ctx, previous.done[lane])
			}
			if err == nil && len(part) > 0 {
				p.tallies[lane], err = c.reconcile(ctx, part, have, unverified)
			}
			p.tallies[lane].unswept = have == nil
			if err == nil {
				close(p.done[lane])
			}
			return err
		})
	}
	return p
}

// summaries describes streams in the target.
type summaries map[journal.Stream]bulk.Summary

// sweepRange reads the target's summaries for the range of a page, which starts after a stream. It also removes the
// streams in that range that the source lacks, which saves a separate listing of the target. It returns nil if
// the stores cannot compare this range.
func (c *copier) sweepRange(ctx context.Context, after *journal.Stream, page journal.StreamPage) (summaries, error) {
	summarizeRange := bulk.Of(c.to.s).Range
	// A range requires a sorted listing and two known ends. A fresh target has nothing to compare.
	if summarizeRange == nil || !bulk.Of(c.from).Sorted || c.fresh || after == nil || (page.More && len(page.Streams) == 0) {
		return nil, nil
	}
	var last journal.Stream
	if page.More {
		last = page.Streams[len(page.Streams)-1]
	}

	wanted := slices.DeleteFunc(slices.Clone(page.Streams), c.omit)
	if err := c.to.claim(ctx, wanted); err != nil {
		return nil, err
	}
	all, err := summarizeRange(ctx, *after, last)
	if err != nil {
		return nil, nil //nolint:nilerr // smaller requests either succeed or identify the affected stream
	}

	have := make(summaries, len(wanted))
	for _, st := range wanted {
		have[st] = all[st]
		delete(all, st)
	}

	var left []bulk.Removal
	for st := range all {
		left = append(left, bulk.Removal{Stream: st})
	}
	return have, c.to.remove(ctx, left)
}

// finishPage waits for a page, and saves the cursor after it.
func (c *copier) finishPage(ctx context.Context, p *pageCopy, total *tally) error {
	for lane, done := range p.done {
		if err := await(ctx, done); err != nil {
			return err
		}
		total.merge(p.tallies[lane])
		c.state.Counts.addCounts(p.tallies[lane].Counts)
	}
	c.state.Cursor, c.state.InPass = []byte(p.next), p.next != ""
	c.progress.report("copied or compared", c.state.Counts)
	return c.saveState(ctx)
}

func await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("archive: %w: %w", journal.ErrUnavailable, ctx.Err())
	}
}

// mayBeOverwritten reports whether a stream's last event may be replaced in place (see journal.Overwriter), which its
// summary does not show. The number of such streams does not depend on the number of entities.
func mayBeOverwritten(st journal.Stream) bool {
	kind, _ := record.Of(st.Type)
	return !slices.Contains([]record.Kind{record.Entity, record.Reminders, record.Remembered, record.Requests}, kind)
}
