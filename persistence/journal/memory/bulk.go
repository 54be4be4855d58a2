package memory

import (
	"context"
	"slices"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Bulk returns the operations that Holdfast's own tools use on many streams. Applications do not need it.
func (s *Store) Bulk() bulk.Access { return bulk.Access{Store: s, Remove: s.removeStreams} }

func (s *Store) removeStreams(ctx context.Context, batch []bulk.Removal) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkUsable(ctx); err != nil {
		return err
	}

	for _, r := range batch {
		k, slice := key{r.Stream.Type, r.Stream.ID}, r.Stream.Slice()
		switch st, current := s.streams[k], s.fences[r.Stream.Shard].token; {
		case current != r.Token:
			return &journal.FencedError{Shard: r.Stream.Shard, Held: r.Token, Current: current}
		case st == nil:
		case r.Command != "":
			delete(st.commands, r.Command)
			for i := range st.order {
				st.order[i] = slices.DeleteFunc(st.order[i], func(a arrived) bool { return a.id == r.Command })
			}
		default:
			*st = stream{}
			s.tails[slice] = slices.DeleteFunc(s.tails[slice], func(t tailed) bool { return t.ID == k.id })
		}
	}
	return nil
}
