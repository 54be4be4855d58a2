package gateway

import (
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/goldentest"
)

// A name identifies a user, so its normal form must not depend on the version of Go.
func TestGoldenNames(t *testing.T) {
	const text = goldentest.Text
	goldentest.Check(t, normalizeName(text) == text, "true")
	goldentest.Check(t, normalizeName("\u00a0e\u0301\u2003\U000105d2\u0307e\u0301 "), "\u00e9 \U000105d2\u0307\u00e9")
}
