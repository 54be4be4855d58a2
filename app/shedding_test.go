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
