package sharding

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/goldentest"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
)

// The hashes that nodes compare must not depend on the version of Go.
func TestGoldenHashes(t *testing.T) {
	const text = goldentest.Text
	standard := errors.Join(io.EOF, context.Canceled, context.DeadlineExceeded, os.ErrNotExist, os.ErrDeadlineExceeded)

	goldentest.Check(t, fingerprint(errors.New(text)), "10664291546571461118")
	goldentest.Check(t, crc32.ChecksumIEEE(appendCauses(nil, standard)), "3765988586")
	goldentest.Check(t, fmt.Sprintf("%.8x", transferSum(placement.Key{Type: text}, 1, 2, text, []byte(text))), "2e00ac41680866ce")
}
