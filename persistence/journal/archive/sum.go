package archive

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// recordsKept is the largest age of a command record that is compared. Stores may delete records after a day,
// each at another time.
const recordsKept = 23 * time.Hour

// Sum has the counts and the hash of a slice.
type Sum struct {
	Counts
	// Hash of everything except tokens. It does not depend on the order in which the store lists streams.
	Hash [32]byte
}

// String returns the counts and the beginning of the hash.
func (s Sum) String() string { return fmt.Sprintf("%v, hash %x", s.Counts, s.Hash[:6]) }

func (s *Sum) add(c Counts, hash []byte) {
	s.Streams += c.Streams
	s.Events += c.Events
	s.Commands += c.Commands
	s.Snapshots += c.Snapshots
	for i, b := range hash {
		s.Hash[i] ^= b
	}
}

// Sums computes the counts and the hash of each slice of a store, so that two stores can be
// compared. It ignores commands that were recorded before since. It also ignores the saved
// offsets of the views that [RebuiltViews] returns, because a copy omits them.
func Sums(ctx context.Context, s Store, since time.Time) (map[journal.Slice]Sum, error) {
	out := map[journal.Slice]Sum{}
	for st, err := range copiedStreams(ctx, s) {
		if err != nil {
			return nil, err
		}
		c, hash, err := sumStream(ctx, s, st, since)
		if err != nil {
			return nil, err
		}
		if c.Streams == 0 {
			continue
		}
		sum := out[st.Slice()]
		sum.add(c, hash)
		out[st.Slice()] = sum
	}
	return out, nil
}

// fields writes values so that two different lists of values never have the same bytes.
type fields struct{ w io.Writer }

func (f fields) number(n uint64) {
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], n)
	_, _ = f.w.Write(b[:]) // a hash never fails
}

func (f fields) text(b []byte) {
	f.number(uint64(len(b)))
	_, _ = f.w.Write(b)
}

// sumStream returns the counts and the hash of a stream. The counts are zero if nothing is left of it, not
// even its number.
func sumStream(ctx context.Context, s Store, st journal.Stream, since time.Time) (c Counts, hash []byte, err error) {
	h := sha256.New()
	f := fields{h}
	f.text([]byte(st.Type))
	f.text([]byte(st.ID))
	var forgotten uint64
	for e, err := range events(ctx, s, st, &forgotten) {
		if err != nil {
			return c, nil, err
		}
		c.Events++
		f.number(e.Seq)
		f.text([]byte(e.Type))
		f.number(uint64(e.Version))
		f.text(e.Payload)
		f.number(uint64(e.Time.UnixNano()))
	}
	f.number(forgotten)
	snap, ok, err := s.Snapshot(ctx, st)
	if err != nil {
		return c, nil, about(st, err)
	}
	if ok {
		c.Snapshots = 1
		f.number(snap.Seq)
		f.text(snap.Payload)
	}
	// The order of records at the same event depends on the store.
	var records [32]byte
	for cmd, err := range commands(ctx, s, st) {
		if err != nil {
			return c, nil, err
		}
		if cmd.Time.Before(since) {
			continue
		}
		c.Commands++
		h := sha256.New()
		f := fields{h}
		f.text([]byte(cmd.ID))
		f.text(cmd.Hash[:])
		f.text(cmd.Reply)
		f.number(cmd.Seq)
		f.number(uint64(cmd.Time.UnixNano()))
		for i, b := range h.Sum(nil) {
			records[i] ^= b
		}
	}
	f.text(records[:])
	if forgotten > 0 || c != (Counts{}) {
		c.Streams = 1
	}
	return c, h.Sum(nil), nil
}

// Difference is a slice whose contents differ in two stores.
type Difference struct {
	Slice     journal.Slice
	Got, Want Sum
}

// Compare returns the different slices, sorted.
func Compare(got, want map[journal.Slice]Sum) []Difference {
	var out []Difference
	for slice, w := range want {
		if got[slice] != w {
			out = append(out, Difference{slice, got[slice], w})
		}
	}
	for slice, g := range got {
		if _, ok := want[slice]; !ok {
			out = append(out, Difference{slice, g, Sum{}})
		}
	}
	slices.SortFunc(out, func(a, b Difference) int {
		return cmp.Or(cmp.Compare(a.Slice.Type, b.Slice.Type), cmp.Compare(a.Slice.Index, b.Slice.Index))
	})
	return out
}

// Copy exports one store and imports the result into another. It then verifies that every
// slice has the same counts and hash in both stores. It returns an error from [Export] or
// [Import], or a [*DifferentError] if the stores differ.
//
// Recorded commands older than 23 hours are copied but not compared, because either store
// may delete them at any moment once they are a day old.
func Copy(ctx context.Context, from, to Store, o Options) (Footer, error) {
	since := time.Now().Add(-recordsKept)
	r, w := io.Pipe()
	exported := make(chan error, 1)
	go func() {
		_, err := Export(ctx, from, w, o)
		_ = w.CloseWithError(err) // never fails
		exported <- err
	}()
	f, err := Import(ctx, r, to, o)
	_ = r.CloseWithError(err) // ends an export after a failed import; never fails
	// Return the first error. The other side only reports that the pipe was closed.
	if exportErr := <-exported; exportErr != nil && (err == nil || !errors.Is(exportErr, err)) {
		err = exportErr
	}
	if err != nil {
		return Footer{}, err
	}
	want, err := Sums(ctx, from, since)
	if err != nil {
		return f, err
	}
	got, err := Sums(ctx, to, since)
	if err != nil {
		return f, err
	}
	if d := Compare(got, want); len(d) > 0 {
		return f, &DifferentError{d}
	}
	return f, nil
}
