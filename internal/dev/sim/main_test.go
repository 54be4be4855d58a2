package sim_test

import (
	"os"
	"testing"

	"github.com/holdfast-go/holdfast/internal/call/invariant"
)

func TestMain(m *testing.M) {
	invariant.Enable()
	os.Exit(m.Run())
}
