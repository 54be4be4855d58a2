package app

import (
	"testing"

	"github.com/holdfast-go/holdfast"
)

func TestShedLoadSetting(t *testing.T) {
	for _, tt := range []struct {
		args, variable string
		program, want  bool
	}{
		{"", "", false, false},
		{"", "", true, true},
		{"--shed-load", "", false, true},
		{"", "on", false, true},
		{"", "false", true, false},
		{"--shed-load=false", "true", true, false},
	} {
		t.Setenv("HOLDFAST_SHED_LOAD", tt.variable)
		p := Program{Config: holdfast.Config{Cluster: "shop", HTTP: &holdfast.HTTP{AdmitAll: !tt.program}}}
		if got, err := configured(t, p, tt.args); err != nil || got.HTTP.AdmitAll == tt.want {
			t.Errorf("%+v: got %+v, %v", tt, got.HTTP, err)
		}
	}
}

func TestOwnShedLoadFlagTakesPrecedence(t *testing.T) {
	var own struct {
		Above int `arg:"--shed-load"`
	}
	p := Program{Name: "shop", Config: holdfast.Config{Cluster: "shop"}, Flags: &own}
	if err := p.validate(p.commands()); err != nil {
		t.Fatal(err)
	}
	if got, err := configured(t, p, "--shed-load=7"); err != nil || got.HTTP.AdmitAll || own.Above != 7 {
		t.Errorf("got %+v, %+v, %v; want only the program's own flag set", got.HTTP, own, err)
	}
}
