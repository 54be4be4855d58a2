package requestlog

import (
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/goldentest"
)

// The location of a record must not depend on the version of Go.
func TestGoldenPlace(t *testing.T) {
	const text = goldentest.Text
	p, err := (&Log{shared: &shared{cluster: text}}).locate(Name{Text: text}.Child(text, 1))
	if err != nil {
		t.Fatal(err)
	}

	goldentest.Check(t, p.id, "a3cc58e7d15115b826c66a4498e6d1d1a68fe537")
}
