package diagnosis

import "testing"

func TestLostMajority(t *testing.T) {
	for _, tt := range []struct {
		name                string
		dead, members       int
		newGeneration, want bool
	}{
		{"a joining node knows no members", 0, 0, false, false},
		{"a minority has died", 1, 3, false, false},
		{"half have died", 1, 2, false, true},
		{"the voters of the previous generation have died", 2, 9, true, true},
		{"a new generation without deaths", 0, 3, true, false},
	} {
		if got := lostMajority(tt.dead, tt.members, tt.newGeneration); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestSimulatedNodeIgnoresControlGroups(t *testing.T) {
	for _, simulated := range []bool{false, true} {
		w := &Watch{cfg: Config{Simulated: simulated}}
		if dirs := w.ownCgroupDirs("cpu"); (len(dirs) == 0) != simulated {
			t.Errorf("Simulated is %v: got the directories %q", simulated, dirs)
		}
	}
}
