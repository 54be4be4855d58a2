package dynamodb

import (
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/record/bulk"
)

// A read is billed for whole items, so its cost cannot be derived from the events that it returns.
func TestMeteredRead(t *testing.T) {
	f := newFake()
	s := f.open(t, func(*Config) {})
	token := claim(t, s, 1)
	for i := range uint64(20) {
		must(t, s, adds(token, "a", 50*i, slices.Repeat([]string{strings.Repeat("x", 200)}, 50)...))
	}

	f.billed()
	var got float64
	if _, err := s.Read(bulk.Metered(t.Context(), &got), stream("a"), 25, 10); err != nil {
		t.Fatal(err)
	}
	if want := f.billed().read; got != want || got < 10 {
		t.Errorf("got %v units, want the %v that were billed", got, want)
	}
}
