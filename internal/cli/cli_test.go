package cli

import "testing"

func TestNounAgreesWithCount(t *testing.T) {
	for n, want := range map[int]string{0: "0 shards", 1: "1 shard", 2: "2 shards"} {
		if got := Count(n, "shard"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
