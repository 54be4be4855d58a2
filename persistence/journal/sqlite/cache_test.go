package sqlite

import (
	"math"
	"testing"
)

func TestWriterCacheFollowsMemoryLimit(t *testing.T) {
	for limit, want := range map[int64]int64{math.MaxInt64: 64 << 20, 8 << 30: 64 << 20, 512 << 20: 16 << 20, 1 << 20: 2 << 20} {
		if got := writerCache(limit); got != want {
			t.Errorf("limit %d: got %d, want %d", limit, got, want)
		}
	}
}
