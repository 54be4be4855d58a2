package memory

import (
	"context"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

var _ journal.IDLister = (*Store)(nil)

// maxChunk limits the number of IDs that an insertion moves.
const maxChunk = 256

// sortedIDs is a sorted set of IDs, split into chunks that are never empty.
type sortedIDs [][]string

// seek returns the position of the first ID that is at least id, or the end of the last chunk.
func (s sortedIDs) seek(id string) (chunk, at int) {
	chunk, _ = slices.BinarySearchFunc(s[:len(s)-1], id, func(c []string, id string) int { return strings.Compare(c[len(c)-1], id) })
	at, _ = slices.BinarySearch(s[chunk], id)
	return chunk, at
}

// with adds an ID that is not in the set.
func (s sortedIDs) with(id string) sortedIDs {
	if len(s) == 0 {
		return sortedIDs{{id}}
	}
	i, at := s.seek(id)
	s[i] = slices.Insert(s[i], at, id)
	if c := s[i]; len(c) >= maxChunk {
		s[i] = slices.Clone(c[:maxChunk/2])
		s = slices.Insert(s, i+1, slices.Clone(c[maxChunk/2:]))
	}
	return s
}

// ListIDs implements journal.IDLister.
func (s *Store) ListIDs(ctx context.Context, entityType, from string, limit int) ([]string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkUsable(ctx); err != nil {
		return nil, err
	}
	all := s.ids[entityType]
	if len(all) == 0 {
		return nil, nil
	}
	var ids []string
	for i, at := all.seek(from); i < len(all) && len(ids) < limit; i, at = i+1, 0 {
		rest := all[i][at:]
		ids = append(ids, rest[:min(len(rest), limit-len(ids))]...)
	}
	return ids, nil
}
