package archivetest

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
)

// checkBulk compares the bulk reads of a built-in store with its ordinary reads. A copy would hide their errors,
// because it falls back to ordinary reads.
func checkBulk(t *testing.T, s archive.Store) {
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
	for i, st := range page.Streams {
		events, readErr := s.Read(t.Context(), st, 0, 0)
		snap, _, snapErr := s.Snapshot(t.Context(), st)
		records, err := s.ListCommands(t.Context(), st, "", 0)
		if err := cmp.Or(readErr, snapErr, err); err != nil {
			t.Fatal(err)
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
		if all != nil && (all[i].Unfit != large || !large && fmt.Sprint(all[i].Page) != fmt.Sprint(events)) {
			t.Errorf("bulk read of %v: got %+v, want %+v", st, all[i], events)
		}
	}
}
