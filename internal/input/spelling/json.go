package spelling

import (
	"bytes"
	"strconv"
	"unicode/utf16"
)

// escape is the length of \ud83d.
const escape = 6

// HalfCharacter returns the first escape in a JSON text that is only half of a character,
// such as \ud83d alone, which comes of an emoji that was cut in two. encoding/json would
// put another character in its place. It is "" if there is none.
func HalfCharacter(json []byte) string {
	for {
		at := bytes.IndexByte(json, '\\')
		if at < 0 || at+1 >= len(json) {
			return ""
		}
		json = json[at:]
		first, ok := parseEscape(json)
		switch second, _ := parseEscape(json[min(escape, len(json)):]); {
		case !ok:
			json = json[2:] // another escape: \\ for example
		case !utf16.IsSurrogate(first):
			json = json[escape:]
		case utf16.DecodeRune(first, second) == '\ufffd':
			return string(json[:escape])
		default:
			json = json[2*escape:]
		}
	}
}

// parseEscape parses the Unicode escape sequence at the start of json.
func parseEscape(json []byte) (r rune, ok bool) {
	if len(json) < escape || json[0] != '\\' || json[1] != 'u' {
		return 0, false
	}
	n, err := strconv.ParseUint(string(json[2:escape]), 16, 16)
	return rune(n), err == nil
}
