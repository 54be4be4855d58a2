package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"math"
	"slices"

	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// change is a stream that may differ between the source and the target.
type change struct {
	stream journal.Stream
	// have describes the stream in the target. It is zero if the stream is written from its start.
	have bulk.Summary
	// The events up to verified are known to be equal.
	verified uint64

	// counts describes the stream in the source, and want is its sum without the verified events.
	counts Counts
	want   Sum
	// rewrite is set if appends cannot make the stream equal. postponed is set if a later pass must copy it.
	rewrite, postponed bool
}

func streamsOf(changes []*change) []journal.Stream {
	list := make([]journal.Stream, len(changes))
	for i, ch := range changes {
		list[i] = ch.stream
	}
	return list
}

func countsOf(s bulk.Summary) Counts {
	if s == (bulk.Summary{}) {
		return Counts{}
	}
	return Counts{Streams: 1, Events: s.Last - s.Forgotten, Commands: s.Commands, Snapshots: min(s.Snapshot, 1)}
}

// reconcile makes some streams equal in both stores. It appends the missing data, and reads the result back. A
// stream that still differs, for example after an erasure, is removed and written again. If unverified is set,
// reconcile does not trust equal summaries. If known is nil, it reads the target's summaries itself.
func (c *copier) reconcile(ctx context.Context, list []journal.Stream, known summaries, unverified bool) (t tally, err error) {
	if err := c.to.claim(ctx, list); err != nil {
		return t, err
	}
	changes, err := c.findChanges(ctx, list, known, unverified, &t)
	if err != nil {
		return t, err
	}
	if err := c.applyChanges(ctx, changes); err != nil {
		return t, err
	}

	var again []*change
	var removals []bulk.Removal
	for _, ch := range changes {
		if ch.rewrite {
			*ch = change{stream: ch.stream}
			again, removals = append(again, ch), append(removals, bulk.Removal{Stream: ch.stream})
		}
	}

	if err := c.to.remove(ctx, removals); err != nil {
		return t, err
	}
	err = c.applyChanges(ctx, again)
	for _, ch := range changes {
		t.addCounts(ch.counts)
	}
	return t, err
}

// findChanges compares the summaries of streams, and adds the equal streams to t.
func (c *copier) findChanges(ctx context.Context, list []journal.Stream, known summaries, unverified bool, t *tally) (changes []*change, _ error) {
	if c.fresh {
		for _, st := range list {
			changes = append(changes, &change{stream: st})
		}
		t.changed = uint64(len(list))
		return changes, nil
	}

	want, err := summarize(ctx, c.from, list)
	if err != nil {
		return nil, err
	}
	have, err := c.targetSummaries(ctx, list, known)
	if err != nil {
		return nil, err
	}
	erased, err := c.erasedSnapshots(ctx, list, want, have)
	if err != nil {
		return nil, err
	}

	for i, st := range list {
		if have[i] != want[i] || erased[record.ForReading(st.Type, st.ID)] {
			t.changed++
		} else if !unverified && !mayBeOverwritten(st) {
			t.addCounts(countsOf(want[i]))
			continue
		}
		if have[i].Last != want[i].Last && len(t.advanced) == 0 {
			t.advanced = []Difference{{st.Slice(), Sum{Counts: countsOf(have[i])}, Sum{Counts: countsOf(want[i])}}}
		}

		// Appends cannot repair a target that has more events than the source, or has deleted more.
		ch := &change{stream: st, have: have[i], rewrite: have[i].Last > want[i].Last || have[i].Forgotten > want[i].Forgotten}
		if !unverified && ch.have.Last > 0 {
			ch.verified = ch.have.Last - 1 // the last event shows whether both stores have the same history
		}
		changes = append(changes, ch)
	}
	return changes, nil
}

func (c *copier) targetSummaries(ctx context.Context, list []journal.Stream, known summaries) ([]bulk.Summary, error) {
	if known == nil {
		return summarize(ctx, c.to.s, list)
	}
	have := make([]bulk.Summary, len(list))
	for i, st := range list {
		have[i] = known[st]
	}
	return have, nil
}

