package pubsub

import (
	"encoding/binary"
	"errors"
)

// The first byte of a message is its kind:
//
//	publish   1, length of the topic name (uvarint), name, payload
//	announce  2, 1 for a full set or 0 for a delta, then version, base and the
//	          number of added topics (uvarints), then the hashes of the added
//	          and removed topics (8 bytes each, big-endian)
//
// The reply to an announcement is a single byte: 1 if it was applied, or 0 to
// request a full set.
const (
	kindPublish  = 1
	kindAnnounce = 2
)

var errMalformed = errors.New("pubsub: malformed message")

// message is a decoded publish or announce message.
type message struct {
	kind    byte
	topic   string
	payload []byte
	announcement
}

// announcement lists a node's subscriptions, either in full or as a delta from base.
type announcement struct {
	all            bool
	version, base  uint64
	added, removed []uint64
}

func encodePublish(topic string, payload []byte) []byte {
	b := make([]byte, 0, 1+binary.MaxVarintLen16+len(topic)+len(payload))
	b = append(b, kindPublish)
	b = binary.AppendUvarint(b, uint64(len(topic)))
	b = append(b, topic...)
	return append(b, payload...)
}

func encodeAnnounce(a *announcement) []byte {
	b := make([]byte, 0, 2+3*binary.MaxVarintLen64+8*(len(a.added)+len(a.removed)))
	b = append(b, kindAnnounce, 0)
	if a.all {
		b[1] = 1
	}
	b = binary.AppendUvarint(b, a.version)
	b = binary.AppendUvarint(b, a.base)
	b = binary.AppendUvarint(b, uint64(len(a.added)))
	for _, hashes := range [][]uint64{a.added, a.removed} {
		for _, h := range hashes {
			b = binary.BigEndian.AppendUint64(b, h)
		}
	}
	return b
}

// decodeMessage decodes b. The returned payload aliases b.
func decodeMessage(b []byte) (m message, err error) {
	if len(b) == 0 {
		return m, errMalformed
	}
	m.kind, b = b[0], b[1:]
	switch m.kind {
	case kindPublish:
		n, used := binary.Uvarint(b)
		if used <= 0 || n == 0 || n > MaxName || n > uint64(len(b)-used) {
			return m, errMalformed
		}
		m.topic, m.payload = string(b[used:used+int(n)]), b[used+int(n):]
		return m, nil
	case kindAnnounce:
		return m, m.decode(b)
	}
	return m, errMalformed
}

func (a *announcement) decode(b []byte) error {
	if len(b) == 0 || b[0] > 1 {
		return errMalformed
	}
	a.all, b = b[0] == 1, b[1:]
	var n uint64
	for _, v := range []*uint64{&a.version, &a.base, &n} {
		u, used := binary.Uvarint(b)
		if used <= 0 {
			return errMalformed
		}
		*v, b = u, b[used:]
	}

	if len(b)%8 != 0 || n > uint64(len(b)/8) || len(b)/8 > 2*MaxTopics {
		return errMalformed
	}
	hashes := make([]uint64, len(b)/8)
	for i := range hashes {
		hashes[i] = binary.BigEndian.Uint64(b[8*i:])
	}
	a.added, a.removed = hashes[:n:n], hashes[n:]
	return nil
}

func announceReply(taken bool) []byte {
	if taken {
		return []byte{1}
	}
	return []byte{0}
}

func isAcknowledgment(reply []byte) bool { return len(reply) == 1 && reply[0] == 1 }

const hashOffset uint64 = 14695981039346656037

// hashOf returns the 64-bit FNV-1a hash of name.
func hashOf(name string) uint64 { return extendHash(hashOffset, name) }

func extendHash(h uint64, text string) uint64 {
	for i := range len(text) {
		h = (h ^ uint64(text[i])) * 1099511628211
	}
	return h
}
