package app

import (
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast"
)

func TestAllowEntityCalls(t *testing.T) {
	for _, tt := range []struct {
		args          string
		program, want bool
	}{{"", false, false}, {"", true, true}, {"--allow-entity-calls", false, true}, {"--allow-entity-calls=false", true, false}} {
		p := Program{Config: holdfast.Config{Cluster: "shop", Management: holdfast.Management{AllowEntityCalls: tt.program}}}
		if got, err := configured(t, p, tt.args); err != nil || got.Management.AllowEntityCalls != tt.want {
			t.Errorf("%+v: got %v, %v", tt, got.Management.AllowEntityCalls, err)
		}
	}
	for _, allow := range []bool{false, true} {
		dev := devFlags{Nodes: 1, AllowEntityCalls: allow}
		if args := dev.serveArgs(0, dev.nodeAddresses(), Dev{}); slices.Contains(args, "--allow-entity-calls") != allow {
			t.Errorf("dev with AllowEntityCalls %v: got %q", allow, args)
		}
	}
}
