//go:build system

package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Go compiles the methods of a generic type again in each package that uses it, so Holdfast's generic code
// delays every build of a user's program. The size of the object file measures that without a clock.
func TestObjectSize(t *testing.T) {
	const limit = 22 << 20
	out, err := exec.CommandContext(t.Context(), "go", "list", "-race=false", "-export", "-f", "{{.Export}}", ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	object, err := os.Stat(strings.TrimSpace(string(out)))
	if err != nil {
		t.Fatal(err)
	}
	if object.Size() > limit {
		t.Errorf("got %d bytes, want at most %d: move the bodies of generic functions into ordinary ones", object.Size(), limit)
	}
}
