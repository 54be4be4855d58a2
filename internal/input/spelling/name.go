package spelling

import (
	"slices"
	"strings"
	"unicode"

	"github.com/holdfast-go/holdfast/internal/encoding/unicode15"
)

const (
	nonJoiner = '\u200c'
	joiner    = '\u200d'
)

// joining are the scripts that are written with joiners: they change how the letters around
// them look. Between other letters nobody sees a joiner.
var joining = []*unicode.RangeTable{ //nolint:gochecknoglobals // a constant
	unicode.Arabic, unicode.Syriac, unicode.Mongolian, unicode.Nko, unicode.Devanagari, unicode.Bengali, unicode.Gurmukhi, unicode.Gujarati,
	unicode.Oriya, unicode.Tamil, unicode.Telugu, unicode.Kannada, unicode.Malayalam, unicode.Sinhala, unicode.Khmer, unicode.Myanmar, unicode.Tibetan,
}

// flags of countries that are part of another: a black flag with letters that are not shown
// by themselves.
var flags = strings.NewReplacer( //nolint:gochecknoglobals // a constant
	"\U0001f3f4\U000e0067\U000e0062\U000e0065\U000e006e\U000e0067\U000e007f", "\U0001f3f4", // England
	"\U0001f3f4\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f", "\U0001f3f4", // Scotland
	"\U0001f3f4\U000e0067\U000e0062\U000e0077\U000e006c\U000e0073\U000e007f", "\U0001f3f4", // Wales
)

// Unseen returns the first character of a name that a reader would not see, such as a
// control character or one that turns the direction of writing: two names that differ in it
// look alike. Joiners that belong to emoji (👩‍👩‍👧) or to the letters around them
// (Persian, Indic scripts) are part of the name. The result does not depend on the version of Go, so that all nodes
// accept the same IDs.
func Unseen(name string) (r rune, found bool) {
	if !strings.ContainsFunc(name, func(r rune) bool { return !isPrintable(r) }) { // avoids copying most names
		return 0, false
	}

	text := []rune(flags.Replace(name))
	for i, r := range text {
		switch {
		case isPrintable(r):
		case (r == joiner || r == nonJoiner) && i > 0 && i+1 < len(text) && isValidJoiner(r, lastBaseRune(text[:i]), text[i+1]):
		default:
			return r, true
		}
	}
	return 0, false
}

// isPrintable reports whether r is printable in Unicode 17.
func isPrintable(r rune) bool {
	if unicode15.Lacks(r) {
		return isRecent(r)
	}
	return unicode.IsPrint(r)
}

// lastBaseRune returns the last rune that is not a combining mark or a modifier, such as a skin tone.
func lastBaseRune(text []rune) rune {
	for _, r := range slices.Backward(text) {
		if unicode15.Lacks(r) || (!unicode.IsMark(r) && !unicode.Is(unicode.Sk, r)) {
			return r
		}
	}
	return 0
}

func isValidJoiner(j, left, right rune) bool {
	if unicode15.Lacks(left) || unicode15.Lacks(right) { // its category and script depend on the toolchain
		return true
	}
	if j == joiner && unicode.IsSymbol(left) && unicode.IsSymbol(right) {
		return true
	}
	return unicode.In(left, joining...) && unicode.In(right, joining...)
}
