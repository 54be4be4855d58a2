//go:build compat

package compat

import (
	"path/filepath"
	"strings"
	"testing"
)

// TestNestedCommandOutcomesAtTheRelease has nodes of the latest release and of
// this version take turns. Both know the outcome of each command whose function has called other
// entities, also when it failed at this version after a change. Neither runs it again.
func TestNestedCommandOutcomesAtTheRelease(t *testing.T) {
	before, now := shopOf(t, latest(t).checkout(t)), shopOf(t, root)
	s := newService(t, "sqlite://"+filepath.Join(t.TempDir(), "shop.db"))
	send := func(parcel int, want string) {
		t.Helper()
		for range 2 * len(s.nodes) { // by each node, and again
			got, err := s.call(s.with("parcel"), "parcel", parcel, "k")
			if (want == "" && (got != 1 || err != nil)) || (want != "" && (err == nil || !strings.Contains(err.Error(), want))) {
				t.Errorf("parcel %d: got %d, %v, want 1 or an error with %q", parcel, got, err, want)
			}
		}
	}
	paid := func() int64 {
		t.Helper()
		got, err := s.call(s.with("balance"), "balance", 9, "")
		if err != nil {
			t.Error(err)
		}
		return got
	}
	s.start(before, "-version=1") // only a cluster that has run the latest release admits its nodes
	s.start(now, "-version=2")
	s.stopFirst("the release")
	send(0, "")
	send(1, "failed")
	if got := paid(); got != 2 {
		t.Errorf("got %d payments, want 2", got)
	}

	s.start(before, "-version=1")
	send(0, "")
	send(2, "")
	s.stopFirst("this version")
	send(0, "")
	send(1, "failed")
	send(2, "")
	send(3, "")
	was := paid()
	s.start(now, "-version=2")
	s.stopFirst("the release")
	send(0, "")
	send(1, "failed")
	send(2, "")
	send(3, "")
	if got := paid(); got != was {
		t.Errorf("got %d payments after the commands were repeated at this version, want %d as before", got, was)
	}
}
