package recovery

import (
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/goldentest"
)

// Providers store the key, so it must not depend on the version of Go.
func TestGoldenKey(t *testing.T) {
	const text = goldentest.Text
	s := Settings{Cluster: text, Salt: func() string { return text }}

	goldentest.Check(t, s.Key(text), "71851c63ba6fc44899581cec8c")
}
