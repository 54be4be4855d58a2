package archive

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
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

func (s *Sum) add(other Sum) {
	s.addCounts(other.Counts)
	for i, b := range other.Hash {
		s.Hash[i] ^= b
	}
}

// Sums computes the counts and the hash of each slice of a store, so that two stores can be
// compared. It ignores commands that were recorded before since. It also ignores the saved
// offsets of the views that [RebuiltViews] returns, because a copy omits them.
func Sums(ctx context.Context, s journal.Journal, since time.Time) (map[journal.Slice]Sum, error) {
	omit, err := omitFilter(ctx, s)
	if err != nil {
		return nil, err
	}
	out := map[journal.Slice]Sum{}
	for c, err := range readStore(ctx, s, omit) {
		if err != nil {
			return nil, err
		}
		sum, err := sumStream(ctx, c, 0, since)
		if err != nil {
			return nil, err
		}
		if slice := c.stream.Slice(); sum.Streams > 0 {
			sum.add(out[slice])
			out[slice] = sum
		}
	}
	return out, nil
}

// fields encodes values so that two different lists of values never have the same bytes.
type fields []byte

func (f fields) number(n uint64) fields { return binary.BigEndian.AppendUint64(f, n) }

func (f fields) text(b []byte) fields { return append(f.number(uint64(len(b))), b...) }

// hasher computes the sum of a stream.
type hasher struct {
	hash   hash.Hash
	buffer fields // always empty
	events uint64
}

func newHasher(st journal.Stream) *hasher {
	h := &hasher{hash: sha256.New(), buffer: make(fields, 0, 256)}
	h.write(h.buffer.text([]byte(st.Type)).text([]byte(st.ID)))
	return h
}

func (h *hasher) write(f fields) {
	_, _ = h.hash.Write(f) // never fails
	h.buffer = f[:0]
}

func (h *hasher) addEvent(e *journal.Recorded) {
	h.events++
	h.write(h.buffer.number(e.Seq).text([]byte(e.Type)).number(uint64(e.Version)).text(e.Payload).number(uint64(e.Time.UnixNano())))
}

// sum adds the rest of the stream after its events. The counts are zero if nothing is left of the stream, not
// even its number.
func (h *hasher) sum(c *contents, records []journal.Command, since time.Time) (s Sum) {
	s.Events = h.events
	h.write(h.buffer.number(c.Forgotten))
	if c.Snapshot != nil {
		s.Snapshots = 1
		h.write(h.buffer.number(c.Snapshot.Seq).text(c.Snapshot.Payload))
	}

	for i := range records { // their order does not affect the result
		if r := &records[i]; !r.Time.Before(since) {
			f := h.buffer.text([]byte(r.ID)).text(r.Hash[:]).text(r.Reply).number(r.Seq).number(uint64(r.Time.UnixNano()))
			s.add(Sum{Counts{Commands: 1}, sha256.Sum256(f)})
		}
	}

	h.write(h.buffer.text(s.Hash[:]))
	if c.Forgotten > 0 || s.Counts != (Counts{}) {
		s.Streams = 1
	}
	s.Hash = [32]byte(h.hash.Sum(h.buffer))
	return s
}

// sumStream returns the sum of a stream, without the events up to after.
func sumStream(ctx context.Context, c *contents, after uint64, since time.Time) (Sum, error) {
	h := newHasher(c.stream)
	for e, err := range c.events(ctx, after) {
		if err != nil {
			return Sum{}, err
		}
		h.addEvent(e)
	}
	records, err := c.commands(ctx)
	return h.sum(c, records, since), err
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
