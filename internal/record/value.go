package record

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Latest decodes the JSON value in a stream's last event. It returns that event's number, and the token with
// which it was written. If the stream has no event, into is unchanged.
func Latest(ctx context.Context, store journal.Streams, st journal.Stream, into any) (seq uint64, token journal.Token, err error) {
	var last *journal.Recorded
	for more := true; more; {
		page, err := store.Read(ctx, st, seq, 0)
		if err != nil {
			return 0, token, err
		}
		seq, more = max(seq, page.Forgotten), page.More && len(page.Events) > 0
		if n := len(page.Events); n > 0 {
			last = &page.Events[n-1]
			seq = last.Seq
		}
	}

	if last == nil {
		return seq, token, nil
	}
	if err := json.Unmarshal(last.Payload, into); err != nil {
		return 0, token, fmt.Errorf("event %d of %s/%s: %w: restore it from a backup", last.Seq, st.Type, st.ID, err)
	}
	return seq, last.Token, nil
}

// Replace stores a JSON value as event seq+1 of a stream, and deletes the earlier events. The caller must have
// claimed the stream's shard.
func Replace(ctx context.Context, store journal.Streams, st journal.Stream, token journal.Token, seq uint64, eventType string, value any) error {
	a, err := replacement(st, token, seq, eventType, value)
	if err != nil {
		return err
	}
	return appendOne(ctx, store, a)
}

// Overwrite is like [Replace], but lets the store reuse the number seq. It returns the number of the event.
func Overwrite(ctx context.Context, store journal.Streams, st journal.Stream, token journal.Token, seq uint64, eventType string, value any) (uint64, error) {
	a, err := replacement(st, token, seq, eventType, value)
	if err != nil {
		return 0, err
	}
	if now, err := journal.Overwrite(ctx, store, a); !errors.Is(err, errors.ErrUnsupported) {
		return now, err
	}
	return seq + 1, appendOne(ctx, store, a)
}

func replacement(st journal.Stream, token journal.Token, seq uint64, eventType string, value any) (journal.Append, error) {
	payload, err := json.Marshal(value)
	if err != nil {
		return journal.Append{}, fmt.Errorf("%s/%s: %w", st.Type, st.ID, err)
	}
	return journal.Append{
		Stream: st, Token: token, Expected: seq, Forget: seq > 0, Events: []journal.Event{{Type: eventType, Version: 1, Payload: payload}},
	}, nil
}

func appendOne(ctx context.Context, store journal.Streams, a journal.Append) error {
	results := store.Append(ctx, []journal.Append{a})
	if len(results) != 1 {
		return fmt.Errorf("%w: the store returned %d results for one append", journal.ErrUnknown, len(results))
	}
	return results[0].Err
}
