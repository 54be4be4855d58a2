package check

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/problems"
)

// Heard is a problem that the service named, on the clock of the run, in the words that it used
// last.
type Heard struct {
	problems.Problem

	// Began is when the problem did, as far as the service knows.
	Began    time.Duration
	From, To time.Duration
}

// Cause is a fault, or an operation, and what should be said of it.
type Cause struct {
	Name string
	// From its beginning until all had settled.
	From, To time.Duration
	// Kinds of which the service should name one, at most Within after the beginning; nil if it
	// should name nothing.
	Kinds  []problems.Kind
	Within time.Duration
	// Says and Do are regular expressions for the words of that problem and its remedy.
	Says, Do string
	// Brings are other problems that may follow from it.
	Brings []problems.Kind
	// Busy says that the machine was so slow that nodes may have missed their sessions.
	Busy bool
	// Repeated is set if the fault was injected again. Late and extra reports then count only in the repetition.
	Repeated bool
}

// Telling is how the service named a fault.
type Telling struct {
	// After is how long after its beginning; 0 if it did not.
	After time.Duration `json:"after"`
	What  string        `json:"what"`
	Do    string        `json:"do"`
	// Over is how long after the beginning of the fault it was named last, and Outcome how it ended.
	Over    time.Duration `json:"over"`
	Outcome string        `json:"outcome,omitempty"`
}

// Slowness reports whether a busy machine has a problem by itself.
func Slowness(k problems.Kind) bool {
	return slices.Contains([]problems.Kind{problems.NodeStarved, problems.NodeLate, problems.StoreSlow, problems.MemoryShort}, k)
}

// followsFromSilence reports whether an unresponsive node or store can cause this kind of problem.
func followsFromSilence(k problems.Kind) bool {
	return slices.Contains([]problems.Kind{problems.NodeSilent, problems.NodeCutOff, problems.NodeGone, problems.NoMajority, problems.CallsWaiting, problems.StoreAway}, k)
}

// Told checks that the service named each fault in time and in the right words, and nothing that
// was not so. It returns how.
func Told(heard []Heard, causes ...Cause) (how []Telling, found []Violation) {
	var f findings
	for _, c := range causes {
		var named Telling
		var said, wrong []string
		for _, h := range heard {
			if h.From > c.To || h.To < c.From || (min(h.Began, h.From) < c.From && !slices.Contains(c.Kinds, h.Kind)) {
				continue // what began before is of the fault before
			}
			text := string(h.Kind) + " (" + h.What + ")"
			said = append(said, text)
			switch {
			case slices.Contains(c.Kinds, h.Kind):
				if named.After == 0 && matches(c.Says, h.What) && matches(c.Do, h.Do) {
					named = Telling{max(h.From-c.From, time.Millisecond), h.What, h.Do, h.To - c.From, h.Outcome}
				}
			case h.Kind == problems.CallsFailing && (len(c.Kinds) > 0 || c.Busy): // any fault or a busy machine can make calls fail
			case !Slowness(h.Kind) && !slices.Contains(c.Brings, h.Kind) && (!c.Busy || !followsFromSilence(h.Kind)):
				wrong = append(wrong, text)
			}
		}

		if len(c.Kinds) > 0 && named.After == 0 {
			f.report(Named, c.Name, "between %v and %v the service reports %s, want one of %s with the description %q and the remedy %q", c.From, c.To, orNothing(said), c.Kinds, c.Says, c.Do)
		}
		if c.Within > 0 && named.After > c.Within && !c.Repeated {
			f.report(Named, c.Name, "the service reports it after %v, want at most %v: %s", named.After, c.Within, named.What)
		}
		if len(wrong) > 0 && !c.Repeated {
			f.report(Named, c.Name, "between %v and %v the service also reports %s, which is false", c.From, c.To, strings.Join(wrong, ", "))
		}
		how = append(how, named)
	}
	return how, f.result()
}

func matches(pattern, text string) bool { return regexp.MustCompile(pattern).MatchString(text) }

func orNothing(said []string) string {
	if len(said) == 0 {
		return "nothing"
	}
	return strings.Join(said, ", ")
}
