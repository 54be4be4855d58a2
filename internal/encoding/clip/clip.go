// Package clip shortens text. It drops any character that it would split, and other invalid bytes in a string that it cuts.
package clip

import "strings"

// Text returns at most the first n bytes of s. Stored values depend on the result, so it must not change.
func Text(s string, n int) string { return strings.ToValidUTF8(s[:min(len(s), n)], "") }

// End replaces all but the first n bytes of s with an ellipsis. It returns s itself if that is short enough.
func End(s string, n int) string { return Middle(s, n, 0) }

// Middle replaces all but the first head and the last tail bytes of s with an ellipsis. It returns s itself if that is
// short enough.
func Middle(s string, head, tail int) string {
	if len(s) <= head+tail {
		return s
	}
	return Text(s, head) + "…" + Text(s[len(s)-tail:], tail)
}
