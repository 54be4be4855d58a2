package unicode15

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"unicode"
)

// Stored IDs depend on the quoting of every character. The digest was computed with package fmt in Go 1.26.
func TestGoldenQuoting(t *testing.T) {
	all := make([]rune, unicode.MaxRune+1)
	for i := range all {
		all[i] = rune(i)
	}
	text := string(all) + "\xff"

	sum := sha256.Sum256(Appendf(nil, "%q %#v", text, []any{text, 1}))
	if got, want := fmt.Sprintf("%.8x", sum), "6eaee376590b9a67"; got != want {
		t.Errorf("got the digest %s, want %s", got, want)
	}
}

// IDs and names are validated and normalized with these classes of package unicode, which have not changed so far.
func TestGoldenClasses(t *testing.T) {
	h := sha256.New()
	for r := range unicode.MaxRune + 1 {
		classes := [4]bool{
			unicode.IsSpace(r), unicode.IsControl(r), unicode.Is(unicode.Zs, r),
			!Lacks(r) && (unicode.IsLetter(r) || unicode.IsNumber(r)),
		}
		if classes != [4]bool{} {
			_, _ = fmt.Fprint(h, r, classes)
		}
	}
	if got, want := fmt.Sprintf("%.8x", h.Sum(nil)), "7c138592e2be1543"; got != want {
		t.Errorf("got the digest %s, want %s", got, want)
	}
}

func TestAppendfKeepsPrefix(t *testing.T) {
	prefix := append(make([]byte, 0, 100), "\u20c1\xff"...)
	got, want := string(Appendf(prefix, "%q", "\u20c1é\U0001fae9!")), "\u20c1\xff"+`"\u20c1é\U0001fae9!"`
	if got != want {
		t.Errorf("got %+q, want %+q", got, want)
	}
}

func TestSumHashesQuotedParts(t *testing.T) {
	ascii := make([]byte, unicode.MaxASCII+1)
	for i := range ascii {
		ascii[i] = byte(i)
	}

	for _, parts := range [][]string{nil, {""}, {"a b", "", `"c"`}, {string(ascii), string(ascii)}, {"é\u20c1", "\xff", "a"}} {
		if got, want := Sum(parts), sha256.Sum256(Appendf(nil, "%q", parts)); got != want {
			t.Errorf("Sum(%+q) = %x, want %x", parts, got, want)
		}
	}
}
