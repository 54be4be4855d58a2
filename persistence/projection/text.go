package projection

import (
	"strings"

	"github.com/holdfast-go/holdfast/internal/encoding/clip"
)

// shorten returns a text that every store accepts, with at most n bytes.
func shorten(s string, n int) string { return clip.Text(strings.ReplaceAll(s, "\x00", "\uFFFD"), n) }
