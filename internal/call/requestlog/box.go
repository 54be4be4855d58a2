package requestlog

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"

	"github.com/holdfast-go/holdfast/internal/call/erasure"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// boxMarker starts a record that holds a box. Such a record is not encrypted with its name, so that a search
// of the journal can show whether the box still opens.
const boxMarker = "holdfast box 1\n"

// PutBox stores a box unless a record with that name exists.
func (l *Log) PutBox(ctx context.Context, name Name, box erasure.Box) error {
	stream, entry, err := l.boxEntry(name, box)
	if err != nil {
		return err
	}
	err = l.retry(ctx, func(ctx context.Context) error { return l.append(ctx, stream, entry) })
	if _, duplicate := errors.AsType[*journal.DuplicateError](err); duplicate {
		return nil
	}
	return err
}

func (l *Log) boxEntry(name Name, box erasure.Box) (journal.Stream, *journal.Command, error) {
	p, err := l.locate(name)
	if err != nil {
		return p.stream, nil, err
	}
	text, err := json.Marshal(box)
	return p.stream, &journal.Command{ID: p.id, Reply: append([]byte(boxMarker), text...)}, err
}

// OpenBox returns the data of a box, or an error of erasure.Box.Open. A box that has expired counts as erased.
func (l *Log) OpenBox(ctx context.Context, name Name, keyrings []erasure.Keyring) ([]byte, error) {
	p, err := l.locate(name)
	if err != nil {
		return nil, err
	}
	entry, _, err := l.Command(ctx, p.stream, p.id)
	if err != nil {
		return nil, err
	}

	box, ok := BoxIn(entry.Reply)
	if !ok {
		return nil, erasure.ErrErased
	}
	return box.Open(ctx, l.store, keyrings)
}

// BoxIn returns the box in the reply of a record, and reports whether there is one.
func BoxIn(reply []byte) (box erasure.Box, ok bool) {
	text, ok := bytes.CutPrefix(reply, []byte(boxMarker))
	ok = ok && json.Unmarshal(text, &box) == nil
	return box, ok
}
