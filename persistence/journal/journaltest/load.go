package journaltest

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// checkLoad checks that a store either implements [journal.Loader] correctly, or reports that it does not.
func checkLoad(t *testing.T, open Open) {
	j := openHandle(t, open)
	tok := claim(t, j, shard(0), 1, 1)
	for id, tt := range map[string]struct {
		events   []string
		snapshot uint64
	}{
		"missing":  {},
		"events":   {events: []string{"a", "", "c"}},
		"snapshot": {events: []string{"a", "b", "c"}, snapshot: 2},
		"covered":  {events: []string{"a", "b"}, snapshot: 2},
		"large":    {events: []string{"a", strings.Repeat("x", 10<<10), "c"}},
	} {
		for i, text := range tt.events {
			a := newAppend(tok, id, uint64(i), text)
			if uint64(i+1) == tt.snapshot {
				a.Snapshot = &journal.Snapshot{Seq: tt.snapshot, Payload: []byte("state")}
			}
			mustAppend(t, j, a)
		}

		head, err := journal.Load(t.Context(), j, stream(id))
		if errors.Is(err, errors.ErrUnsupported) {
			return // the caller uses Snapshot and Read
		}
		snap, _, errSnapshot := j.Snapshot(t.Context(), stream(id))
		page, errRead := j.Read(t.Context(), stream(id), snap.Seq, 0)
		if err := errors.Join(err, errSnapshot, errRead); err != nil {
			t.Fatalf("%s: %v", id, err)
		}
		if head.Snapshot.Seq != tt.snapshot || !bytes.Equal(head.Snapshot.Payload, snap.Payload) {
			t.Errorf("%s: got the snapshot %+v, want %+v", id, head.Snapshot, snap)
		}

		want := page.Events
		if head.Page.More {
			want = want[:min(len(want), len(head.Page.Events))]
		}
		if !slices.EqualFunc(head.Page.Events, want, func(a, b journal.Recorded) bool { return reflect.DeepEqual(a, b) }) {
			t.Errorf("%s: got %d events that differ from the %d of Read", id, len(head.Page.Events), len(page.Events))
		}
	}
}
