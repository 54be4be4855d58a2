package main

import (
	"bytes"
	"encoding/json"
)

// maxIndent is the depth above which JSON is printed on one line, because its indentation grows with the square of the depth.
const maxIndent = 32

// indentJSON is like json.Indent, but limits the growth of a deeply nested value.
func indentJSON(out *bytes.Buffer, text []byte) error {
	depth, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '}' || c == ']':
			depth--
		case c == '{' || c == '[':
			depth++
		}

		if depth > maxIndent {
			return json.Compact(out, text)
		}
	}
	return json.Indent(out, text, "", "  ")
}
