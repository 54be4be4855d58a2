package requestlog

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/holdfast-go/holdfast/internal/call/erasure"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// The functions in this file save round trips. They store the same records as Put and PutBox. They ignore failures,
// because the caller then stores each record separately.

// expected holds the records that a request is about to store. A nil *expected has none.
type expected struct {
	mu      sync.Mutex
	waiting []encoded
	// stored has the JSON of the records that were written in a batch, by ID.
	stored map[string][]byte
}

// ForRequest returns the same log for one request, which may then call Expect.
func (l *Log) ForRequest() *Log {
	return &Log{l.shared, l.flow, &expected{stored: map[string][]byte{}}}
}

// Expect lets a record share the write of the next intent. The caller must still call Put before it relies on the
// record. l must come from ForRequest.
func (l *Log) Expect(name Name, v any) {
	r, err := l.encode(name, v)
	if err != nil { // Put returns it
		return
	}
	x := l.expected
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.stored[r.id] == nil && !slices.ContainsFunc(x.waiting, func(w encoded) bool { return w.id == r.id }) {
		x.waiting = append(x.waiting, r)
	}
}

// stopExpecting stops expecting a record, and returns its JSON if it has been stored.
func (x *expected) stopExpecting(id string) []byte {
	if x == nil {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.waiting = slices.DeleteFunc(x.waiting, func(w encoded) bool { return w.id == id })
	return x.stored[id]
}

// take removes and returns the records that are waiting for a write.
func (x *expected) take() (records []encoded) {
	if x == nil {
		return nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	records, x.waiting = x.waiting, nil
	return records
}

// putWithExpected tries once to store a record in one batch with the expected ones, if there are any.
func (l *Log) putWithExpected(ctx context.Context, name Name, v any) {
	records := l.expected.take()
	if len(records) == 0 {
		return
	}
	last, err := l.encode(name, v)
	if err != nil {
		return
	}

	records = append(records, last)
	_ = l.attempt(ctx, true, func(ctx context.Context) (failure error) {
		batch := make([]journal.Append, len(records))
		for i, r := range records {
			batch[i] = l.appendOf(r.stream, r.entry())
		}
		results := l.store.Append(ctx, batch)
		l.expected.mu.Lock()
		defer l.expected.mu.Unlock()

		for i, result := range results {
			fenced, isFenced := errors.AsType[*journal.FencedError](result.Err)
			switch {
			case result.Err == nil:
				l.expected.stored[records[i].id] = records[i].text
			case !isFenced:
				failure = errors.Join(failure, result.Err)
			case fenced.Current.Granted():
				token := fenced.Current
				l.tokens[records[i].stream.Index].Store(&token)
			}
		}
		return failure
	})
}

// PutWithBox tries once to store a record and a box, and reports whether it has certainly done so. The write is
// atomic, because a record that refers to a missing box would mean that the box has been erased.
func (l *Log) PutWithBox(ctx context.Context, name Name, v any, boxName Name, box erasure.Box) bool {
	if _, bounded := journal.As[journal.Bounded](l.store); bounded { // DynamoDB, which charges twice for an atomic write
		return false
	}
	r, err := l.encode(name, v)
	if err != nil {
		return false
	}

	stream, entry, err := l.boxEntry(boxName, box)
	if err != nil {
		return false
	}
	batch := []journal.Append{l.appendOf(stream, entry), l.appendOf(r.stream, r.entry())}
	if !batch[0].Token.Granted() || !batch[1].Token.Granted() {
		return false
	}
	return l.attempt(ctx, true, func(ctx context.Context) error { return journal.AppendAtomic(ctx, l.store, batch) }) == nil
}
