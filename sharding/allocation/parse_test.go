package allocation

import "testing"

func TestEveryStrategyIsKnownByItsDescription(t *testing.T) {
	for _, want := range []Strategy{
		Balanced{},
		Balanced{Tolerance: 0.125},
		LeastShard{},
		LeastShard{AbsoluteLimit: 7, RelativeLimit: 0.5},
		LeastShard{Threshold: 2, MaxSimultaneous: 5},
		ConsistentHash{},
		ConsistentHash{VirtualNodes: 3, Limit: 9},
		External{},
	} {
		got, ok := Parse(Describe(want))
		if !ok || got.Name() != want.Name() || Describe(got) != Describe(want) {
			t.Errorf("%s: got %v, %v, want the same strategy", Describe(want), got, ok)
		}
	}

	for _, text := range []string{"", "nearest", "balanced", "balanced tolerance=x", "balanced tolerance=-1", "balanced tolerance=0.25 more=1", "external x=1"} {
		if got, ok := Parse(text); ok {
			t.Errorf("%q: got %v, want it to be unknown", text, got)
		}
	}
}
