package archivetest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// checkBulk compares the bulk reads of a built-in store with its ordinary reads. A copy would hide their errors,
// because it falls back to ordinary reads.
func checkBulk(t *testing.T, s journal.Journal) {
	t.Helper()
	access := bulk.Of(s)
	if access.Summarize == nil {
		return
	}

	page, err := s.ListStreams(t.Context(), "", 0)
	sums, sumErr := access.Summarize(t.Context(), page.Streams)
	var all []bulk.Contents
	if err = cmp.Or(err, sumErr); err == nil && access.Read != nil {
		all, err = access.Read(t.Context(), page.Streams)
	}
	if err != nil {
		t.Fatal(err)
	}
	if access.Range != nil && !page.More {
		checkRanges(t, access, page.Streams, sums)
	}

	for i, st := range page.Streams {
		events, readErr := s.Read(t.Context(), st, 0, 0)
		snap, _, snapErr := s.Snapshot(t.Context(), st)
		records, err := s.ListCommands(t.Context(), st, "", 0)
		if err := cmp.Or(readErr, snapErr, err); err != nil {
			t.Fatal(err)
		}

		if n := len(records.Commands); access.CommandsFrom != nil && n > 0 && !records.More {
			last := records.Commands[n-1].Seq
			rest := records.Commands[slices.IndexFunc(records.Commands, func(c journal.Command) bool { return c.Seq == last }):]
			if got, err := s.ListCommands(t.Context(), st, access.CommandsFrom(last), 0); err != nil || len(got.Commands) != len(rest) {
				t.Errorf("records of %v from %d: got %d, %v, want %d", st, last, len(got.Commands), err, len(rest))
			}
		}

		want := bulk.Summary{Last: events.Forgotten, Forgotten: events.Forgotten, Snapshot: snap.Seq, SnapshotBytes: uint64(len(snap.Payload))}
		large := len(events.Events) >= bulk.MaxRows-1 || len(records.Commands) >= bulk.MaxRows || len(snap.Payload) > bulk.MaxSnapshot
		for _, e := range events.Events {
			want.Last, want.LastTime, large = e.Seq, e.Time.UnixNano(), large || len(e.Payload) > bulk.MaxPayload
		}

		for _, r := range records.Commands {
			want.AddCommand(&r)
			large = large || len(r.Reply) > bulk.MaxPayload
		}
		if !events.More && !records.More && sums[i] != want {
			t.Errorf("summary of %v: got %+v, want %+v", st, sums[i], want)
		}
		if all != nil && (all[i].Unfit != large || (!large && fmt.Sprint(all[i].Page) != fmt.Sprint(events))) {
			t.Errorf("bulk read of %v: got %+v, want %+v", st, all[i], events)
		}
	}
}

// checkRanges compares ranges of a store with the list of all its streams and their summaries.
func checkRanges(t *testing.T, access bulk.Access, list []journal.Stream, sums []bulk.Summary) {
	t.Helper()
	limits := slices.Concat([]journal.Stream{{}}, list, []journal.Stream{{}})
	for from, width := 0, 1; from < len(list); from, width = from+width, width+1 {
		for _, to := range []int{min(from+width, len(list)), len(list) + 1} {
			want := map[journal.Stream]bulk.Summary{}
			for i := from; i < min(to, len(list)); i++ {
				want[list[i]] = sums[i]
			}
			if got, err := access.Range(t.Context(), limits[from], limits[to]); err != nil || !maps.Equal(got, want) {
				t.Errorf("range from %v to %v: got %+v, %v, want %+v", limits[from], limits[to], got, err, want)
			}
		}
	}
}
