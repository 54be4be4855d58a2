package spelling_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/goldentest"
	"github.com/holdfast-go/holdfast/internal/input/spelling"
)

func TestUnseenFindsOnlyInvisibleCharacters(t *testing.T) {
	for name, want := range map[string]rune{
		"Anna": 0, "Jörg O'Neill-Weiß": 0, "安娜": 0, "🦊": 0, "1️⃣": 0, "🇫🇷": 0, "👍🏽": 0,
		"👩\u200d👩\u200d👧": 0, "👩🏽\u200d🚀": 0, "🏳️\u200d🌈": 0, "👁️\u200d🗨️": 0, "❤️\u200d🔥": 0,
		"\U0001f3f4\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f": 0,
		"می\u200cخواهم": 0, "علی\u200cرضا": 0, "शक्\u200dति": 0, "श्री\u200cमान": 0,
		"an\u200dna": joiner, "an\u200cna": '\u200c', "\u200dAnna": joiner, "👩\u200d": joiner, "👩\u200danna": joiner, "رضا\u200c": '\u200c',
		"a\u202eb": '\u202e', "a\u2066b": '\u2066', "a\u200bb": '\u200b', "a\u00adb": '\u00ad', "\ufeffAnna": '\ufeff', "a\x00b": 0x00, "a\nb": '\n', "a\u00a0b": '\u00a0',
		"a\U000e0061": 0xe0061,
	} {
		got, found := spelling.Unseen(name)
		if found != (want != 0 || strings.ContainsRune(name, 0)) || got != want {
			t.Errorf("%+q: got %U, %v, want %U", name, got, found, want)
		}
	}
}

const joiner = '\u200d'

func TestHalfACharacterIsFound(t *testing.T) {
	for text, want := range map[string]string{
		`{"a":"x"}`: "", `"\ud83d\ude00"`: "", `"\uD83D\uDE00\u00e4"`: "", `"\\ud83d"`: "", `"\\\\ud83d"`: "", `"\n"`: "", `"`: "", `\`: "", `"\u12`: "",
		`"\ud83d"`: `\ud83d`, `"\ude00"`: `\ude00`, `"\ud83dx\ude00"`: `\ud83d`, `"\ud83d\ud83d\ude00"`: `\ud83d`, `"\\\ud83d"`: `\ud83d`, `"\ud83d\n"`: `\ud83d`,
		`"\ud83d\u0041"`: `\ud83d`,
	} {
		if got := spelling.HalfCharacter([]byte(text)); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

// FuzzHalfCharacter holds against encoding/json, which writes U+FFFD for half a character.
func FuzzHalfCharacter(f *testing.F) {
	for _, seed := range []string{`\ud83d\ude00`, `\ud83d`, `\\ud83d`, `\ufffd`, `a\ude00b`, `\u0041`, "�"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		text = `"` + text + `"`
		var got string
		if !utf8.ValidString(text) || json.Unmarshal([]byte(text), &got) != nil {
			spelling.HalfCharacter([]byte(text)) // it does not panic
			return
		}
		own := strings.Count(text, "\ufffd") + strings.Count(strings.ToLower(strings.ReplaceAll(text, `\\`, "")), `\ufffd`)
		replaced := strings.Count(got, "\ufffd") > own
		if half := spelling.HalfCharacter([]byte(text)); (half != "") != replaced {
			t.Errorf("%s is read as %q: got half %q", text, got, half)
		}
	})
}

func TestMistypedWordIsRecognized(t *testing.T) {
	known := []string{"amount", "transactionId", "", "to"}
	for word, want := range map[string]string{
		"Amount": "amount", "AMOUNT": "amount", "amountt": "amount", "amuont": "amount", "transactionID": "transactionId", "sum": "", "x": "", "": "", "Ot": "to",
	} {
		if got := spelling.Meant(word, known); got != want {
			t.Errorf("%q: got %q, want %q", word, got, want)
		}
	}

	if got := spelling.Suggestion("Amount", known); got != ": did you mean amount?" {
		t.Errorf("got %q", got)
	}
	for _, tt := range []struct {
		a, b string
		want int
	}{{"", "", 0}, {"", "ab", 2}, {"ab", "", 2}, {"ab", "ba", 1}, {"reqest", "REQUEST", 1}, {"store", "stroe", 1}, {"kitten", "sitting", 3}} {
		if got := spelling.Distance(tt.a, tt.b); got != tt.want {
			t.Errorf("%q and %q: got %d, want %d", tt.a, tt.b, got, tt.want)
		}
	}
}

// All nodes must accept the same IDs, whichever version of Go has built them.
func TestGoldenUnseen(t *testing.T) {
	h := sha256.New()
	for r := range unicode.MaxRune + 1 {
		c := string(r)
		if _, found := spelling.Unseen(c); found {
			if unicode.IsPrint(r) && unicode.Version <= "17.0.0" {
				t.Fatalf("%U is rejected, although it is printable", r)
			}
			continue
		}

		_, inEmoji := spelling.Unseen("👩" + c + "\u200d👩")
		_, inArabic := spelling.Unseen("ب" + c + "\u200cب")
		_, _ = fmt.Fprint(h, r, inEmoji, inArabic)
	}
	goldentest.Check(t, fmt.Sprintf("%.8x", h.Sum(nil)), "7b415151ae174b83")
}

func TestLongWordIsNotCompared(t *testing.T) {
	word := strings.Repeat("x", 60_000)
	if n := testing.AllocsPerRun(1, func() { spelling.Meant(word, []string{"street", "city"}) }); n > 0 {
		t.Errorf("got %.0f allocations, want none", n)
	}
}
