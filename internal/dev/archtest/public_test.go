package archtest

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// Every importable package must stay compatible, so new ones go into internal/. Add a package to
// testdata/public.txt only if a guide shows users importing it.
func TestPublicPackages(t *testing.T) {
	list := exec.CommandContext(t.Context(), "go", "list", "-e", "-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`, "./...")
	list.Dir = "../../.."
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}

	text, err := os.ReadFile("testdata/public.txt")
	if err != nil {
		t.Fatal(err)
	}
	allowed, found := strings.Fields(string(text)), strings.Fields(string(out))
	if !slices.Contains(found, module) {
		t.Fatalf("go list did not find the root package:\n%s", out)
	}

	for _, path := range found {
		name, ok := strings.CutPrefix(path, module+"/")
		if ok && !slices.Contains(strings.Split(name, "/"), "internal") && !slices.Contains(allowed, name) {
			t.Errorf("%s is a new public package: move it to internal/, or add it to testdata/public.txt", name)
		}
	}
}
