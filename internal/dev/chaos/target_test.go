package chaos

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
)

// onlyKills is a target that can be killed, if it may.
type onlyKills struct{ may error }

func (onlyKills) Name() string                                  { return "plain" }
func (onlyKills) Tasks(context.Context) ([]Task, error)         { return nil, nil }
func (onlyKills) Endpoints(context.Context) ([]Endpoint, error) { return nil, nil }
func (onlyKills) Settled(context.Context) error                 { return nil }
func (onlyKills) Heal(context.Context) error                    { return nil }
func (onlyKills) Kill(context.Context, ...string) error         { return nil }
func (o onlyKills) Cannot(a Ability) error {
	if a == Killing {
		return o.may
	}
	return nil
}

func TestTargetReportsMissingAbilities(t *testing.T) {
	if got, want := Abilities(onlyKills{}), []Ability{Killing, Leading}; !slices.Equal(got, want) {
		t.Errorf("got abilities %q, want %q", got, want)
	}
	err := Able(onlyKills{}, Clocks)
	if !errors.Is(err, ErrUnable) || !strings.Contains(err.Error(), "clock on target plain") {
		t.Errorf("clock: got %v, want ErrUnable that names ability and target", err)
	}
	noRoot := errors.New("not as this user")
	if err := Able(onlyKills{noRoot}, Killing); !errors.Is(err, ErrUnable) || !errors.Is(err, noRoot) {
		t.Errorf("a method that must not be used: got %v, want ErrUnable and the reason", err)
	}
	if err := Able(onlyKills{}, Killing); err != nil {
		t.Errorf("kill: got %v, want nil", err)
	}
}
