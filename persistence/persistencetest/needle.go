package persistencetest

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"io"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// needle is a text to search for in all encodings.
type needle struct{ text []byte }

func newNeedle(text string) needle { return needle{lower([]byte(text))} }

const (
	// maxDepth is the largest number of encodings within each other.
	maxDepth = 4
	// maxInflated is the largest number of bytes that are read from a compressed value.
	maxInflated = 256 << 20
	// maxPrefix is the largest offset of compressed data in a value, because it may follow a header.
	maxPrefix = 16
)

// occursIn reports whether b contains the text.
func (n needle) occursIn(b []byte) bool { return n.occursWithinDepth(b, maxDepth) }

// occursWithinDepth reports whether b contains the text under at most depth layers of encoding or compression.
func (n needle) occursWithinDepth(b []byte, depth int) bool {
	if len(b) < len(n.text) {
		return false
	}
	if bytes.Contains(lower(b), n.text) {
		return true
	}
	if depth == 0 {
		return false
	}

	for _, decoded := range [][]byte{unescape(b, '\\'), unescape(b, '%')} {
		if decoded != nil && n.occursWithinDepth(decoded, depth-1) {
			return true
		}
	}

	// A run may begin with bytes that do not belong to the encoded text.
	for run := range runs(b, isBase64, len(n.text)*4/3) {
		for start := range 4 {
			if n.occursWithinDepth(fromBase64(run[start:]), depth-1) {
				return true
			}
		}
	}

	for run := range runs(b, isHex, 2*len(n.text)) {
		for start := range 2 {
			part := run[start:]
			decoded := make([]byte, len(part)/2)
			if _, err := hex.Decode(decoded, part[:len(part)/2*2]); err == nil && n.occursWithinDepth(decoded, depth-1) {
				return true
			}
		}
	}

	for start := range min(maxPrefix, len(b)) {
		if text := decompress(b[start:]); text != nil && n.occursWithinDepth(text, depth-1) {
			return true
		}
	}
	return false
}

// lower returns b with lower-case ASCII letters. All other bytes are unchanged.
func lower(b []byte) []byte {
	out := bytes.Clone(b)
	for i, c := range out {
		if 'A' <= c && c <= 'Z' {
			out[i] = c + 'a' - 'A'
		}
	}
	return out
}

// unescape decodes JSON or URL escape sequences. It returns nil if there are none.
func unescape(b []byte, mark byte) []byte {
	if bytes.IndexByte(b, mark) < 0 {
		return nil
	}
	out := make([]byte, 0, len(b))
	for i := 0; i < len(b); {
		if b[i] != mark || i+1 == len(b) {
			out = append(out, b[i])
			i++
			continue
		}
		var used int
		if mark == '%' {
			out, used = appendPercent(out, b[i:])
		} else {
			out, used = appendEscape(out, b[i:])
		}
		i += used
	}
	return out
}

func appendPercent(out, b []byte) (_ []byte, used int) {
	if v, ok := hexDigits(b[1:], 2); ok {
		return append(out, byte(v)), 3
	}
	return append(out, b[0]), 1
}

func appendEscape(out, b []byte) (_ []byte, used int) {
	switch b[1] {
	case 'n':
		return append(out, '\n'), 2
	case 't':
		return append(out, '\t'), 2
	case 'r':
		return append(out, '\r'), 2
	case 'u':
		v, ok := hexDigits(b[2:], 4)
		if !ok {
			break
		}
		if utf16.IsSurrogate(v) && len(b) >= 12 && b[6] == '\\' && b[7] == 'u' {
			if low, ok := hexDigits(b[8:], 4); ok {
				return utf8.AppendRune(out, utf16.DecodeRune(v, low)), 12
			}
		}
		return utf8.AppendRune(out, v), 6
	}
	return append(out, b[1]), 2
}

func hexDigits(b []byte, n int) (rune, bool) {
	if len(b) < n {
		return 0, false
	}
	v, err := strconv.ParseUint(string(b[:n]), 16, 16)
	return rune(v), err == nil
}

func isHex(c byte) bool { return ('0' <= c && c <= '9') || ('a' <= c|0x20 && c|0x20 <= 'f') }

// isBase64 accepts both alphabets.
func isBase64(c byte) bool {
	return ('0' <= c && c <= '9') || ('a' <= c|0x20 && c|0x20 <= 'z') || c == '+' || c == '/' || c == '-' || c == '_'
}

func fromBase64(run []byte) []byte {
	run = bytes.Clone(run)
	for i, c := range run {
		switch c {
		case '-':
			run[i] = '+'
		case '_':
			run[i] = '/'
		}
	}
	if len(run)%4 == 1 { // no encoded text has this length
		run = run[:len(run)-1]
	}
	out := make([]byte, base64.RawStdEncoding.DecodedLen(len(run)))
	n, _ := base64.RawStdEncoding.Decode(out, run)
	return out[:n]
}

// runs yields the longest parts of b that consist only of some bytes and have at least this length.
func runs(b []byte, of func(byte) bool, atLeast int) func(yield func([]byte) bool) {
	return func(yield func([]byte) bool) {
		for start := 0; start < len(b); {
			end := start
			for end < len(b) && of(b[end]) {
				end++
			}
			if end-start >= max(atLeast, 4) && !yield(b[start:end]) {
				return
			}
			start = end + 1
		}
	}
}

// decompress returns the decompressed data if b begins with a compressed value, or else nil.
func decompress(b []byte) []byte {
	var r io.Reader
	var err error
	switch {
	case bytes.HasPrefix(b, []byte{0x1f, 0x8b, 8}):
		r, err = gzip.NewReader(bytes.NewReader(b))
	case len(b) > 2 && b[0] == 0x78 && binary.BigEndian.Uint16(b)%31 == 0:
		r, err = zlib.NewReader(bytes.NewReader(b))
	default:
		return nil
	}
	if err != nil {
		return nil
	}
	text, _ := io.ReadAll(io.LimitReader(r, maxInflated)) // returns the data before any damage
	return text
}

// sqliteMagic is the beginning of a SQLite file.
const sqliteMagic = "SQLite format 3\x00"

// occursAcrossPages reports whether a SQLite file has the text in a value that continues on another page. The
// number of that page follows the first part of the value. If the first page is itself a continuation, the
// number is at its beginning.
func (n needle) occursAcrossPages(file []byte) bool {
	const number = 4 // bytes of a page number
	size := int(binary.BigEndian.Uint16(file[16:]))
	if size == 1 {
		size = 64 << 10
	}
	if size < 512 {
		return false
	}

	file = lower(file)
	end := size - int(file[20]) // the rest of a page is reserved
	for next := size; next+size <= len(file); next += size {
		page := file[next+number : next+end]
		mark := lower(binary.BigEndian.AppendUint32(nil, uint32(next/size+1)))
		for cut := 1; cut < len(n.text); cut++ {
			first, rest := n.text[:cut], n.text[cut:]
			if !bytes.HasPrefix(page, rest) {
				continue
			}
			if bytes.Contains(file, append(bytes.Clone(first), mark...)) {
				return true
			}
			for at := 0; at+size <= len(file); at += size {
				if bytes.Equal(file[at:at+number], mark) && bytes.HasSuffix(file[at:at+end], first) {
					return true
				}
			}
		}
	}
	return false
}
