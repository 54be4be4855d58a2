package journal_test

import (
	"errors"
	"io"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

func TestCorruptErrorIdentifiesRow(t *testing.T) {
	stream := journal.Stream{Shard: journal.Shard{Type: "account", Index: 7}, ID: "a"}
	for _, tt := range []struct {
		err  journal.CorruptError
		want string
	}{
		{journal.CorruptError{Stream: stream, Seq: 3, What: "event", Err: io.ErrUnexpectedEOF}, "journal: event 3 of account/a is damaged: unexpected EOF: restore it from a backup"},
		{journal.CorruptError{Stream: stream, What: "snapshot", Err: io.ErrUnexpectedEOF}, "journal: snapshot of account/a is damaged: unexpected EOF: restore it from a backup"},
		{journal.CorruptError{Stream: journal.Stream{Shard: stream.Shard}, What: "fence", Err: io.ErrUnexpectedEOF}, "journal: fence of shard account/7 is damaged: unexpected EOF: restore it from a backup"},
	} {
		if got := tt.err.Error(); got != tt.want {
			t.Errorf("got %q, want %q", got, tt.want)
		}
		if err := error(&tt.err); !errors.Is(err, journal.ErrCorrupt) || !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%v wraps neither ErrCorrupt nor its cause", err)
		}
	}
}

func TestPageWithGapIsCorrupt(t *testing.T) {
	stream := journal.Stream{Shard: journal.Shard{Type: "account"}, ID: "a"}
	events := func(seqs ...uint64) (out []journal.Recorded) {
		for _, n := range seqs {
			out = append(out, journal.Recorded{Seq: n})
		}
		return out
	}
	for _, tt := range []struct {
		name  string
		after uint64
		page  journal.Page
		want  uint64
	}{
		{"empty", 5, journal.Page{}, 0},
		{"whole", 5, journal.Page{Events: events(6, 7)}, 0},
		{"goes on after what is forgotten", 5, journal.Page{Forgotten: 9, Events: events(10)}, 0},
		{"begins late", 5, journal.Page{Events: events(7)}, 6},
		{"has a hole", 5, journal.Page{Events: events(6, 8)}, 7},
		{"has an event twice", 5, journal.Page{Events: events(6, 6)}, 7},
		{"has a forgotten event", 5, journal.Page{Forgotten: 9, Events: events(9)}, 10},
	} {
		err := tt.page.Check(stream, tt.after)
		damaged, ok := errors.AsType[*journal.CorruptError](err)
		if (tt.want == 0 && err != nil) || (tt.want > 0 && (!ok || damaged.Seq != tt.want || damaged.Stream != stream)) {
			t.Errorf("%s: got %v, want event %d", tt.name, err, tt.want)
		}
	}
}
