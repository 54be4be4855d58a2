package archtest

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
)

// light lists the libraries that a package brings into no program, directly or through
// other packages of this module.
var light = map[string][]string{
	".": {
		"github.com/aws",                                        // a program without a cloud compiles no client of one
		"github.com/go-chi/chi/v5/middleware", "net/http/pprof", // serve profiles without a token on http.DefaultServeMux
		"modernc.org/sqlite", "github.com/jackc/pgx",
	},
}

func TestOptionalLibrariesAreNotCompiled(t *testing.T) {
	for pkg, libraries := range light {
		found, err := reaches(os.DirFS("../../.."), pkg, libraries)
		if err != nil {
			t.Fatal(err)
		}
		for _, way := range found {
			t.Errorf("whoever imports %s compiles a library that it may not need: %s", pkg, way)
		}
	}
}

func TestIndirectLibraryImportIsFound(t *testing.T) {
	file := func(src string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(src)} }
	got, err := reaches(fstest.MapFS{
		"root.go":        file(`package holdfast; import "` + module + `/a"`),
		"a/a.go":         file(`package a; import ("fmt"; "` + module + `/b/c")`),
		"a/a_test.go":    file(`package a; import "example.org/sdk"`),
		"b/c/c.go":       file(`package c; import ("example.org/sdk/client"; "` + module + `/a")`),
		"other/other.go": file(`package other; import "example.org/sdk"`),
	}, ".", []string{"example.org/sdk"})
	if want := []string{". → a → b/c → example.org/sdk/client"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

// reaches returns a way from a package to each import that belongs to one of libraries.
func reaches(tree fs.FS, pkg string, libraries []string) ([]string, error) {
	var found []string
	ways := map[string]string{pkg: pkg}
	for queue := []string{pkg}; len(queue) > 0; queue = queue[1:] {
		imports, err := importsOf(tree, queue[0])
		if err != nil {
			return nil, err
		}
		for _, imp := range imports {
			way := ways[queue[0]] + " → "
			if inside, ok := strings.CutPrefix(imp, module+"/"); ok {
				if ways[inside] == "" {
					ways[inside] = way + inside
					queue = append(queue, inside)
				}
				continue
			}
			if slices.ContainsFunc(libraries, func(lib string) bool { return imp == lib || strings.HasPrefix(imp, lib+"/") }) {
				found = append(found, way+imp)
			}
		}
	}
	return found, nil
}

// importsOf returns what the files of a package import, without its tests.
func importsOf(tree fs.FS, pkg string) ([]string, error) {
	files, err := fs.Glob(tree, path.Join(pkg, "*.go"))
	if err != nil {
		return nil, err
	}
	var imports []string
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		src, err := fs.ReadFile(tree, name)
		if err != nil {
			return nil, err
		}

		f, err := parser.ParseFile(token.NewFileSet(), name, src, parser.ImportsOnly)
		if err != nil {
			return nil, err
		}
		for _, spec := range f.Imports {
			imp, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				return nil, err
			}
			imports = append(imports, imp)
		}
	}
	slices.Sort(imports)
	return slices.Compact(imports), nil
}
