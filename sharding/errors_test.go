package sharding_test

import (
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/sharding"
)

func TestErrorShortensOnlyOverlongID(t *testing.T) {
	for size, want := range map[int]int{sharding.MaxEntityID: sharding.MaxEntityID, 20_000: 64} {
		err := &sharding.Error{Code: sharding.Malformed, Type: "account", ID: strings.Repeat("x", size)}
		if got := strings.Count(err.Error(), "x"); got != want {
			t.Errorf("the error has %d of %d bytes of the ID, want %d", got, size, want)
		}
	}
}
