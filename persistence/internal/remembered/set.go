package remembered

import (
	"encoding/binary"
	"fmt"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// entitySet is a set of ids.
type entitySet struct {
	ids map[string]struct{}
	// bytes is its size in the store.
	bytes int
}

func (s *entitySet) has(id string) bool {
	_, ok := s.ids[id]
	return ok
}

func idSize(id string) int { return len(id) + binary.MaxVarintLen16 }

func (s *entitySet) apply(starts, stops []string) {
	if s.ids == nil {
		s.ids = map[string]struct{}{}
	}
	for _, id := range starts {
		if !s.has(id) {
			s.ids[id] = struct{}{}
			s.bytes += idSize(id)
		}
	}
	for _, id := range stops {
		if s.has(id) {
			delete(s.ids, id)
			s.bytes -= idSize(id)
		}
	}
}

// Change implements shardlog.Content.
func (s *entitySet) Change(e journal.Event) error {
	if e.Type != eventType || e.Version != 1 {
		return fmt.Errorf("%w: %q version %d is not known", errMalformed, e.Type, e.Version)
	}
	return s.Restore(e.Payload)
}

// Restore implements shardlog.Content. A snapshot is a change that starts all entities.
func (s *entitySet) Restore(b []byte) error {
	_, starts, stops, err := decodeSet(b)
	if err != nil {
		return err
	}
	s.apply(starts, stops)
	return nil
}

// encodeSet encodes a change: the format, the type's number of shards and the number of starts as uvarints,
// then the IDs of the starts and of the stops, each with its length as uvarint.
func encodeSet(shards int, starts, stops []string) []byte {
	b := []byte{format}
	b = binary.AppendUvarint(b, uint64(shards))
	b = binary.AppendUvarint(b, uint64(len(starts)))
	for _, ids := range [][]string{starts, stops} {
		for _, id := range ids {
			b = binary.AppendUvarint(b, uint64(len(id)))
			b = append(b, id...)
		}
	}
	return b
}

func decodeSet(b []byte) (shards int, starts, stops []string, err error) {
	if len(b) == 0 || b[0] != format {
		return 0, nil, nil, errMalformed
	}
	b = b[1:]
	n, used := binary.Uvarint(b)
	if used <= 0 || n == 0 || n > 1<<31 {
		return 0, nil, nil, errMalformed
	}

	shards, b = int(n), b[used:]
	count, used := binary.Uvarint(b)
	if used <= 0 {
		return 0, nil, nil, errMalformed
	}

	for b = b[used:]; len(b) > 0; {
		n, used := binary.Uvarint(b)
		if used <= 0 || n == 0 || n > uint64(len(b)-used) {
			return 0, nil, nil, errMalformed
		}
		id := string(b[used : used+int(n)])
		b = b[used+int(n):]
		if uint64(len(starts)) < count {
			starts = append(starts, id)
		} else {
			stops = append(stops, id)
		}
	}

	if uint64(len(starts)) < count {
		return 0, nil, nil, errMalformed
	}
	return shards, starts, stops, nil
}
