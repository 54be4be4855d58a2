package tenant_test

import (
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/call/tenant"
)

func TestAllows(t *testing.T) {
	s := tenant.New("acme", tenant.Types([]string{"account", "a/b"}))
	if want := tenant.Scope("acme/account\na/b\n"); s != want {
		t.Errorf("got the format %q, want %q", s, want)
	}
	for _, tt := range []struct {
		entityType, id    string
		byDefault, strict bool
	}{
		{"account", "acme/1", true, true},
		{"account", "acme/globex/1", true, true},
		{"account", "globex/1", false, false},
		{"account", "acme2/1", false, false},
		{"account", "/acme/1", false, false},
		{"a/b", "globex/1", false, false},
		{"account", "fees", true, false},
		{"count", "globex/1", true, false},
	} {
		for strict, want := range map[bool]bool{false: tt.byDefault, true: tt.strict} {
			if got := s.Allows(tt.entityType, tt.id, strict); got != want || !tenant.Scope("").Allows(tt.entityType, tt.id, strict) {
				t.Errorf("%s %s, strict %v: got %v, want %v", tt.entityType, tt.id, strict, got, want)
			}
		}
	}
}

func FuzzNames(f *testing.F) {
	for _, name := range []string{"acme", "a/b", "a%2Fb", "%25", "a\naccount"} {
		f.Add(name, "a/b/1")
	}
	f.Fuzz(func(t *testing.T, name, id string) {
		s := tenant.New(name, tenant.Types([]string{"account"}))
		if got := s.Name(); got != name {
			t.Errorf("got the name %q, want %q", got, name)
		}
		if got, want := s.Allows("account", id, true), strings.HasPrefix(id, tenant.Prefix(name)); got != want {
			t.Errorf("tenant %q and ID %q: got %v, want %v", name, id, got, want)
		}
		tenant.Scope(name).Allows("account", id, false) // another node may send any text
	})
}
