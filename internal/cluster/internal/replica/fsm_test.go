package replica

import (
	"io"
	"strings"
	"testing"
)

func TestEmptySnapshotIsRejected(t *testing.T) {
	if err := New().FSM(0).Restore(io.NopCloser(strings.NewReader(""))); err == nil {
		t.Error("got nil, want an error")
	}
}
