package table

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
)

func TestMemberListsAreOrderedAndImmutable(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	ms := members{byID: map[member.NodeID]member.Member{}}
	type given struct{ list, copied []member.Member }
	var lists []given
	for i := range 2000 {
		m := member.Member{
			Node:     member.Node{ID: member.NodeID(fmt.Sprintf("n%d", rnd.IntN(60))), Addr: fmt.Sprintf("10.0.0.%d:1", rnd.IntN(40))},
			JoinedAt: uint64(i), Status: member.Status(1 + rnd.IntN(4)),
		}
		if rnd.IntN(3) == 0 {
			ms.remove(m)
		} else {
			ms.put(m)
		}

		if rnd.IntN(4) == 0 {
			list := ms.list()
			lists = append(lists, given{list, slices.Clone(list)})
			want := slices.SortedFunc(maps.Values(ms.byID), compareMembers)
			if !slices.EqualFunc(list, want, func(a, b member.Member) bool { return reflect.DeepEqual(a, b) }) {
				t.Fatalf("after %d changes: got %v, want %v", i+1, list, want)
			}
			for _, m := range want {
				if !slices.ContainsFunc(ms.withAddress(m.Addr), func(o member.Member) bool { return o.ID == m.ID }) {
					t.Fatalf("after %d changes: %s is not found at %s", i+1, m.ID, m.Addr)
				}
			}
		}
	}

	for i, l := range lists {
		if !reflect.DeepEqual(l.list, l.copied) {
			t.Fatalf("list %d changed after it was given away", i)
		}
	}
}
