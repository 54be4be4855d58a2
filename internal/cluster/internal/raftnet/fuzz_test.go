package raftnet

import (
	"testing"

	"github.com/hashicorp/raft"
)

func FuzzServerAddress(f *testing.F) {
	for _, s := range []string{"a@10.0.0.1:25520", "@", "a@", "a@b@c:1", ""} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		n, err := ParseAddress(raft.ServerAddress(s))
		if err == nil && string(Address(n)) != s {
			t.Errorf("%q: got %v, which is another address", s, n)
		}
	})
}