// erasedSnapshots returns the streams whose snapshots differ although their summaries are equal. If an entity has
// only a snapshot left, an erasure may replace it with one of the same number and size.
func (c *copier) erasedSnapshots(ctx context.Context, list []journal.Stream, want, have []bulk.Summary) (map[journal.Stream]bool, error) {
	var suspects []journal.Stream
	for i, st := range list {
		if want[i] == have[i] && want[i].Snapshot > 0 && want[i].Snapshot == want[i].Forgotten {
			suspects = append(suspects, record.ForReading(st.Type, st.ID))
		}
	}

	nextOld, stop := iter.Pull2(readAll(ctx, c.to.s, suspects))
	defer stop()
	erased := map[journal.Stream]bool{}
	for source, err := range readAll(ctx, c.from, suspects) {
		old, oldErr, _ := nextOld()
		if err := cmp.Or(err, oldErr); err != nil {
			return nil, err
		}
		erased[source.stream] = source.Snapshot == nil || old.Snapshot == nil || !bytes.Equal(source.Snapshot.Payload, old.Snapshot.Payload)
	}
	return erased, nil
}

// pendingChanges returns the changes that are neither postponed nor waiting for a rewrite.
func pendingChanges(changes []*change) []*change {
	return slices.DeleteFunc(slices.Clone(changes), func(ch *change) bool { return ch.rewrite || ch.postponed })
}

// applyChanges appends the missing data of streams, and verifies them.
func (c *copier) applyChanges(ctx context.Context, changes []*change) error {
	changes = pendingChanges(changes)
	withRecords := slices.DeleteFunc(slices.Clone(changes), func(ch *change) bool { return ch.have.Commands == 0 })
	nextOld, stop := iter.Pull2(readAll(ctx, c.to.s, streamsOf(withRecords)))
	defer stop()
	w, i := &importer{target: c.to}, 0
	for source, err := range readAll(ctx, c.from, forReading(streamsOf(changes))) {
		ch, old := changes[i], &contents{}
		i++
		if err == nil && ch.have.Commands > 0 {
			old, err, _ = nextOld()
		}
		if err == nil {
			err = c.extendStream(ctx, w, ch, source, old)
		}
		// A long stream is read in pages, and its events may be deleted in between.
		ch.postponed = c.live && source.More && errors.Is(err, ErrDamaged)
		if err != nil && !ch.postponed {
			return err
		}
	}

	if err := w.flush(ctx); err != nil {
		return err
	}
	return c.verify(ctx, pendingChanges(changes))
}

// readRecords returns a stream's command records, and the number of the last event to copy with them. If the stream
// is long and may be growing, it chooses that event first, so that the records of all copied events are included.
func (c *copier) readRecords(ctx context.Context, source *contents) (_ []journal.Command, last uint64, _ error) {
	last = math.MaxUint64
	if c.running && source.More {
		sums, err := summarize(ctx, c.from, []journal.Stream{source.stream})
		if err != nil {
			return nil, 0, err
		}
		last, source.moreCommands = sums[0].Last, true
	}
	all, err := source.commands(ctx)
	return slices.DeleteFunc(all, func(r journal.Command) bool { return r.Seq > last }), last, err
}

