package cli

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Command returns a command that an operator can paste into a shell. start is trusted, and has the program and its flags.
// args are the positional arguments. They may come from clients, so they are quoted, and cannot be taken for flags.
func Command(start string, args ...string) string {
	words := []string{start}
	if slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		words = append(words, "--")
	}
	for _, arg := range args {
		words = append(words, Word(arg))
	}
	return strings.Join(words, " ")
}

// Word quotes a string, if necessary, so that a shell reads it as one word. For the value of a flag, write it after an
// equal sign, because it may start with a hyphen.
func Word(text string) string {
	if text != "" && strings.Trim(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.,:/@%+") == "" {
		return text
	}

	// Invisible characters and repeated spaces would not survive being displayed and copied.
	invisible := func(r rune) bool { return !unicode.IsPrint(r) || r == utf8.RuneError }
	if !strings.ContainsFunc(text, invisible) && !strings.Contains(text, "  ") {
		return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
	}

	quoted := []byte("$'")
	for _, b := range []byte(text) {
		if b <= ' ' || b > '~' || strings.IndexByte(`'\!`, b) >= 0 {
			quoted = fmt.Appendf(quoted, `\x%02x`, b)
		} else {
			quoted = append(quoted, b)
		}
	}
	return string(quoted) + "'"
}
