package nemesis

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
)

// Fault is one fault in a plan.
type Fault struct {
	// N is its number, from 1.
	N    int  `json:"n"`
	Kind Kind `json:"kind"`
	// At is the fault's start time relative to the start of the run, and Lasts is its duration.
	At    time.Duration `json:"at"`
	Lasts time.Duration `json:"lasts,omitempty"`
	// Draw is a random number that selects the victims.
	Draw uint64 `json:"draw"`
}

// Plan lists the faults of a run.
type Plan struct {
	Seed uint64 `json:"seed"`
	// InTurn starts each fault only after the previous one is finished and the target has settled, and
	// ignores Fault.At. Otherwise faults start at their times, and may overlap.
	InTurn bool    `json:"in_turn,omitempty"`
	Faults []Fault `json:"faults"`
	// Length is the duration of the run. If it is 0, the run lasts until its last fault is finished.
	Length time.Duration `json:"length,omitempty"`
}

// Composition configures a random plan. Fields with a zero value use their default.
type Composition struct {
	Seed uint64
	// Length is the duration of the run, after which all faults are reverted. Required.
	Length time.Duration
	// Kinds lists the kinds to choose from. Required.
	Kinds []Kind
	// Every is the approximate interval between faults. Defaults to 15 s.
	Every time.Duration
	// Quiet is the period at the end of the run in which no fault starts. Defaults to 15 s, or a quarter
	// of Length.
	Quiet time.Duration
}

// defaultEvery is about how often a fault starts.
const defaultEvery = 15 * time.Second

// Compose returns a plan whose faults start at random times and may overlap. The same argument always
// produces the same plan.
func Compose(c Composition) (Plan, error) {
	if c.Every == 0 {
		c.Every = defaultEvery
	}
	if c.Quiet == 0 {
		c.Quiet = min(defaultEvery, c.Length/4)
	}

	var errs []error
	if c.Length <= 0 {
		errs = append(errs, fmt.Errorf("nemesis: Length is %v: it must be positive", c.Length))
	}
	if c.Every < 0 || c.Quiet < 0 || (c.Quiet >= c.Length && c.Length > 0) {
		errs = append(errs, fmt.Errorf("nemesis: Every is %v and Quiet %v: they must not be negative, and Quiet less than Length, %v", c.Every, c.Quiet, c.Length))
	}
	if len(c.Kinds) == 0 {
		errs = append(errs, errors.New("nemesis: Kinds is required"))
	}
	for _, k := range c.Kinds {
		if _, ok := TraitOf(k); !ok {
			errs = append(errs, fmt.Errorf("nemesis: there is no kind %q", k))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return Plan{}, err
	}

	random := rand.New(rand.NewPCG(c.Seed, 0x686f6c6466617374))
	p := Plan{Seed: c.Seed, Length: c.Length}
	kinds := slices.Clone(c.Kinds)
	at := randomDuration(random, c.Every/2, c.Every)
	for n := 1; at < c.Length-c.Quiet; n++ {
		// Every kind is used once before any is repeated.
		i := (n - 1) % len(kinds)
		if i == 0 {
			random.Shuffle(len(kinds), func(a, b int) { kinds[a], kinds[b] = kinds[b], kinds[a] })
		}
		f := Fault{N: n, Kind: kinds[i], At: at, Draw: random.Uint64()}
		if t, _ := TraitOf(f.Kind); t.Lasts > 0 {
			f.Lasts = min(randomDuration(random, t.Lasts/2, 2*t.Lasts), c.Length-at)
		}
		p.Faults = append(p.Faults, f)
		at += randomDuration(random, c.Every/2, 3*c.Every/2)
	}
	return p, nil
}

func randomDuration(r *rand.Rand, from, to time.Duration) time.Duration {
	return (from + time.Duration(r.Int64N(int64(max(1, to-from))))).Round(time.Millisecond)
}

// Sequence returns a plan that injects the kinds one after another, with their default durations.
func Sequence(seed uint64, kinds ...Kind) (Plan, error) {
	random := rand.New(rand.NewPCG(seed, 0x7475726e))
	p := Plan{Seed: seed, InTurn: true}
	for i, k := range kinds {
		t, ok := TraitOf(k)
		if !ok {
			return Plan{}, fmt.Errorf("nemesis: there is no kind %q", k)
		}
		p.Faults = append(p.Faults, Fault{N: i + 1, Kind: k, Lasts: t.Lasts, Draw: random.Uint64()})
	}
	return p, nil
}

// Check returns an error that lists all abilities that the plan needs and the target lacks.
func (p Plan) Check(t chaos.Target) error {
	var errs []error
	seen := map[Kind]bool{}
	for _, f := range p.Faults {
		if seen[f.Kind] {
			continue
		}
		seen[f.Kind] = true
		trait, ok := TraitOf(f.Kind)
		if !ok {
			errs = append(errs, fmt.Errorf("nemesis: there is no kind %q", f.Kind))
		}
		for _, a := range trait.Needs {
			if err := chaos.Able(t, a); err != nil {
				errs = append(errs, fmt.Errorf("nemesis: %s: %w", f.Kind, err))
			}
		}
	}
	return errors.Join(errs...)
}

// Possible returns the kinds that a target supports.
func Possible(t chaos.Target) []Kind {
	var kinds []Kind
	for _, trait := range Traits() {
		if (Plan{Faults: []Fault{{Kind: trait.Kind}}}).Check(t) == nil {
			kinds = append(kinds, trait.Kind)
		}
	}
	return kinds
}

// String formats the plan as a table.
func (p Plan) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "plan of seed %d", p.Seed)
	if p.Length > 0 {
		fmt.Fprintf(&b, ", %v", p.Length)
	}

	b.WriteString(":\n")
	w := tabwriter.NewWriter(&b, 0, 8, 2, ' ', 0)
	for _, f := range p.Faults {
		start, lasts := "in turn", ""
		if !p.InTurn {
			start = f.At.String()
		}
		if f.Lasts > 0 {
			lasts = "for " + f.Lasts.String()
		}
		_, _ = fmt.Fprintf(w, "  %d\t%s\t%s\t%s\tdraw %x\n", f.N, start, f.Kind, lasts, f.Draw)
	}
	_ = w.Flush() // a strings.Builder takes everything
	return b.String()
}
