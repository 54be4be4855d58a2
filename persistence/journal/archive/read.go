package archive

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"sync"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// bulkStreams is the maximum number of streams in one bulk read.
	bulkStreams = 320
	// Other streams are read concurrently, in groups of up to maxReads streams and about readBytes.
	maxReads  = 64
	readBytes = 16 << 20
)

// contents is a stream whose start has been read. Its methods read the rest from the store.
type contents struct {
	bulk.Contents

	store  journal.Journal
	stream journal.Stream
	// moreCommands is set if Commands is incomplete.
	moreCommands bool
}

// readAll returns the contents of streams in order. An error applies only to its stream.
func readAll(ctx context.Context, s journal.Journal, list []journal.Stream) iter.Seq2[*contents, error] {
	return func(yield func(*contents, error) bool) {
		width := 4 // grows while the streams are small
		for part := range slices.Chunk(list, bulkStreams) {
			all, errs := readBulk(ctx, s, part), make([]error, len(part))
			for i := range all {
				if all[i].Unfit {
					largest := readUnfit(ctx, all[i:], errs[i:], width)
					width = max(min(4*width, maxReads, readBytes/(largest+1)), 1)
				}
				if !yield(&all[i], errs[i]) {
					return
				}
				all[i] = contents{}
			}
		}
	}
}

// readBulk reads the small streams with one request, if the store supports that, and marks the others as unfit.
func readBulk(ctx context.Context, s journal.Journal, list []journal.Stream) []contents {
	found, err := []bulk.Contents(nil), errors.ErrUnsupported
	if read := bulk.Of(s).Read; read != nil {
		found, err = read(ctx, list)
	}
	all := make([]contents, len(list))
	for i, st := range list {
		all[i] = contents{Contents: bulk.Contents{Unfit: true}, store: s, stream: st}
		if err == nil && !found[i].Unfit { // after an error, separate reads identify the affected stream
			all[i].Contents = found[i]
		}
	}
	return all
}

// readUnfit reads the first n unfit streams concurrently, and returns the size of the largest.
func readUnfit(ctx context.Context, all []contents, errs []error, n int) (largest int) {
	var reads sync.WaitGroup
	end := 0
	for ; end < len(all) && n > 0; end++ {
		if i := end; all[i].Unfit {
			all[i].Unfit, n = false, n-1
			reads.Go(func() {
				if err := all[i].readStart(ctx); err != nil {
					errs[i] = streamError(all[i].stream, err)
				}
			})
		}
	}

	reads.Wait()
	for i := range end {
		largest = max(largest, all[i].size())
	}
	return largest
}

// readStart reads the snapshot, and the first pages of records and events. The events come last, so that nothing
// refers to an event that was appended after them.
func (c *contents) readStart(ctx context.Context) error {
	snap, ok, err := c.store.Snapshot(ctx, c.stream)
	if err != nil {
		return err
	}
	if ok {
		c.Snapshot = &snap
	}
	page, err := c.store.ListCommands(ctx, c.stream, "", 0)
	if err != nil {
		return err
	}
	c.Commands, c.moreCommands = page.Commands, page.More
	c.Page, err = c.store.Read(ctx, c.stream, 0, 0)
	c.More = c.More || c.moreCommands // the remaining records may refer to later events
	return err
}

func (c *contents) size() (n int) {
	const overhead = 128
	for i := range c.Events {
		n += len(c.Events[i].Payload) + overhead
	}
	for i := range c.Commands {
		n += len(c.Commands[i].Reply) + overhead
	}
	if c.Snapshot != nil {
		n += len(c.Snapshot.Payload)
	}
	return n
}

// events returns the events after a sequence number.
func (c *contents) events(ctx context.Context, after uint64) iter.Seq2[*journal.Recorded, error] {
	return func(yield func(*journal.Recorded, error) bool) {
		for page, last := c.Page, after; ; {
			for i := range page.Events {
				e := &page.Events[i]
				last = max(last, e.Seq)
				if (e.Seq > after || after == 0) && !yield(e, nil) {
					return
				}
			}

			if !page.More {
				return
			}
			var err error
			if page, err = c.store.Read(ctx, c.stream, last, 0); err != nil {
				yield(nil, streamError(c.stream, err))
				return
			}
			page.More = page.More && len(page.Events) > 0
		}
	}
}

// commands returns all command records, sorted by Seq.
func (c *contents) commands(ctx context.Context) ([]journal.Command, error) {
	if c.moreCommands {
		all, err := allCommands(ctx, c.store, c.stream)
		if err != nil {
			return nil, streamError(c.stream, err)
		}
		c.Commands, c.moreCommands = all, false
	}
	slices.SortStableFunc(c.Commands, func(a, b journal.Command) int { return cmp.Or(cmp.Compare(a.Seq, b.Seq), a.Time.Compare(b.Time)) })
	return c.Commands, nil
}

// allCommands prefers the order of IDs, because a SQL store sorts all records of a stream for each page of ListCommands.
func allCommands(ctx context.Context, s journal.Journal, st journal.Stream) (all []journal.Command, _ error) {
	if byID := bulk.Of(s).Commands; byID != nil {
		for after := ""; ; after = all[len(all)-1].ID {
			page, err := byID(ctx, st, after)
			all = append(all, page...)
			if err != nil || len(page) == 0 {
				return all, err
			}
		}
	}

	for after := journal.Cursor(""); ; {
		page, err := s.ListCommands(ctx, st, after, 0)
		all, after = append(all, page.Commands...), page.Next
		if err != nil || !page.More {
			return all, err
		}
	}
}

// forReading returns streams in a form that does not claim them.
func forReading(list []journal.Stream) []journal.Stream {
	out := make([]journal.Stream, len(list))
	for i, st := range list {
		out[i] = record.ForReading(st.Type, st.ID)
	}
	return out
}

// readStore returns the contents of all streams that omit does not reject. The contents are nil if the listing fails.
func readStore(ctx context.Context, s journal.Journal, omit func(journal.Stream) bool) iter.Seq2[*contents, error] {
	return func(yield func(*contents, error) bool) {
		for page, err := range listPages(ctx, s, "") {
			if err != nil {
				yield(nil, err)
				return
			}
			for c, err := range readAll(ctx, s, forReading(slices.DeleteFunc(page.Streams, omit))) {
				if !yield(c, err) {
					return
				}
			}
		}
	}
}

// summarize returns the summary of each stream.
func summarize(ctx context.Context, s journal.Journal, list []journal.Stream) ([]bulk.Summary, error) {
	if native := bulk.Of(s).Summarize; native != nil {
		// After an error, such as a timeout, separate reads either succeed or identify the affected stream.
		if out, err := native(ctx, list); err == nil {
			return out, nil
		}
	}

	out := make([]bulk.Summary, 0, len(list))
	for c, err := range readAll(ctx, s, forReading(list)) {
		if err != nil {
			return nil, err
		}
		sum := bulk.Summary{Last: c.Forgotten, Forgotten: c.Forgotten}
		records, err := c.commands(ctx)
		if err != nil {
			return nil, err
		}

		for i := range records {
			sum.AddCommand(&records[i])
		}
		for e, err := range c.events(ctx, 0) {
			if err != nil {
				return nil, err
			}
			sum.Last, sum.LastTime = e.Seq, e.Time.UnixNano()
		}

		if c.Snapshot != nil {
			sum.Snapshot, sum.SnapshotBytes = c.Snapshot.Seq, uint64(len(c.Snapshot.Payload))
		}
		out = append(out, sum)
	}
	return out, nil
}
