package main

import (
	"strings"
	"testing"
)

func TestOnlyOneWholeClusterIsGood(t *testing.T) {
	see := func(node string, generation uint64, up ...string) sight {
		return sight{node: node, self: node, generation: generation, up: up}
	}
	tests := []struct {
		name   string
		formed []string
		seen   []sight
		want   string
	}{
		{"one cluster", []string{"a"}, []sight{see("a", 1, "a", "b"), see("b", 1, "b", "a")}, ""},
		{"two were formed", []string{"b", "a"}, []sight{see("a", 1, "a"), see("b", 1, "b")}, "2 nodes have each formed a cluster, want 1: a, b"},
		{"none was formed", nil, []sight{see("a", 0), see("b", 0)}, "0 nodes have each formed"},
		{"another generation", []string{"a"}, []sight{see("a", 1, "a", "b"), see("b", 2, "b", "a")}, "b is in generation 2 and a in 1"},
		{"one is left outside", []string{"a"}, []sight{see("a", 1, "a"), see("b", 1, "a", "b")}, "a sees 1 members up, want all 2: b is missing"},
		{"one was not asked", []string{"a"}, []sight{see("a", 1, "a")}, "1 nodes were asked, want 2"},
		{"a stranger instead", []string{"a"}, []sight{see("a", 1, "a", "x"), see("b", 1, "a", "b")}, "b is missing"},
		{"a stranger besides", []string{"a"}, []sight{see("a", 1, "a", "b", "x"), see("b", 1, "a", "b")}, "a sees 3 members up"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			err := checkFormation(2, tt.formed, tt.seen)
			if tt.want == "" && err == nil {
				return
			}
			if err == nil || tt.want == "" || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
		})
	}
}
