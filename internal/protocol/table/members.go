package table

import (
	"cmp"
	"slices"

	"github.com/holdfast-go/holdfast/cluster/member"
)

// members indexes the members by ID and by address. Updates use a search instead of sorting
// again, because every node of a large cluster applies every membership change.
type members struct {
	byID    map[member.NodeID]member.Member
	ordered []member.Member
	shared  bool // ordered was handed out
}

func compareMembers(a, b member.Member) int {
	return cmp.Or(member.CompareAddr(a.Addr, b.Addr), member.CompareAge(a, b))
}

// list returns the members in address order. The returned slice never changes.
func (ms *members) list() []member.Member {
	ms.shared = true
	return slices.Clip(ms.ordered)
}

// withAddress returns the members whose address compares equal to addr.
func (ms *members) withAddress(addr string) []member.Member {
	from, _ := slices.BinarySearchFunc(ms.ordered, addr, func(m member.Member, a string) int { return member.CompareAddr(m.Addr, a) })
	to := from
	for to < len(ms.ordered) && member.CompareAddr(ms.ordered[to].Addr, addr) == 0 {
		to++
	}
	return ms.ordered[from:to]
}

// put adds a member, or replaces the one of the same id.
func (ms *members) put(m member.Member) {
	old, replaced := ms.byID[m.ID]
	ms.byID[m.ID] = m
	ms.copyIfShared()
	if replaced {
		i, found := slices.BinarySearchFunc(ms.ordered, old, compareMembers)
		if found && compareMembers(old, m) == 0 {
			ms.ordered[i] = m
			return
		}
		ms.drop(old)
	}
	i, _ := slices.BinarySearchFunc(ms.ordered, m, compareMembers)
	ms.ordered = slices.Insert(ms.ordered, i, m)
}

func (ms *members) remove(m member.Member) {
	if old, ok := ms.byID[m.ID]; ok {
		delete(ms.byID, m.ID)
		ms.copyIfShared()
		ms.drop(old)
	}
}

func (ms *members) drop(m member.Member) {
	if i, found := slices.BinarySearchFunc(ms.ordered, m, compareMembers); found {
		ms.ordered = slices.Delete(ms.ordered, i, i+1)
	}
}

func (ms *members) copyIfShared() {
	if ms.shared {
		ms.ordered, ms.shared = slices.Clone(ms.ordered), false
	}
}
