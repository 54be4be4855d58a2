package deployfiles_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/app/internal/deployfiles"
)

// Only a kustomization that already had the namespace includes it, because deleting a namespace deletes its disks.
func TestNamespaceIsNeverDeleted(t *testing.T) {
	for existing, want := range map[string]bool{
		"": false,
		"resources:\n  # - namespace.yaml\n  - shop.yaml\n":     false,
		"resources:\r\n  - namespace.yaml\r\n  - shop.yaml\r\n": true,
		"resources: [shop.yaml, ./namespace.yaml]\n":            true,
	} {
		dir := t.TempDir()
		if existing != "" {
			old := []deployfiles.File{{Path: "kubernetes/kustomization.yaml", Text: existing, Mode: 0o644}}
			if _, err := deployfiles.Write(dir, old, false); err != nil {
				t.Fatal(err)
			}
		}

		for range 2 { // the second run reads the generated file
			files, err := deployfiles.Render(deployfiles.Config{Name: "shop", Dir: ".", Module: ".", Package: "."})
			if err != nil {
				t.Fatal(err)
			}
			kept, err := deployfiles.KeepNamespace(dir, files)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := deployfiles.Write(dir, files, true); err != nil {
				t.Fatal(err)
			}

			text, err := os.ReadFile(filepath.Join(dir, "kubernetes/kustomization.yaml"))
			if listed := strings.Contains(string(text), "\n  - namespace.yaml"); err != nil || listed != want || kept != want {
				t.Errorf("%q: listed: %v, kept: %v (%v); want %v", existing, listed, kept, err, want)
			}
		}
	}
}
