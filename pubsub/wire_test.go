package pubsub

import (
	"reflect"
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
)

func FuzzDecodeMessage(f *testing.F) {
	f.Add([]byte{})
	f.Add([]byte{9})
	f.Add(encodePublish("room/1", []byte(`"hello"`)))
	f.Add(encodeAnnounce(&announcement{all: true, version: 1, added: []uint64{1, 1 << 63}}))
	f.Add(encodeAnnounce(&announcement{version: 3, base: 2, added: []uint64{1}, removed: []uint64{2, 3}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeMessage(b)
		if err != nil {
			return
		}
		var again []byte
		if m.kind == kindPublish {
			again = encodePublish(m.topic, m.payload)
		} else {
			again = encodeAnnounce(&m.announcement)
		}
		got, err := decodeMessage(again)
		if err != nil || got.kind != m.kind || got.topic != m.topic || !slices.Equal(got.payload, m.payload) || !sameAnnouncement(got, m) {
			t.Errorf("got %+v, %v from what was encoded, want %+v", got, err, m)
		}
	})
}

func sameAnnouncement(a, b message) bool {
	return a.all == b.all && a.version == b.version && a.base == b.base && slices.Equal(a.added, b.added) && slices.Equal(a.removed, b.removed)
}

func TestDecodeTruncatedMessage(t *testing.T) {
	whole := encodeAnnounce(&announcement{version: 3, base: 2, added: []uint64{1}, removed: []uint64{2, 3}})
	for i := range whole {
		if m, err := decodeMessage(whole[:i]); err == nil && reflect.DeepEqual(m.removed, []uint64{2, 3}) {
			t.Errorf("%d of %d bytes: got %+v, want an error", i, len(whole), m)
		}
	}
}

func TestHashCollisionAnnouncedOnce(t *testing.T) {
	ps := &PubSub{hashes: map[uint64]int{}, peers: map[member.NodeID]*peer{"b": {}}, wakeup: make(chan struct{}, 1)}
	ps.recordInterest("x", true)
	ps.recordInterest("x", true) // stands for another name of the same hash
	ps.recordInterest("x", false)
	if p := ps.peers["b"]; len(p.pending) != 1 || !p.pending[hashOf("x")] {
		t.Errorf("got %v, want it told that one of the two is still there", p.pending)
	}
	ps.recordInterest("x", false)
	if p := ps.peers["b"]; len(p.pending) != 0 {
		t.Errorf("got %v, want nothing to tell of what came and went", p.pending)
	}
}
