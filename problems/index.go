package problems

// index finds a problem in a list without comparing it with all the others.
type index struct {
	list  []Problem
	taken []bool
	// exact has the positions of the problems by subject. unredacted has those with an entity ID by redacted subject.
	exact, unredacted map[subject][]int
}

type subject struct {
	kind  Kind
	about string
}

// newIndex returns an index that takes over list.
func newIndex(list []Problem) *index {
	x := &index{list: list[:0], exact: make(map[subject][]int, cap(list)), unredacted: map[subject][]int{}}
	for _, p := range list {
		x.add(p)
	}
	return x
}

func (x *index) add(p Problem) {
	x.list, x.taken = append(x.list, p), append(x.taken, false)
	x.register(len(x.list) - 1)
}

// replace overwrites the problem at position i. One of the two may be redacted.
func (x *index) replace(i int, p Problem) {
	moved := p.About != x.list[i].About
	x.list[i] = p
	if moved {
		x.register(i)
	}
}

func (x *index) register(i int) {
	p := &x.list[i]
	own, redacted := subject{p.Kind, p.About}, subject{p.Kind, p.redactedAbout()}

	x.exact[own] = append(x.exact[own], i)
	if redacted != own {
		x.unredacted[redacted] = append(x.unredacted[redacted], i)
	}
}

// find returns the position of the same problem as p, or -1. It skips taken problems.
func (x *index) find(p *Problem) int { return x.findFunc(p, p.isSame) }

// findFunc is like find, for a condition that implies the same problem. It prefers an equal subject.
func (x *index) findFunc(p *Problem, matches func(*Problem) bool) int {
	own, redacted := subject{p.Kind, p.About}, subject{p.Kind, p.redactedAbout()}
	for _, positions := range [...][]int{x.exact[own], x.exact[redacted], x.unredacted[own]} {
		for _, i := range positions {
			if !x.taken[i] && matches(&x.list[i]) {
				return i
			}
		}
	}
	return -1
}

// untaken returns the problems that are not taken.
func (x *index) untaken() (out []Problem) {
	for i, p := range x.list {
		if !x.taken[i] {
			out = append(out, p)
		}
	}
	return out
}
