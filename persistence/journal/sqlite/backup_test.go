package sqlite

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

func TestBackupIncludesAcknowledgedWrites(t *testing.T) {
	s := openStore(t, Config{})
	tok := claim(t, s)
	// One who appends all the time must not hold it up.
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for seq := uint64(0); ctx.Err() == nil; seq++ {
			if r := s.Append(context.WithoutCancel(ctx), []journal.Append{newAppend(tok, "busy", seq, "x")}); r[0].Err != nil {
				t.Error(r[0].Err)
				return
			}
		}
	}()
	dir, suffix := t.TempDir(), "#%?.db" // characters that have a meaning in URLs
	if runtime.GOOS == "windows" {
		suffix = "#%.db"
	}
	for n := range 3 {
		mustAppend(t, s, newAppend(tok, "a", uint64(n), "x"))
		to := filepath.Join(dir, fmt.Sprint("copy ", n, suffix))
		if err := s.Backup(t.Context(), to); err != nil {
			t.Fatal(err)
		}
		if err := s.Backup(t.Context(), to); !errors.Is(err, os.ErrExist) {
			t.Errorf("to a file that exists: got %v, want ErrExist", err)
		}
		if got := length(t, openStore(t, Config{Path: to}), "a"); got != n+1 {
			t.Errorf("backup %d has %d events, want %d", n, got, n+1)
		}
	}

	stop()
	<-ended
	names, err := filepath.Glob(filepath.Join(dir, "*.part*"))
	if err != nil || len(names) > 0 {
		t.Errorf("got %v %v, want nothing left", names, err)
	}

	gone, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.Backup(gone, filepath.Join(dir, "never")); !errors.Is(err, journal.ErrUnavailable) {
		t.Errorf("with a ctx that has ended: got %v, want ErrUnavailable", err)
	}
}
