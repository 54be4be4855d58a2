package dynamodb

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// packVersion is the first byte of packed events and of packed references.
const packVersion = 1

var errPacked = errors.New("packed bytes are damaged")

// packEvents encodes events: the version, then type, schema version and payload of each event, with lengths
// before type and payload.
func packEvents(events []journal.Event) []byte {
	size := 1
	for i := range events {
		size += len(events[i].Type) + len(events[i].Payload) + 2*binary.MaxVarintLen32
	}
	out := make([]byte, 1, size)
	out[0] = packVersion
	for i := range events {
		e := &events[i]
		out = appendBytes(out, e.Type)
		out = binary.AppendUvarint(out, uint64(e.Version))
		out = appendBytes(out, e.Payload)
	}
	return out
}

func appendBytes[B string | []byte](out []byte, b B) []byte {
	return append(binary.AppendUvarint(out, uint64(len(b))), b...)
}

// unpackEvents decodes packEvents. count is the number of events that the item has.
func unpackEvents(packed []byte, count uint64) ([]journal.Event, error) {
	u, err := newUnpacker(packed)
	if err != nil {
		return nil, err
	}
	if count > journal.MaxEvents {
		return nil, fmt.Errorf("%w: %d events", errPacked, count)
	}

	out := make([]journal.Event, 0, count)
	for range count {
		typ := u.bytes()
		version := u.uvarint()
		payload := u.bytes()
		if version > 1<<16-1 {
			u.failed = true
		}
		out = append(out, journal.Event{Type: string(typ), Version: uint16(version), Payload: payload})
	}
	return out, u.end()
}

// ref is a reference to an item of a stream, in the order of a slice.
type ref struct {
	pk    string
	at    position
	count uint64
}

func packRefs(refs []ref) []byte {
	out := []byte{packVersion}
	for _, r := range refs {
		out = appendBytes(out, r.pk)
		out = binary.AppendUvarint(out, r.at.seq)
		out = binary.AppendUvarint(out, r.at.sub)
		out = binary.AppendUvarint(out, r.count)
	}
	return out
}

func unpackRefs(packed []byte) ([]ref, error) {
	u, err := newUnpacker(packed)
	if err != nil {
		return nil, err
	}
	var out []ref
	for len(u.rest) > 0 && !u.failed {
		r := ref{pk: string(u.bytes())}
		r.at.seq, r.at.sub, r.count = u.uvarint(), u.uvarint(), u.uvarint()
		if r.count > journal.MaxEvents {
			u.failed = true
		}
		out = append(out, r)
	}
	return out, u.end()
}

type unpacker struct {
	rest   []byte
	failed bool
}

func newUnpacker(packed []byte) (*unpacker, error) {
	if len(packed) == 0 || packed[0] != packVersion {
		return nil, fmt.Errorf("%w or of a newer version of this library", errPacked)
	}
	return &unpacker{rest: packed[1:]}, nil
}

func (u *unpacker) uvarint() uint64 {
	v, n := binary.Uvarint(u.rest)
	if n <= 0 {
		u.failed, u.rest = true, nil
		return 0
	}
	u.rest = u.rest[n:]
	return v
}

func (u *unpacker) bytes() []byte {
	n := u.uvarint()
	if n > uint64(len(u.rest)) {
		u.failed, u.rest = true, nil
		return nil
	}
	b := u.rest[:n:n]
	u.rest = u.rest[n:]
	return b
}

func (u *unpacker) end() error {
	if u.failed || len(u.rest) > 0 {
		return errPacked
	}
	return nil
}
