package sqlite

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	storemark "github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/internal/record/release"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/journaltest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

func TestTheSQLiteStoreConforms(t *testing.T) {
	slowtest.Skip(t)
	journaltest.RunComplete(t, func(t *testing.T) journaltest.Open {
		path := filepath.Join(t.TempDir(), "journal #1?.db")
		return func(t *testing.T) journal.Journal { return openStore(t, Config{Path: path}) }
	})
}

func TestTheSQLiteStoreAnswersAsTheMemoryStoreDoes(t *testing.T) {
	slowtest.Skip(t)
	for seed := range uint64(slowtest.Size(1, 5)) {
		s := openStore(t, Config{})
		if seed%2 > 0 {
			s.stretches.size = 10 // so that the places of events are remembered
		}
		journaltest.Compare(t, s, memory.New(), seed)
		closed(t, s)
	}
}

func TestAcknowledgedAppendsSurviveKill(t *testing.T) {
	slowtest.Skip(t)
	journaltest.Crash(t, func(dir string) (journal.Journal, error) {
		return Open(context.Background(), Config{Path: filepath.Join(dir, "journal.db")})
	})
}

// newerSchema creates a journal as a later release might, with a further column in each table.
func newerSchema(t *testing.T, path string, oldest int) {
	t.Helper()
	closed(t, openStore(t, Config{Path: path}))
	statements := []string{
		"UPDATE meta SET value='99' WHERE key='schema'",
		fmt.Sprintf("INSERT INTO claim VALUES ('%s', %d, '', '[]', 1)", storemark.FormatRow, oldest),
	}
	for _, table := range []string{"events", "meta", "fence", "command", "snapshot", "claim"} {
		statements = append(statements, "ALTER TABLE "+table+" ADD COLUMN later INTEGER")
	}
	execSQL(t, path, statements...)
}

func TestNewerSchemaAdmitsThisRelease(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal.db")
	newerSchema(t, path, release.Number)
	s := openStore(t, Config{Path: path})
	a := newAppend(claim(t, s), "a", 0, "1")
	a.Command, a.Snapshot = &journal.Command{ID: "c"}, &journal.Snapshot{Seq: 1, Payload: []byte("1")}
	mustAppend(t, s, a)
	closed(t, s)

	s, err := OpenReadOnly(t.Context(), Config{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	if page, err := s.Read(t.Context(), a.Stream, 0, 0); len(page.Events) != 1 {
		t.Errorf("got %+v, %v; want the event", page, err)
	}
	closed(t, s)

	// The version must not have been lowered.
	execSQL(t, path, "DELETE FROM claim")
	if _, err := Open(t.Context(), Config{Path: path}); !errors.Is(err, ErrNewerSchema) {
		t.Errorf("without the row: got %v, want ErrNewerSchema", err)
	}
}

func TestOpenRejectsNonJournalFiles(t *testing.T) {
	type step func(t *testing.T, path string)
	write := func(text string) step {
		return func(t *testing.T, path string) {
			t.Helper()
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	run := func(statements ...string) step {
		return func(t *testing.T, path string) {
			t.Helper()
			execSQL(t, path, statements...)
		}
	}
	// journalThen makes a journal of 200 kB and changes its bytes.
	journalThen := func(change func(content []byte) []byte) step {
		return func(t *testing.T, path string) {
			t.Helper()
			s := openStore(t, Config{Path: path})
			mustAppend(t, s, newAppend(claim(t, s), "a", 0, slices.Repeat([]string{strings.Repeat("x", 1000)}, 200)...))
			closed(t, s)
			content, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			write(string(change(content)))(t, path)
		}
	}
	schema := func(version string) step {
		return func(t *testing.T, path string) {
			t.Helper()
			closed(t, openStore(t, Config{Path: path}))
			execSQL(t, path, "UPDATE meta SET value='"+version+"' WHERE key='schema'")
		}
	}
	for _, c := range []struct {
		name string
		make step
		in   string // what is opened below the path
		want error
		text string // part of the message that is the remedy
	}{
		{"a text file", write(strings.Repeat("not a database\n", 50)), "", ErrForeign, "move it away"},
		{"a short text file", write("hi"), "", ErrForeign, "move it away"},
		{"a database of another program", run("CREATE TABLE events (ord INTEGER PRIMARY KEY)", "INSERT INTO events VALUES (7)"), "", ErrForeign, "choose another Path"},
		{"a database with another application id", run("PRAGMA application_id=77", "CREATE TABLE x (y)"), "", ErrForeign, "choose another Path"},
		{"a newer schema", schema("99"), "", ErrNewerSchema, "update the program"},
		{"a newer schema that excludes this release", func(t *testing.T, path string) {
			newerSchema(t, path, release.Number+1)
		}, "", ErrNewerSchema, "update the program"},
		{"a senseless schema version", schema("many"), "", ErrDamaged, "restore it from a backup"},
		{"a journal cut within its header", journalThen(func(b []byte) []byte { return b[:60] }), "", ErrDamaged, "restore it from a backup"},
		{"a journal cut in half", journalThen(func(b []byte) []byte { return b[:4096*10] }), "", ErrDamaged, "restore it from a backup"},
		{"a journal with garbage in its first page", journalThen(func(b []byte) []byte {
			copy(b[100:], bytes.Repeat([]byte{0xAA}, 2000))
			return b
		}), "", ErrDamaged, "restore it from a backup"},
		{"a missing directory", func(*testing.T, string) {}, "missing/journal.db", nil, "create it"},
		{"a file as directory", write("x"), "journal.db", nil, "not a directory"},
		{"a directory as file", func(t *testing.T, path string) {
			if err := os.Mkdir(path, 0o700); err != nil {
				t.Fatal(err)
			}
		}, "", nil, "choose another Path"},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "journal.db")
			c.make(t, path)
			path = filepath.Join(path, c.in)
			before, _ := os.ReadFile(path)
			s, err := Open(t.Context(), Config{Path: path})
			if err == nil {
				_ = s.Close()
				t.Fatal("got no error")
			}
			if c.want != nil && !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
			if !strings.Contains(err.Error(), filepath.Base(path)) || !strings.Contains(err.Error(), c.text) {
				t.Errorf("got %q, want the file name and %q", err, c.text)
			}
			if after, _ := os.ReadFile(path); !bytes.Equal(before, after) {
				t.Error("the file was changed")
			}
		})
	}
}

func TestConfigReportsEveryProblemAtOnce(t *testing.T) {
	err := Config{Retention: -1, BusyTimeout: -1, Readers: -1}.Validate()
	for _, field := range []string{"Path", "Retention", "BusyTimeout", "Readers"} {
		if err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("got %v, want it to name %s", err, field)
		}
	}
	if err := (Config{Path: "x"}).WithDefaults().Validate(); err != nil {
		t.Errorf("defaults: %v", err)
	}
}

