package remembered

import (
	"bytes"
	"slices"
	"testing"
)

func FuzzDecodeSet(f *testing.F) {
	f.Add(encodeSet(1000, []string{"a", "b"}, []string{"c"}))
	f.Add(encodeSet(1, nil, nil))
	f.Add([]byte{format, 0})
	f.Add([]byte{format, 1, 2, 1, 'a'})
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		shards, starts, stops, err := decodeSet(b)
		if err != nil {
			return
		}
		again := encodeSet(shards, starts, stops)
		n, s, p, err := decodeSet(again)
		if err != nil || n != shards || !slices.Equal(s, starts) || !slices.Equal(p, stops) {
			t.Errorf("got %d %q %q, %v from what was encoded, want %d %q %q", n, s, p, err, shards, starts, stops)
		}
		if len(again) > len(b) && !bytes.Equal(again, b) {
			t.Errorf("got %d bytes, want no more than the %d read", len(again), len(b))
		}
	})
}

func TestTruncatedSetIsMalformed(t *testing.T) {
	whole := encodeSet(1000, []string{"alpha", "beta"}, []string{"gamma"})
	for i := range len(whole) - len("gamma") - 1 {
		if _, starts, _, err := decodeSet(whole[:i]); err == nil {
			t.Errorf("%d of %d bytes: got %q, want an error", i, len(whole), starts)
		}
	}
}
