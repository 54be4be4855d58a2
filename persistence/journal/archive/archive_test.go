package archive_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/internal/archivetest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
)

func filled(t *testing.T) *memory.Store {
	t.Helper()
	s := memory.New()
	archivetest.Fill(t, s, "bank")
	return s
}

func file(t *testing.T) *sqlite.Store {
	t.Helper()
	s, err := sqlite.Open(t.Context(), sqlite.Config{Path: filepath.Join(t.TempDir(), "journal.db")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Errorf("Close: %v", err)
		}
	})
	return s
}

func TestCopyEqualsOriginal(t *testing.T) {
	slowtest.Skip(t)
	from := filled(t)
	there, back := file(t), memory.New()
	archivetest.Copies(t, from, there, "bank")
	archivetest.Copies(t, there, back, "bank")
}

// narrow is a store whose appends carry little.
type narrow struct{ *memory.Store }

func (narrow) MaxAppend() int { return 3000 }

func (n narrow) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	out := n.Store.Append(ctx, nil)
	for _, a := range batch {
		size := 0
		for _, e := range a.Events {
			size += len(e.Payload)
		}
		if len(a.Events) > 1 && size > n.MaxAppend() {
			out = append(out, journal.Result{Err: &journal.TooLargeError{What: "append", Size: size, Limit: n.MaxAppend()}})
			continue
		}
		out = append(out, n.Store.Append(ctx, []journal.Append{a})...)
	}
	return out
}

func TestBatchesAreSplitForAStoreWithSmallAppends(t *testing.T) {
	archivetest.Copies(t, filled(t), narrow{memory.New()}, "bank")
}

