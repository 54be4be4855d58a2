package textfile_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/input/textfile"
)

func TestMultipleItemsPerLine(t *testing.T) {
	long := func(item string) error { // items have 2 letters at least and no space
		if len(item) < 2 || strings.Contains(item, " ") {
			return errors.New("bad")
		}
		return nil
	}
	for line, want := range map[string][]string{
		"ab": {"ab"}, "ab,cd": {"ab,cd", "ab", "cd"}, "ab, cd,": {"ab", "cd"}, "ab,c": {"ab,c"}, "a b, c": nil, "a": nil, "a, bc": nil,
	} {
		got, err := textfile.Items(line, long)
		if !slices.Equal(got, want) || (err == nil) != (want != nil) {
			t.Errorf("%q: got %q, %v, want %q", line, got, err, want)
		}
	}
}
