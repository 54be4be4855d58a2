package commandid_test

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/holdfast-go/holdfast/internal/call/commandid"
)

// A command that runs on a node of release 4 and then again on a newer one must send the same IDs.
func TestIDsMatchRelease4(t *testing.T) {
	commands := commandid.New("order/7", "key")
	for n := 1; n <= 2; n++ {
		sum := sha256.Sum256(fmt.Appendf(nil, `"order/7" "key" "account" "anna" "pay" %d`, n))
		want := fmt.Sprintf("key/%x", sum[:12])
		if got, _ := commands.Take(commandid.Target{Type: "account", ID: "anna", Method: "pay", Shard: 3}); got != want {
			t.Errorf("command %d: got ID %q, want %q", n, got, want)
		}
	}
}