func exported(t *testing.T, s journal.Journal) string {
	t.Helper()
	var b bytes.Buffer
	if _, err := archive.Export(t.Context(), s, &b, archive.Options{}); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestOnlyAnEmptyStoreIsImportedInto(t *testing.T) {
	slowtest.Skip(t)
	text := exported(t, filled(t))
	into := filled(t)
	_, err := archive.Import(t.Context(), strings.NewReader(text), into, archive.Options{Force: true})
	if !errors.Is(err, archive.ErrNotEmpty) {
		t.Errorf("got %v, want ErrNotEmpty", err)
	}
	wantSame(t, into, filled(t))
}

func wantSame(t *testing.T, got, want journal.Journal) {
	t.Helper()
	g, gotErr := archive.Sums(t.Context(), got, time.Time{})
	w, wantErr := archive.Sums(t.Context(), want, time.Time{})
	if err := errors.Join(gotErr, wantErr); err != nil {
		t.Fatal(err)
	}
	if d := archive.Compare(g, w); len(d) > 0 {
		t.Errorf("the stores differ: %v", d)
	}
}

func TestLiveClusterIsNotCopied(t *testing.T) {
	slowtest.Skip(t)
	from := filled(t)
	row, err := from.ReadClaim(t.Context(), "bank")
	if err != nil {
		t.Fatal(err)
	}

	row.Voters = []string{"a@10.0.0.1:1"}
	if _, _, err := from.SwapClaim(t.Context(), "bank", row.Version, row); err != nil {
		t.Fatal(err)
	}
	to := memory.New()
	_, err = archive.Copy(t.Context(), from, to, archive.Options{})
	if !errors.Is(err, archive.ErrAlive) || !strings.Contains(err.Error(), "a@10.0.0.1:1") {
		t.Fatalf("got %v, want ErrAlive and the voter", err)
	}
	if _, err := archive.Copy(t.Context(), from, to, archive.Options{Force: true}); err != nil {
		t.Fatalf("by force: %v", err)
	}

	other := memory.New()
	if _, _, err := other.SwapClaim(t.Context(), "x", 0, row); err != nil {
		t.Fatal(err)
	}
	if _, err := archive.Copy(t.Context(), filled(t), other, archive.Options{}); !errors.Is(err, archive.ErrAlive) {
		t.Errorf("a cluster in the target: got %v, want ErrAlive", err)
	}
}

func TestOldWritersAreFencedAfterACopy(t *testing.T) {
	from, to := filled(t), memory.New()
	before, err := from.ReadClaim(t.Context(), "bank")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := archive.Copy(t.Context(), from, to, archive.Options{}); err != nil {
		t.Fatal(err)
	}

	after, err := to.ReadClaim(t.Context(), "bank")
	if err != nil {
		t.Fatal(err)
	}
	if after.Generation <= before.Generation || len(after.Voters) != 0 {
		t.Errorf("got row %+v, want a generation after %d without voters", after, before.Generation)
	}

	sh := journal.Shard{Type: "account"}
	if _, err := to.Claim(t.Context(), sh, before.Generation, 1_000_000, "old"); err == nil {
		t.Error("a node of the old generation claimed a shard of the target")
	}
	if _, err := to.Claim(t.Context(), sh, after.Generation+1, 1, "new"); err != nil {
		t.Errorf("the next generation: %v", err)
	}
}

func TestModifiedArchiveIsRejected(t *testing.T) {
	slowtest.Skip(t)
	text := exported(t, filled(t))
	lines := strings.SplitAfter(text, "\n")
	lines = lines[:len(lines)-1]
	join := func(l ...string) string { return strings.Join(l, "") }
	mid := len(lines) / 2
	for name, changed := range map[string]string{
		"empty":                 "",
		"no archive":            "hello\n",
		"cut short":             join(lines[:mid]...),
		"cut within a line":     text[:len(text)/2],
		"without its footer":    join(lines[:len(lines)-1]...),
		"a line is missing":     join(append(append([]string(nil), lines[:mid]...), lines[mid+1:]...)...),
		"a line comes twice":    join(append(append([]string(nil), lines[:mid]...), lines[mid-1:]...)...),
		"a payload is changed":  strings.Replace(text, `"payload":"c`, `"payload":"d`, 1),
		"two lines swapped":     join(append(append(append([]string(nil), lines[:mid]...), lines[mid+1], lines[mid]), lines[mid+2:]...)...),
		"something follows":     text + "{}\n",
		"another format":        strings.Replace(text, `"format":1`, `"format":2`, 1),
		"an unknown field":      strings.Replace(text, `"after":`, `"behind":`, 1),
		"a counter is changed":  strings.Replace(text, `"batches":`, `"batches":1`, 1),
		"a header in the midst": join(lines[0], lines[0], lines[1]),
	} {
		if changed == text {
			t.Fatalf("%s: nothing is changed", name)
		}
		to := memory.New()
		_, err := archive.Import(t.Context(), strings.NewReader(changed), to, archive.Options{})
		conflict, _ := errors.AsType[*journal.ConflictError](err)
		duplicate, _ := errors.AsType[*journal.DuplicateError](err)
		if !errors.Is(err, archive.ErrMalformed) && conflict == nil && duplicate == nil {
			t.Errorf("%s: got %v, want ErrMalformed", name, err)
		}
	}
}

func TestUnfinishedImportIsReported(t *testing.T) {
	text := exported(t, filled(t))
	to := memory.New()
	if _, err := archive.Import(t.Context(), strings.NewReader(text[:len(text)-100]), to, archive.Options{}); !errors.Is(err, archive.ErrMalformed) {
		t.Fatalf("got %v, want ErrMalformed", err)
	}

	row, err := to.ReadClaim(t.Context(), "bank")
	if err != nil || len(row.Voters) == 0 {
		t.Errorf("got row %+v, %v, want a voter that never answers", row, err)
	}
	if _, err := archive.Import(t.Context(), strings.NewReader(text), to, archive.Options{}); !errors.Is(err, archive.ErrUnfinished) {
		t.Errorf("importing again: got %v, want ErrUnfinished", err)
	}
	if _, err := archive.Export(t.Context(), to, &bytes.Buffer{}, archive.Options{Force: true}); !errors.Is(err, archive.ErrUnfinished) {
		t.Errorf("exporting it: got %v, want ErrUnfinished", err)
	}

	report, err := archive.Verify(t.Context(), to)
	if err != nil || len(report.Problems) == 0 || !strings.Contains(report.Problems[0].Text, "did not end") {
		t.Errorf("verifying it: got %v, %v, want that the import did not end", report.Problems, err)
	}
}

// lossy is a store that forgets a command, an event's time or a snapshot.
type lossy struct {
	*memory.Store
	lose func(a *journal.Append)
}

func (l lossy) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	for i := range batch {
		l.lose(&batch[i])
	}
	return l.Store.Append(ctx, batch)
}

func TestDifferenceIsFound(t *testing.T) {
	slowtest.Skip(t)
	for name, lose := range map[string]func(a *journal.Append){
		"time": func(a *journal.Append) { a.Time = a.Time.Add(1) },
		"reply": func(a *journal.Append) {
			if a.Command != nil {
				a.Command.Reply = []byte("other")
			}
		},
		"command": func(a *journal.Append) {
			if len(a.Events) > 0 {
				a.Command = nil
			}
		},
		"version": func(a *journal.Append) {
			if len(a.Events) > 0 {
				a.Events[0].Version++
			}
		},
		"snapshot": func(a *journal.Append) {
			if a.Snapshot != nil {
				a.Snapshot.Payload = nil
			}
		},
	} {
		_, err := archive.Copy(t.Context(), filled(t), lossy{memory.New(), lose}, archive.Options{})
		if _, ok := errors.AsType[*archive.DifferentError](err); !ok {
			t.Errorf("%s: got %v, want a DifferentError", name, err)
		}
	}
}