// extendStream queues the writes that make a stream equal to its source, or sets ch.rewrite. old has the target's
// records.
func (c *copier) extendStream(ctx context.Context, w *importer, ch *change, source, old *contents) error {
	records, last, err := c.readRecords(ctx, source)
	if err != nil {
		return err
	}
	present, err := old.commands(ctx)
	if err != nil {
		return err
	}

	// An append records its command at the end of the stream, so a record that is missing earlier requires a rewrite.
	// partly is set if the target must delete some of its events and keep others.
	missing, surplus := diffCommands(records, present)
	forgets := source.Forgotten > ch.have.Forgotten
	partly := forgets && source.Forgotten < ch.have.Last
	ch.rewrite = len(missing) > 0 && missing[0].Seq < ch.have.Last
	if partly && !ch.rewrite {
		ch.rewrite, err = c.keepsForgotten(ctx, source)
	}
	if err != nil || ch.rewrite {
		return err
	}

	for _, id := range surplus {
		w.removals = append(w.removals, bulk.Removal{Stream: ch.stream, Command: id})
	}
	w.beginStream(ch.stream, ch.have.Last, source.Forgotten)
	w.padded = forgets && !partly && ch.have.Last > 0
	if partly {
		w.forgetTo = source.Forgotten
	}

	// Hash all unverified events for the later comparison, but write only those that the target lacks.
	h := newHasher(ch.stream)
	x := &exporter{
		stream: ch.stream, counts: &Counts{}, forgotten: source.Forgotten, last: max(source.Forgotten, ch.have.Last),
		emit: func(b *batch) error { return w.writeContents(ctx, b) },
	}
	err = x.export(missing, source.Snapshot, func(yield func(*journal.Recorded, error) bool) {
		for e, err := range source.events(ctx, ch.verified) {
			if err != nil {
				yield(nil, err)
				return
			}
			if e.Seq > last {
				return
			}
			h.addEvent(e)
			if e.Seq > ch.have.Last && !yield(e, nil) {
				return
			}
		}
	})
	if err != nil {
		return err
	}

	ch.want = h.sum(source, records, c.since)
	ch.counts = countsOf(bulk.Summary{Last: x.last, Forgotten: source.Forgotten, Commands: uint64(len(records)), Snapshot: ch.want.Snapshots})
	return w.endStream(ctx)
}

// keepsForgotten reports whether Append.ForgetTo may be unable to delete the events from the target that the
// source has deleted.
func (c *copier) keepsForgotten(ctx context.Context, source *contents) (bool, error) {
	if source.Snapshot == nil || source.Snapshot.Seq < source.Forgotten {
		return true, nil
	}
	if bulk.Of(c.to.s).Read != nil { // such a store has a row for each event
		return false, nil
	}
	// Other stores may delete only whole appends. Events with different times are in different appends.
	page, err := c.to.s.Read(ctx, source.stream, source.Forgotten-1, 2)
	if err != nil {
		return false, streamError(source.stream, err)
	}
	return len(page.Events) < 2 || page.Events[0].Time.Equal(page.Events[1].Time), nil
}

// diffCommands returns the records that have lacks, in order, and the IDs of the records that only it has. A record
// that differs is in both results.
func diffCommands(want, have []journal.Command) (missing []journal.Command, surplus []string) {
	if len(have) == 0 {
		return want, nil
	}
	byID := make(map[string]*journal.Command, len(have))
	for i := range have {
		byID[have[i].ID] = &have[i]
	}
	for _, r := range want {
		if h := byID[r.ID]; h != nil && h.Seq == r.Seq && h.Hash == r.Hash && h.Time.Equal(r.Time) && bytes.Equal(h.Reply, r.Reply) {
			delete(byID, r.ID)
		} else {
			missing = append(missing, r)
		}
	}
	return missing, slices.Collect(maps.Keys(byID))
}

// verify reads streams from the target. It reads as their owner, so that the store finishes interrupted deletions.
func (c *copier) verify(ctx context.Context, changes []*change) error {
	changes = slices.DeleteFunc(changes, func(ch *change) bool { return ch.counts.Streams == 0 && ch.have.Last == 0 })
	i := 0
	for written, err := range readAll(ctx, c.to.s, streamsOf(changes)) {
		if err != nil {
			return err
		}
		ch := changes[i]
		i++
		got, err := sumStream(ctx, written, ch.verified, c.since)
		if err != nil {
			return err
		}
		ch.rewrite = got != ch.want
		if ch.rewrite && ch.have == (bulk.Summary{}) {
			return &DifferentError{[]Difference{{ch.stream.Slice(), got, ch.want}}}
		}
	}
	return nil
}
