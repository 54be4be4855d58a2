// Package unicode15 keeps stored IDs and digests independent of the version of Go.
//
// The verbs %q and %#v escape every character that the toolchain does not know, so their output changes when Go
// adopts a new version of Unicode. This package always quotes as Go 1.26 does, which has Unicode 15. Use it instead of
// package fmt for any quoted text that is hashed, or compared between processes.
package unicode15

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/rangetable"
)

var assigned = rangetable.Assigned("15.0.0") //nolint:gochecknoglobals // a constant

// Lacks reports whether r is unassigned in Unicode 15.
func Lacks(r rune) bool { return r > unicode.MaxLatin1 && !unicode.Is(assigned, r) }

// Appendf is like fmt.Appendf in Go 1.26. Each argument must be ASCII, be quoted by its verb, or be quoted already.
func Appendf(b []byte, format string, args ...any) []byte {
	all := fmt.Appendf(b, format, args...)
	added := all[len(b):]
	if !bytes.ContainsFunc(added, Lacks) {
		return all
	}

	for _, r := range string(added) { // a copy, because b may share its memory
		switch {
		case !Lacks(r):
			b = utf8.AppendRune(b, r)
		case r <= 0xffff:
			b = fmt.Appendf(b, `\u%04x`, r)
		default:
			b = fmt.Appendf(b, `\U%08x`, r)
		}
	}
	return b
}

// Sprintf is like [Appendf], but returns a string.
func Sprintf(format string, args ...any) string { return string(Appendf(nil, format, args...)) }

// Sum returns the SHA-256 checksum of parts, formatted with the verb %q. A command with an idempotency key needs
// several checksums, so Sum allocates nothing for short ASCII parts.
func Sum(parts []string) [sha256.Size]byte {
	text := append(make([]byte, 0, 256), '[')
	for i, part := range parts {
		if i > 0 {
			text = append(text, ' ')
		}
		text = AppendQuote(text, part)
	}
	return sha256.Sum256(append(text, ']'))
}

// AppendQuote is like strconv.AppendQuote in Go 1.26.
func AppendQuote(b []byte, s string) []byte {
	if strings.ContainsFunc(s, func(r rune) bool { return r > unicode.MaxASCII }) {
		return append(b, Sprintf("%q", s)...)
	}
	return strconv.AppendQuote(b, s)
}
