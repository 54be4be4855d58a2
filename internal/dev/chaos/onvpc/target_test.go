//go:build linux

package onvpc

import (
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/lab/clock"
	"github.com/holdfast-go/holdfast/internal/dev/lab/database"
)

func TestAbilitiesDependOnStoreAndMachine(t *testing.T) {
	for _, tt := range []struct {
		name   string
		target *Target
		store  bool
	}{
		{"a file", New(nil, nil, Config{}), false},
		{"a server", New(nil, nil, Config{Database: &database.Server{}}), true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			has := chaos.Abilities(tt.target)
			for ability, want := range map[chaos.Ability]bool{
				chaos.Killing: true, chaos.Cutting: true, chaos.Stores: tt.store, chaos.Spot: false, chaos.Freezing: task.Cannot(chaos.Freezing) == nil,
				chaos.Slowing: vpc.MissingForDelay() == nil, chaos.Clocks: clock.Missing() == nil,
			} {
				if got := slices.Contains(has, ability); got != want {
					t.Errorf("%s: got %v, want %v", ability, got, want)
				}
			}
		})
	}
}
