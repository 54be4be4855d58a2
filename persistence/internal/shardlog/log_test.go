package shardlog

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// lines is a Content that collects the payloads.
type lines []string

func (l *lines) Restore(b []byte) error { *l = strings.Fields(string(b)); return nil }

func (l *lines) Change(e journal.Event) error { *l = append(*l, string(e.Payload)); return nil }

func line(text string) []journal.Event {
	return []journal.Event{{Type: "line", Version: 1, Payload: []byte(text)}}
}

func open(t *testing.T, store journal.Streams, epoch uint64) (*Log, lines) {
	t.Helper()
	logs := NewLogs(store, Config{Type: "cart", Suffix: "#lines", Shards: 1, StreamID: strconv.Itoa, Timeout: time.Minute})
	l := logs.Log(store, 0, Assignment{1, epoch})
	var content lines
	if err := l.Open(t.Context(), "node", &content); err != nil {
		t.Fatal(err)
	}
	return l, content
}

func TestNewOwnerFencesLog(t *testing.T) {
	ctx, store := t.Context(), memory.New()
	old, _ := open(t, store, 1)
	if err := errors.Join(old.Add(ctx, line("a")), old.Replace(ctx, []byte("x y")), old.Add(ctx, line("z"))); err != nil {
		t.Fatal(err)
	}
	if l, got := open(t, store, 2); !slices.Equal(got, lines{"x", "y", "z"}) || l.Changes() != 1 {
		t.Errorf("got %q with %d changes, want the snapshot and one change", got, l.Changes())
	}
	if _, fenced := errors.AsType[*journal.FencedError](old.Add(ctx, line("late"))); !fenced || old.IsOpen() {
		t.Errorf("the old owner's log: fenced = %v, open = %v; want it fenced and closed", fenced, old.IsOpen())
	}
}

func TestRewrite(t *testing.T) {
	ctx, store := t.Context(), memory.New()
	l, _ := open(t, store, 1)
	if err := errors.Join(l.Add(ctx, line("old")), l.Rewrite(ctx, []byte(" "), func() error { return l.Add(ctx, line("new")) })); err != nil {
		t.Fatal(err)
	}
	if _, got := open(t, store, 2); !slices.Equal(got, lines{"new"}) {
		t.Errorf("got %q, want only the rewritten content", got)
	}
}

func TestInvalidateRenewsToken(t *testing.T) {
	fences := NewFences(memory.New(), "cart", time.Minute)
	acquire := func() *Fence {
		f, err := fences.Acquire(t.Context(), 0, Assignment{1, 1}, "node")
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	f := acquire()
	first := f.Token()
	if acquire() != f || f.Token() != first {
		t.Fatal("a second entity of the assignment got another fence or token")
	}

	f.Invalidate()
	if _, final := f.Final(); final {
		t.Error("the token is final after Invalidate")
	}
	acquire()
	if f.Token().Compare(first) <= 0 {
		t.Errorf("got the token %v after Invalidate, want a later one than %v", f.Token(), first)
	}
}
