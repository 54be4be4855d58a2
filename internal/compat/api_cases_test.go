package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"testing"
)

// TestBreakingAPIChangesAreDetected compares two versions of a package p, which may use a
// package q.
func TestBreakingAPIChangesAreDetected(t *testing.T) {
	const same = "the same"
	cases := []struct {
		name, was, now, nowQ string
		want                 []string // gone
	}{
		{"nothing changes", `func F(a int, f func(b byte) error) {}`, same, "", nil},
		{"parameters get other names, and a type its other name", `func F(a byte, b interface{}) {}`, `func F(x uint8, y any) {}`, "", nil},
		{"something is added", `type T struct{ A int }; type I interface{ M(); own() }`, `type T struct{ A, B int }; func (T) M() {}; type I interface{ M(); N(); own() }`, "", nil},
		{"a function is gone", `func F() {}`, ``, "", []string{"func p.F()"}},
		{"a parameter is added", `func F(a int) {}`, `func F(a int, b ...int) {}`, "", []string{"func p.F(int)"}},
		{"a constant has another value", `const C = 1`, `const C = 2`, "", []string{"const p.C untyped int = 1"}},
		{"a field has another type", `type T struct{ A int }`, `type T struct{ A int64 }`, "", []string{"field p.T.A int"}},
		{"a field moves into a struct that is embedded", `type T struct{ A int }`, `type E struct{ A int }; type T struct{ E }`, "", []string{"field p.T.A int"}},
		{"an embedded struct is written out", `type e struct{ A int }; type T struct{ e }`, `type T struct{ A int }`, "", nil},
		{"an interface that users implement gets a method", `type I interface{ M() }`, `type I interface{ M(); N() }`, "", []string{"type p.I is interface{M()}"}},
		{"a struct cannot be compared any more", `type T struct{ a int }`, `type T struct{ a []int }`, "", []string{"comparable p.T"}},
		{"a method needs a pointer now", `type T struct{}; func (T) M() {}`, `type T struct{}; func (*T) M() {}`, "", []string{"method (p.T) M()"}},
		{"a method needs a pointer now, which users have", `type l struct{}; func (*l) Lock() {}; type T struct{ l l }; func (T) M() {}`, `type l struct{}; func (*l) Lock() {}; type T struct{ l l }; func (*T) M() {}`, "", nil},
		{"a method needs no pointer any more", `type T struct{}; func (*T) M() {}`, `type T struct{}; func (T) M() {}`, "", nil},
		{"a constraint is narrower", `func F[K comparable, V any](map[K]V) V { panic(0) }`, `func F[K ~string, V any](map[K]V) V { panic(0) }`, "", []string{"func p.F[comparable, any](map[$0]$1) $1"}},
		{"a type moves and leaves an alias", `type T struct{ A int }; func F(T) {}`, `import "q"; type T = q.U; func F(q.U) {}`, `type U struct{ A int }`, nil},
		{"a type becomes an alias of something else", `type T struct{ A int }; func F(T) {}`, `import "q"; type T = q.U; func F(T) {}`, `type U struct{ B int }`, []string{"field p.T.A int"}},
		{"an alias becomes a type of its own", `type T = int`, `type T int`, "", []string{"alias p.T = int"}},
	}
	for _, tt := range cases {
		t.Run(tt.name, func(t *testing.T) {
			if tt.now == same {
				tt.now = tt.was
			}
			was := exported(check(t, tt.was, ""), nil)
			if got := missing(was, exported(check(t, tt.now, tt.nowQ), was)); !slices.Equal(got, tt.want) {
				t.Errorf("got %q, want %q, of\n%q", got, tt.want, was)
			}
		})
	}
}

type imports map[string]*types.Package

func (i imports) Import(path string) (*types.Package, error) { return i[path], nil }

// check makes the packages p and q of their sources.
func check(t *testing.T, p, q string) []*types.Package {
	t.Helper()
	known := imports{}
	files := token.NewFileSet()
	for _, s := range [][2]string{{"q", q}, {"p", p}} {
		f, err := parser.ParseFile(files, s[0]+".go", "package "+s[0]+"; "+s[1], parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		if known[s[0]], err = (&types.Config{Importer: known}).Check(s[0], files, []*ast.File{f}, nil); err != nil {
			t.Fatal(err)
		}
	}
	return []*types.Package{known["p"], known["q"]}
}
