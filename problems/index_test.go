package problems

import (
	"fmt"
	"testing"
)

func entityProblems(from, to int) (list []Problem) {
	for i := from; i < to; i++ {
		list = append(list, Problem{Kind: "stuck", Scope: Entity, About: fmt.Sprint("cart/", i)})
	}
	return list
}

// The cost of a lookup does not depend on the length of the list, even if some problems are redacted.
func TestIndexComparesOnlyCandidates(t *testing.T) {
	order := Problem{Kind: "stuck", Scope: Entity, About: "order/1"}
	x := newIndex(append(entityProblems(0, 2000), order.ForStrangers()))
	cart, unknown := x.list[1500], entityProblems(2000, 2001)[0]

	for want, p := range map[int]Problem{1500: cart, 0: cart.ForStrangers(), 2000: order, -1: unknown} {
		compared := 0
		got := x.findFunc(&p, func(have *Problem) bool { compared++; return p.isSame(have) })
		if got != want || compared > 1 {
			t.Errorf("%s: got position %d after %d comparisons, want %d after at most one", p.About, got, compared, want)
		}
	}
}

func BenchmarkMerge(b *testing.B) {
	for _, n := range []int{200, 2000} {
		left, right := List{Problems: entityProblems(0, n)}, List{Problems: entityProblems(n/2, n+n/2)}
		right.Past = []Problem{left.Problems[0].ForStrangers()}

		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				left.Merge(right)
			}
		})
	}
}
