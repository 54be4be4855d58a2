// Package archivetest tests that a store works as the source and as the target of a copy.
package archivetest

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
)

// start is read once, so that all stores filled by one process hold the same times.
var start = time.Now().Add(-time.Hour) //nolint:gochecknoglobals // a constant of the process

// Fill writes sample data to an empty store. The data covers events, recorded commands,
// snapshots and deleted events. Fill leaves the store as if the named cluster had shut down
// gracefully.
//
// Timestamps start one hour before the test process started. Every call in the same process
// writes the same data.
func Fill(t *testing.T, s journal.Journal, cluster string) {
	t.Helper()
	now := start
	write := func(a journal.Append) {
		t.Helper()
		now = now.Add(1234567 * time.Nanosecond)
		if a.Time.IsZero() {
			a.Time = now
		}
		if r := s.Append(t.Context(), []journal.Append{a}); r[0].Err != nil {
			t.Fatalf("append to %s at %d: %v", a.Stream.ID, a.Expected, r[0].Err)
		}
	}
	note := func(n int) (out []journal.Event) {
		for i := range n {
			out = append(out, journal.Event{Type: "noted", Version: uint16(i%3 + 1), Payload: []byte(fmt.Sprintf(`{"n":%d}`, i))})
		}
		return out
	}

	for generation := uint64(3); generation < 5; generation++ {
		for index, typ := range []string{"account", "odd/%25 type"} {
			sh := journal.Shard{Type: typ, Index: index}
			tok, err := s.Claim(t.Context(), sh, generation, 7, "node")
			if err != nil {
				t.Fatal(err)
			}

			for n := range 16 {
				id := fmt.Sprint("e/", generation, "-", n)
				st := journal.Stream{Shard: sh, ID: id}
				cmd := &journal.Command{ID: "open " + id, Hash: [16]byte{byte(n), 15: 1}, Reply: []byte(fmt.Sprint("reply ", n))}
				write(journal.Append{Stream: st, Token: tok, Events: note(1 + n%5), Command: cmd})
				last := uint64(1 + n%5)
				switch n % 8 {
				case 1: // refused commands
					for i := range 3 {
						write(journal.Append{Stream: st, Token: tok, Expected: last, Command: &journal.Command{ID: fmt.Sprint("no ", i)}})
					}
				case 2:
					write(journal.Append{Stream: st, Token: tok, Expected: last, Events: note(2), Snapshot: &journal.Snapshot{Seq: last + 1, Payload: []byte{0, 255}}})
				case 3: // all is forgotten
					write(journal.Append{Stream: st, Token: tok, Expected: last, Forget: true})
				case 4: // the beginning is forgotten
					write(journal.Append{Stream: st, Token: tok, Expected: last, Forget: true, Events: note(3), Snapshot: &journal.Snapshot{Seq: last, Payload: []byte("s")}})
				case 5: // events without bytes, and many at once
					write(journal.Append{Stream: st, Token: tok, Expected: last, Events: []journal.Event{{Type: "empty", Version: 1}}})
					write(journal.Append{Stream: st, Token: tok, Expected: last + 1, Events: note(journal.MaxEvents)})
				case 6: // long replies and payloads
					large := bytes.Repeat([]byte{byte(n)}, 2000)
					write(journal.Append{
						Stream: st, Token: tok, Expected: last, Command: &journal.Command{ID: "large", Reply: large},
						Events: []journal.Event{{Type: "large", Version: 1, Payload: large}, {Type: "large", Version: 1, Payload: large}},
					})
				case 7: // forgotten beyond one append, with a record in the midst
					write(journal.Append{Stream: st, Token: tok, Expected: last, Events: note(journal.MaxEvents), Command: &journal.Command{ID: "midst"}})
					write(journal.Append{Stream: st, Token: tok, Expected: last + journal.MaxEvents, Events: note(100)})
					write(journal.Append{Stream: st, Token: tok, Expected: last + journal.MaxEvents + 100, Forget: true, Command: &journal.Command{ID: "end"}})
				}
			}

			quiet := journal.Stream{Shard: sh, ID: fmt.Sprint("quiet ", generation)}
			write(journal.Append{Stream: quiet, Token: tok, Command: &journal.Command{ID: "refused", Reply: []byte("no")}})
		}
	}

	row, err := s.ReadClaim(t.Context(), cluster)
	if err != nil {
		t.Fatal(err)
	}
	if _, swapped, err := s.SwapClaim(t.Context(), cluster, row.Version, journal.Claim{Generation: 4, Owner: "node"}); err != nil || !swapped {
		t.Fatalf("SwapClaim: got %v, %v", swapped, err)
	}
}

// Copies tests archive.Copy with from as the source and to as the target. It fails the test
// if the two stores then differ, or if archive.Verify finds a problem in either. The source
// must hold the data of a cluster that shut down gracefully, as [Fill] leaves it. The
// target must be empty.
func Copies(t *testing.T, from, to journal.Journal, cluster string) {
	t.Helper()
	before, err := from.ReadClaim(t.Context(), cluster)
	if err != nil {
		t.Fatal(err)
	}

	f, err := archive.Copy(t.Context(), from, to, archive.Options{})
	if err != nil {
		t.Fatalf("Copy: %v", err)
	}
	if f.Streams == 0 || f.Events == 0 || f.Commands == 0 || f.Snapshots == 0 {
		t.Errorf("got %v, want some of each", f.Counts)
	}

	var reports [2]archive.Report
	for i, s := range []journal.Journal{from, to} {
		if reports[i], err = archive.Verify(t.Context(), s); err != nil {
			t.Fatalf("Verify: %v", err)
		}
		for _, p := range reports[i].Problems {
			t.Errorf("store %d: %v", i, p)
		}
	}

	checkBulk(t, to)
	for typ, want := range reports[0].Types {
		if got := reports[1].Types[typ]; got != want {
			t.Errorf("%s: got %v, want %v", typ, got, want)
		}
	}

	after, err := to.ReadClaim(t.Context(), cluster)
	if err != nil || after.Generation <= before.Generation || len(after.Voters) > 0 {
		t.Errorf("got row %+v, %v, want a generation after %d without voters", after, err, before.Generation)
	}
}