func TestSeveralProcessesMayCreateTheFileAtOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal.db")
	var wg sync.WaitGroup
	for range 6 {
		wg.Go(func() {
			s, err := Open(t.Context(), Config{Path: path})
			if err != nil {
				t.Errorf("Open: %v", err)
				return
			}
			if err := s.Close(); err != nil {
				t.Errorf("Close: %v", err)
			}
		})
	}
	wg.Wait()
}

// BenchmarkAppend is the rate of durable appends by 64 writers to 10,000
// streams chosen at random, next to what one file and fsync can do.
func BenchmarkAppend(b *testing.B) {
	const writers, streams, shards = 64, 10_000, 100
	payload := make([]byte, 200)
	b.Run("group_commit", func(b *testing.B) {
		ctx := context.Background()
		s, err := Open(ctx, Config{Path: filepath.Join(b.TempDir(), "journal.db")})
		if err != nil {
			b.Fatal(err)
		}
		defer closed(b, s)

		tokens := make([]journal.Token, shards)
		for n := range tokens {
			if tokens[n], err = s.Claim(ctx, journal.Shard{Type: "account", Index: n}, 1, 1, "n"); err != nil {
				b.Fatal(err)
			}
		}

		// Each writer has its own part of the streams, so that none conflicts.
		var last [streams]uint64
		var next sync.Mutex
		left := b.N
		b.ResetTimer()
		var wg sync.WaitGroup
		for w := range writers {
			wg.Go(func() {
				for {
					next.Lock()
					left--
					done := left < 0
					next.Unlock()
					if done {
						return
					}

					n := rand.IntN(streams/writers)*writers + w
					r := s.Append(ctx, []journal.Append{{
						Stream: journal.Stream{Shard: journal.Shard{Type: "account", Index: n % shards}, ID: fmt.Sprintf("tenant-a/%08d", n)},
						Token:  tokens[n%shards], Expected: last[n], Time: time.Now(),
						Events: []journal.Event{{Type: "deposited", Version: 1, Payload: payload}},
					}})
					if r[0].Err != nil {
						b.Error(r[0].Err)
						return
					}
					last[n]++
				}
			})
		}
		wg.Wait()
		b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "appends/s")
	})
	b.Run("raw_fsync", func(b *testing.B) {
		f, err := os.Create(filepath.Join(b.TempDir(), "raw"))
		if err != nil {
			b.Fatal(err)
		}
		defer closed(b, f)
		for b.Loop() {
			if _, err := f.Write(payload); err != nil {
				b.Fatal(err)
			}
			if err := f.Sync(); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "fsyncs/s")
	})
}
