package sqlite

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// filesWith returns the files of a store that have some bytes.
func filesWith(t *testing.T, path, text string) (names []string) {
	t.Helper()
	all, err := filepath.Glob(path + "*")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range all {
		if b, err := os.ReadFile(name); err == nil && bytes.Contains(b, []byte(text)) {
			names = append(names, fmt.Sprintf("%s: %d times", filepath.Base(name), bytes.Count(b, []byte(text))))
		}
	}
	return names
}

// Entities are written in turns, with payloads that share pages and such that need
// their own, and half of them are erased while others read and write.
func TestErasedDataLeavesAllFiles(t *testing.T) {
	slowtest.Skip(t)
	const secret = "anna.example.erase.me"
	path := filepath.Join(t.TempDir(), "journal.db")
	s := openStore(t, Config{Path: path})
	tok := claim(t, s)
	last := map[string]uint64{}
	write := func(id, text string, size int, change func(a *journal.Append)) {
		t.Helper()
		text += strings.Repeat("x", size)
		a := newAppend(tok, id, last[id], text, text)
		a.Command = &journal.Command{ID: fmt.Sprint("c", a.Expected), Reply: []byte(text)}
		a.Snapshot = &journal.Snapshot{Seq: a.Expected + 2, Payload: []byte(text)}
		if change != nil {
			change(&a)
		}
		mustAppend(t, s, a)
		last[id] += 2
	}
	const people = 60
	for round := range 12 {
		for n := range people {
			text := secret
			if n%2 == 1 {
				text = "somebody.else"
			}
			write(fmt.Sprint("p", n), text, (n*97+round*531)%9000, nil)
		}
	}

	if len(filesWith(t, path, secret)) == 0 {
		t.Fatal("no file has the text before")
	}
	for n := 0; n < people; n += 2 {
		write(fmt.Sprint("p", n), "gone", 0, func(a *journal.Append) { a.Forget, a.EraseReplies = true, true })
		write(fmt.Sprint("p", n+1), "somebody.else", n, nil)
	}

	for deadline := time.Now().Add(time.Minute); ; {
		left := filesWith(t, path, secret)
		if len(left) == 0 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("while the store is open: %q", left)
		}
		write("other", "somebody.else", 10, nil)
	}

	closed(t, s)
	if left := filesWith(t, path, secret); len(left) > 0 {
		t.Errorf("after Close: %q", left)
	}
}

// A sweep replaces histories continuously. Emptying the log each second would delay more than 1% of the other writes.
func TestLogIsEmptiedLessOftenDuringSweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "journal.db")
		s := openStore(t, Config{Path: path})
		tok := claim(t, s)
		// remains stores and deletes a string, and returns how long it stays in the files.
		remains := func(id string, erase bool) time.Duration {
			text := "text of " + id
			mustAppend(t, s, newAppend(tok, id, 0, text))
			a := newAppend(tok, id, 1, "gone")
			a.Forget, a.EraseReplies, a.Snapshot = true, erase, &journal.Snapshot{Seq: 2, Payload: []byte("gone")}
			mustAppend(t, s, a)
			began := time.Now()
			for synctest.Wait(); len(filesWith(t, path, text)) > 0 && time.Since(began) < time.Minute; synctest.Wait() {
				time.Sleep(emptyEvery)
			}
			return time.Since(began)
		}
		var got []time.Duration
		for i := range 7 {
			got = append(got, remains(fmt.Sprint("cart", i), false))
		}
		if got[0] > emptyEvery || got[6] != emptyAtLeastEvery {
			t.Errorf("replaced histories stayed for %v, want %v at first and %v at last", got, emptyEvery, emptyAtLeastEvery)
		}
		if got := remains("person", true); got > emptyEvery {
			t.Errorf("an erased history stayed for %v, want at most %v", got, emptyEvery)
		}

		time.Sleep(time.Hour)
		if got := remains("later", false); got > emptyEvery {
			t.Errorf("a history stayed for %v after a quiet hour, want at most %v", got, emptyEvery)
		}
	})
}
