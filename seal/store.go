package seal

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

const (
	// EntityType is the entity type of the keys in a journal.
	EntityType = "person-key"

	keyEvent    = "key"
	erasedEvent = "erased"
	// shards is the number of shards, and so of keys that can be created at the same time.
	shards = 1000
	// attempts is the number of attempts to write while other nodes write to the same shard.
	attempts = 20
)

// InJournal returns a Store that keeps keys in a journal shared by all nodes. Do
// not use the entities' journal, because its exports and backups would then
// contain the keys. In tests, use memory.New().
func InJournal(store journal.Journal) Store { return inJournal{store} }

type inJournal struct{ journal journal.Journal }

func stream(of string) journal.Stream {
	h := fnv.New32a()
	_, _ = h.Write([]byte(of))
	return journal.Stream{Shard: journal.Shard{Type: EntityType, Index: int(h.Sum32() % shards)}, ID: of}
}

// Load implements Store.
func (s inJournal) Load(ctx context.Context, of string) ([][]byte, error) {
	keys, _, err := s.read(ctx, stream(of))
	return keys, err
}

// read returns the keys and the number of the last event.
func (s inJournal) read(ctx context.Context, st journal.Stream) (keys [][]byte, last uint64, err error) {
	page, err := s.journal.Read(ctx, st, 0, 0)
	if err != nil {
		return nil, 0, err
	}
	last = page.Forgotten
	for i := range page.Events {
		e := &page.Events[i]
		last = e.Seq
		switch e.Type {
		case keyEvent:
			keys = append(keys, e.Payload)
		case erasedEvent:
			return nil, last, ErrErased
		default:
			return nil, last, fmt.Errorf("the journal has a %q among the keys: update this program", e.Type)
		}
	}

	if err := page.Check(st, 0); err != nil {
		return nil, last, err
	}
	return keys, last, nil
}

// Add implements Store.
func (s inJournal) Add(ctx context.Context, of string, n int, key []byte) (keys [][]byte, err error) {
	err = s.write(ctx, of, func(present [][]byte, err error) (*journal.Append, error) {
		keys = present
		if err != nil || len(keys) != n {
			return nil, err
		}
		keys = append(keys, key)
		return &journal.Append{Events: []journal.Event{{Type: keyEvent, Version: 1, Payload: key}}}, nil
	})
	if err != nil {
		return nil, err
	}
	return keys, nil
}

// Erase implements Store.
func (s inJournal) Erase(ctx context.Context, of string) error {
	return s.write(ctx, of, func(_ [][]byte, err error) (*journal.Append, error) {
		if err != nil {
			if errors.Is(err, ErrErased) {
				err = nil
			}
			return nil, err
		}
		return &journal.Append{Events: []journal.Event{{Type: erasedEvent, Version: 1}}, Forget: true, EraseReplies: true}, nil
	})
}

// write calls decide with the current keys and appends its result, unless that is
// nil. Each attempt claims the shard, which fences other nodes' unfinished
// attempts.
func (s inJournal) write(ctx context.Context, of string, decide func(keys [][]byte, err error) (*journal.Append, error)) error {
	st := stream(of)
	if err := st.Check(); err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		token, err := s.journal.Claim(ctx, st.Shard, 1, 1, "seal")
		if err == nil {
			keys, last, failed := s.read(ctx, st)
			a, refused := decide(keys, failed)
			if a == nil || refused != nil {
				return refused
			}
			a.Stream, a.Token, a.Expected = st, token, last
			a.Forget = a.Forget && last > 0
			a.EraseReplies = a.EraseReplies && a.Forget
			if err = s.journal.Append(ctx, []journal.Append{*a})[0].Err; err == nil {
				return nil
			}
		}

		if ctx.Err() != nil || attempt == attempts || !isRetryable(err) {
			return err
		}
		if !wait.Sleep(ctx, rand.N(time.Duration(attempt)*5*time.Millisecond)) {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// isRetryable reports whether another attempt may succeed, because it reads the keys again.
func isRetryable(err error) bool {
	if _, fenced := errors.AsType[*journal.FencedError](err); fenced {
		return true
	}
	_, conflict := errors.AsType[*journal.ConflictError](err)
	return conflict || errors.Is(err, journal.ErrUnknown)
}
