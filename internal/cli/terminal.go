package cli

import (
	"fmt"
	"io"
	"sync"
	"unicode/utf8"
)

// Terminal returns a writer that escapes control characters, which IDs and messages may contain. It uses the escapes
// of JSON. The writer is safe for concurrent use.
func Terminal(w io.Writer) io.Writer { return &terminal{w: w} }

type terminal struct {
	w io.Writer

	mu sync.Mutex
	// rest is the beginning of a character that the next Write completes.
	rest []byte
}

// Write implements io.Writer.
func (t *terminal) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	text := append(t.rest, p...)
	t.rest = nil
	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		if r == utf8.RuneError && size == 1 && !utf8.FullRune(text) {
			t.rest = append(t.rest, text...)
			break
		}
		if isTerminalControl(r) {
			out = fmt.Appendf(out, `\u%04x`, r)
		} else {
			out = append(out, text[:size]...)
		}
		text = text[size:]
	}

	if _, err := t.w.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}

// isTerminalControl reports whether r could control a terminal, for example move the cursor or reverse the
// direction of text.
func isTerminalControl(r rune) bool {
	switch {
	case r == '\n' || r == '\t':
		return false
	case r < ' ', 0x7f <= r && r < 0xa0, 0x202a <= r && r <= 0x202e, 0x2066 <= r && r <= 0x2069:
		return true
	}
	return false
}