func TestCopyStopsOnStoreFailure(t *testing.T) {
	to := lossy{memory.New(), func(a *journal.Append) { a.Expected += 7 }}
	_, err := archive.Copy(t.Context(), filled(t), to, archive.Options{})
	if _, ok := errors.AsType[*journal.ConflictError](err); !ok {
		t.Errorf("got %v, want the ConflictError of the target", err)
	}
	from := filled(t)
	if err := from.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := archive.Copy(t.Context(), from, memory.New(), archive.Options{}); !errors.Is(err, journal.ErrClosed) {
		t.Errorf("got %v, want the source's ErrClosed", err)
	}
}

func TestRandomHistoriesSurviveACopy(t *testing.T) {
	slowtest.Skip(t)
	for seed := range uint64(5) {
		rnd := rand.New(rand.NewPCG(seed, 7))
		from := memory.New()
		sh := journal.Shard{Type: "account"}
		now := time.Now().Add(-time.Hour)
		last := map[string]uint64{}
		var tok journal.Token
		for step := range 300 {
			var err error
			if step%50 == 0 {
				if tok, err = from.Claim(t.Context(), sh, uint64(1+step/50), 1, "n"); err != nil {
					t.Fatal(err)
				}
			}

			now = now.Add(time.Duration(rnd.IntN(3)) * time.Nanosecond)
			id := fmt.Sprint("s", rnd.IntN(6))
			a := journal.Append{Stream: journal.Stream{Shard: sh, ID: id}, Token: tok, Expected: last[id], Time: now, Forget: rnd.IntN(12) == 0}
			for range rnd.IntN(4) {
				a.Events = append(a.Events, journal.Event{Type: "e", Version: 1, Payload: []byte(fmt.Sprint(step))})
			}
			if rnd.IntN(2) == 0 {
				a.Command = &journal.Command{ID: fmt.Sprint(step), Reply: []byte("r")}
			}
			if end := a.Expected + uint64(len(a.Events)); rnd.IntN(5) == 0 && end > 0 {
				a.Snapshot = &journal.Snapshot{Seq: 1 + rnd.Uint64N(end), Payload: []byte("state")}
			}
			if a.Check() != nil {
				continue
			}

			r := from.Append(t.Context(), []journal.Append{a})
			if r[0].Err != nil {
				t.Fatal(r[0].Err)
			}
			last[id] = r[0].Seq
		}

		for _, to := range []journal.Journal{memory.New(), file(t)} {
			if _, err := archive.Copy(t.Context(), from, to, archive.Options{}); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			wantSame(t, to, from)
			if r, err := archive.Verify(t.Context(), to); err != nil || len(r.Problems) > 0 {
				t.Errorf("seed %d: got problems %v, %v", seed, r.Problems, err)
			}
		}
	}
}

// FuzzImport gives the decoder everything.
func FuzzImport(f *testing.F) {
	large := regexp.MustCompile(`[0-9]{6}`)
	f.Add([]byte(`{"header":{"format":1,"time":"2026-01-01T00:00:00Z","clusters":null}}` + "\n"))
	f.Add([]byte(`{"header":{"format":1,"time":"2026-01-01T00:00:00Z","clusters":[{"name":"a","generation":1,"owner":""}]}}
{"batch":{"type":"a","id":"b","after":0,"time":"2026-01-01T00:00:00Z","events":[{"type":"e","version":1,"payload":"YQ=="}]}}
`))
	f.Add([]byte(`{"header":{"format":1,"time":"2026-01-01T00:00:00Z","clusters":[]}}
{"batch":{"type":"a","id":"b","forgotten":5,"after":3,"time":"2026-01-01T00:00:00Z","command":{"id":"c","hash":"","reply":""}}}
`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if large.Match(text) {
			return // that many forgotten events take their time
		}
		_, _ = archive.Import(t.Context(), bytes.NewReader(text), memory.New(), archive.Options{})
	})
}

func TestArchiveAcceptsOtherTextEncodings(t *testing.T) {
	slowtest.Skip(t)
	from := filled(t)
	text := exported(t, from)
	windows := strings.ReplaceAll(text, "\n", "\r\n")
	saved := func(e unicode.Endianness, text string) string {
		out, err := unicode.UTF16(e, unicode.UseBOM).NewEncoder().String(text)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	for name, text := range map[string]string{
		"byte-order mark": "\ufeff" + text, "Windows": windows, "PowerShell": saved(unicode.LittleEndian, windows),
		"big endian": saved(unicode.BigEndian, text), "no last line end": strings.TrimSpace(text), "empty lines at the end": windows + "\r\n\r\n",
		"empty lines in between": strings.ReplaceAll(text, "\n", "\n \n\n"),
	} {
		t.Run(name, func(t *testing.T) {
			into := memory.New()
			if _, err := archive.Import(t.Context(), strings.NewReader(text), into, archive.Options{}); err != nil {
				t.Fatal(err)
			}
			wantSame(t, into, from)
		})
	}
}
