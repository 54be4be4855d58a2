// Package findtest simulates inconsistent discovery results for nodes that start together. This happens
// during the first seconds on ECS, where the API is eventually consistent and DNS returns at most eight
// random addresses.
package findtest

import "math/rand/v2"

// View is one way in which answers differ.
type View struct {
	Name string
	// sees reports whether the caller, who asks for the call-th time, from 1, sees a
	// node. draws are the same for the same seed and caller.
	sees func(draws *rand.Rand, caller, call, node int) bool
}

// Views are all of them.
func Views() []View {
	return []View{
		{"two halves that know nothing of each other", func(_ *rand.Rand, caller, _, node int) bool { return node%2 == caller%2 }},
		{"a few others, always the same", func(draws *rand.Rand, caller, _, node int) bool { return draws.IntN(4) == 0 || node == caller }},
		{"others each time, oneself perhaps not", func(draws *rand.Rand, _, call, _ int) bool {
			salt := draws.Uint64()
			return rand.New(rand.NewPCG(salt, uint64(call))).IntN(2) == 0
		}},
		{"all but the lowest, which is known to itself alone", func(_ *rand.Rand, caller, _, node int) bool { return node > 0 || caller == 0 }},
		{"nobody at first, then all", func(_ *rand.Rand, caller, call, _ int) bool { return call > 1+caller%4 }},
	}
}

// Visible returns what a caller sees of nodes at its call-th question, from 1.
func (v View) Visible(seed uint64, nodes, caller, call int) []bool {
	draws := rand.New(rand.NewPCG(seed, uint64(caller)))
	all := make([]bool, nodes)
	for n := range all {
		all[n] = v.sees(draws, caller, call, n)
	}
	return all
}

// Everything is what all see when answers do not differ any more.
func Everything(nodes int) []bool {
	all := make([]bool, nodes)
	for n := range all {
		all[n] = true
	}
	return all
}
