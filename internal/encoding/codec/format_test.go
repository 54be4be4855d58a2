package codec_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/goldentest"
	"github.com/holdfast-go/holdfast/internal/encoding/codec"
)

// Requests are compared by the hash of their encoding, so it must not depend on the version of Go.
func TestGoldenEncoding(t *testing.T) {
	const text = goldentest.Text
	encoded, err := codec.MarshalValue([]any{
		text, "\x00\b\f\x7f\ufffd",
		map[string]int{text: 1, "<": 2, "=": 3, "\uffff": 4, "\U00010000": 5},
		map[int]bool{9: true, 10: false},
		1e21, 1e-7, float32(0.1), uint64(1 << 63), json.Number("1.0E+2"), json.RawMessage(` {"a" : "\u00e9<"}`),
		[]byte(text),
		[2]byte{1},
		[]int(nil), time.Second, time.Unix(1, 500).In(time.FixedZone("", 3600)),
	})
	if err != nil {
		t.Fatal(err)
	}

	goldentest.Check(t, fmt.Sprintf("%.8x", sha256.Sum256(encoded)), "edfab670fc7413f4")
}
