package once

import (
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/goldentest"
)

// Derived IDs and the hashes in a journal must not depend on the version of Go.
func TestGoldenHashes(t *testing.T) {
	const text = goldentest.Text
	to, v := Target{Type: text, ID: text, Method: text}, New(Config{Caller: text, ID: "key"})

	goldentest.Check(t, to.entityHash(), "e0a7b0fade9fbb8705c7")
	goldentest.Check(t, to.queryHash([]byte(text), ""), "481c932f7b6c44c43c2cea97")
	goldentest.Check(t, Naming{}.recordHash(text), "27a71b7bfd3e5be3e5cb")
	goldentest.Check(t, series{to: to, manual: text}.hash(), "f44e83c95693f0a2cde1")
	goldentest.Check(t, v.journalID(&command{series: series{to: to}}, 1), "key/bf81dc29b24f90c7cc63d307")
	goldentest.Check(t, v.journalID(&command{series: series{to: to, manual: text}}, 1), "key/2196c4c6c993e2f2266d0897")
	goldentest.Check(t, v.Key(t.Context()), "736b4d8b72b541716a92b1f4fc1f02f6")
}
