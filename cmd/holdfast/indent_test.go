package main

import (
	"strings"
	"testing"
)

func TestDeepValuesAreNotIndented(t *testing.T) {
	nested := func(depth int) string { return strings.Repeat("[", depth) + "1" + strings.Repeat("]", depth) }
	for _, c := range []struct {
		name, value string
		lines       int
	}{
		{"deep", nested(5000), 1},
		{"at the limit", nested(maxIndent), 2*maxIndent + 1},
		{"brackets in a string", `["\"` + nested(100) + `"]`, 3},
	} {
		var out strings.Builder
		if err := printJSON(&out, []byte(c.value)); err != nil {
			t.Fatal(err)
		}

		for _, text := range []string{out.String(), content{JSON: []byte(c.value)}.text()} {
			if got := strings.Count(text, "\n"); got != c.lines && len(c.value) > shortJSON {
				t.Errorf("%s: got %d lines, want %d", c.name, got, c.lines)
			}
		}
	}
}
