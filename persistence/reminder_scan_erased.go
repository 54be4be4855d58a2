package persistence

import (
	"context"
	"crypto/sha256"
	"fmt"
	"reflect"
	"slices"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/internal/reminders"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Most entities of a short-lived type have been erased or have expired. Their histories are short and usually
// equal, so the scan loads one of each kind, and recognizes the others in bulk reads.

const (
	// remnantEvents is the maximum number of events in a history that is compared.
	remnantEvents = 8
	// remnantBatch is the number of histories in one read, and maxRemnants limits the remembered kinds.
	remnantBatch, maxRemnants = 250, 1000
)

// remnant describes the history of an entity whose earlier events were deleted. The zero value describes none.
type remnant struct {
	seq uint64
	// hash is equal for histories that lead to the same state.
	hash [sha256.Size]byte
}

// readRemnants returns the remnants among the streams, by ID. It returns fewer of them if the store has no bulk
// reads or fails, so that the entities are loaded separately.
func (s *scanner) readRemnants(ctx context.Context, streams []journal.Stream) map[string]remnant {
	if s.bulkAccess.Read == nil || s.bulkAccess.Summarize == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reminders.CallTimeout)
	defer cancel()

	summaries, err := s.bulkAccess.Summarize(ctx, streams)
	if err != nil {
		return nil
	}
	var short []journal.Stream
	for i, sum := range summaries {
		if sum.Forgotten > 0 && sum.Last-sum.Forgotten <= remnantEvents {
			short = append(short, streams[i])
		}
	}

	out := map[string]remnant{}
	for batch := range slices.Chunk(short, remnantBatch) {
		contents, err := s.bulkAccess.Read(ctx, batch)
		if err != nil {
			break
		}
		for i := range contents {
			if c := &contents[i]; !c.Unfit && c.Forgotten > 0 {
				out[batch[i].ID] = remnantOf(c)
			}
		}
	}
	return out
}

func remnantOf(c *bulk.Contents) remnant {
	h := sha256.New()
	if snap := c.Snapshot; snap != nil {
		_, _ = fmt.Fprintf(h, "%d %q", snap.Seq-c.Forgotten, snap.Payload)
	}
	for i := range c.Events {
		e := &c.Events[i]
		_, _ = fmt.Fprintf(h, "\n%q %d %q", e.Type, e.Version, e.Payload)
	}
	return remnant{c.Forgotten + uint64(len(c.Events)), [sha256.Size]byte(h.Sum(nil))}
}

// scannedErased is the scan's memory of erased entities. Only scans with fixed pauses use it, and they are sequential.
type scannedErased struct {
	// quiet has the hashes of remnants without reminders.
	quiet map[[sha256.Size]byte]bool
	// previous is the last durable state without reminders.
	previous any
}

// recordQuiet records an entity without reminders, and reports whether it appears to be erased. r may be zero.
func (m *scannedErased) recordQuiet(ht *hostedType, l *loaded, r remnant) bool {
	if r.seq == l.Seq {
		if m.quiet == nil || len(m.quiet) >= maxRemnants {
			m.quiet = map[[sha256.Size]byte]bool{}
		}
		m.quiet[r.hash] = true
	}
	if !ht.replaces {
		return l.erased && l.Seq == l.markerSeq
	}
	// A durable state has no mark of its erasure.
	repeated := reflect.DeepEqual(l.State, ht.zero) || reflect.DeepEqual(l.State, m.previous)
	m.previous = l.State
	return repeated
}
