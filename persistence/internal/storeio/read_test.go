package storeio

import (
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

func TestCheckPage(t *testing.T) {
	for _, tt := range []struct {
		name             string
		after, forgotten uint64
		seqs             []uint64
		skip             bool
		want             int
		unreadable       bool
	}{
		{name: "complete", after: 2, seqs: []uint64{3, 4}, want: 2},
		{name: "gap", seqs: []uint64{1, 3}, want: 1, unreadable: true},
		{name: "deleted beginning", forgotten: 5, seqs: []uint64{6}, unreadable: true},
		{name: "deleted beginning is skipped", forgotten: 5, seqs: []uint64{6}, skip: true, want: 1},
	} {
		page := journal.Page{Forgotten: tt.forgotten}
		for _, seq := range tt.seqs {
			page.Events = append(page.Events, journal.Recorded{Seq: seq})
		}
		got, err := CheckPage(page, tt.after, tt.skip)
		if len(got.Events) != tt.want || IsUnreadable(err) != tt.unreadable {
			t.Errorf("%s: got %d events and %v, want %d (unreadable: %v)", tt.name, len(got.Events), err, tt.want, tt.unreadable)
		}
	}
}
