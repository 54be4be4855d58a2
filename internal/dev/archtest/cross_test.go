//go:build cross

package archtest

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// listed is a package as go list describes it.
type listed struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string

	checked map[string]*types.Package
}

// Import implements types.Importer.
func (p listed) Import(path string) (*types.Package, error) {
	if vendored, ok := p.ImportMap[path]; ok {
		path = vendored
	}
	return p.checked[path], nil
}

// TestOtherPlatforms runs the compiler's type checker on this module for other operating systems
// and build tags. It generates no code and skips the function bodies of dependencies, so it takes
// seconds where go build takes minutes.
func TestOtherPlatforms(t *testing.T) {
	fset, parsed := token.NewFileSet(), map[string]*ast.File{}
	for _, target := range []struct{ os, arch, tags, packages string }{
		{"darwin", "arm64", "", "/..."},
		{"windows", "amd64", "", "/..."},
		{"linux", "amd64", "holdfast_noaws", "/app"},
		{"linux", "amd64", "holdfast_nopostgres,holdfast_nosqlite", "/app"},
	} {
		cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap", "-tags", target.tags, module+target.packages)
		cmd.Env, cmd.Stderr = append(cmd.Environ(), "GOOS="+target.os, "GOARCH="+target.arch, "CGO_ENABLED=0"), t.Output()
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%v: %v", target, err)
		}

		checked := map[string]*types.Package{"unsafe": types.Unsafe}
		for list := json.NewDecoder(bytes.NewReader(out)); list.More(); { // dependencies come first
			p := listed{checked: checked}
			if err := list.Decode(&p); err != nil {
				t.Fatal(err)
			}
			if p.ImportPath == "unsafe" {
				continue
			}

			var files []*ast.File
			for _, name := range p.GoFiles {
				name = filepath.Join(p.Dir, name)
				if parsed[name] == nil {
					if parsed[name], err = parser.ParseFile(fset, name, nil, parser.SkipObjectResolution); err != nil {
						t.Fatal(err)
					}
				}
				files = append(files, parsed[name])
			}

			config := types.Config{
				Importer: p, Sizes: types.SizesFor("gc", target.arch), IgnoreFuncBodies: !strings.HasPrefix(p.ImportPath, module),
				Error: func(err error) { t.Errorf("%v: %v", target, err) },
			}
			checked[p.ImportPath], _ = config.Check(p.ImportPath, fset, files, nil) // Error has reported them
		}
	}
}
