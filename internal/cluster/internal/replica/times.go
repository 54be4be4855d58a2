package replica

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// maxApplyTimes limits how many table changes have their time recorded.
const maxApplyTimes = 8192

// Times records when this node applied the latest table changes. The age of a row follows
// from the index of its last change.
type Times struct {
	list []applyTime // in order
	base applyTime   // the last change that is no longer in the list
}

type applyTime struct {
	index uint64
	at    time.Time
}

// reset clears the list after the whole table was replaced.
func (m *Times) reset(index uint64, at time.Time) {
	m.list, m.base = nil, applyTime{index, at}
}

func (m *Times) add(index uint64, at time.Time) {
	if len(m.list) == maxApplyTimes {
		m.base = m.list[maxApplyTimes/2-1]
		m.list = slices.Delete(m.list, 0, maxApplyTimes/2)
	}
	m.list = append(m.list, applyTime{index, at})
}

// After returns the index of the first change after at; later changes have higher indexes. It
// returns 0 if the whole table arrived after at, so that all its rows count as changed.
func (m *Times) After(at time.Time) uint64 {
	if m.base.at.After(at) {
		return 0
	}
	return m.Since(at)
}

// Since returns the index of the first change that this node has certainly applied after at.
func (m *Times) Since(at time.Time) uint64 {
	for _, x := range m.list {
		if x.at.After(at) {
			return x.index
		}
	}
	return math.MaxUint64
}

// At returns when this node applied the command at index. If atLeast is true, it applied it at
// that time or earlier.
func (m *Times) At(index uint64) (at time.Time, atLeast bool) {
	if index <= m.base.index {
		return m.base.at, true
	}
	i, _ := slices.BinarySearchFunc(m.list, index, func(a applyTime, index uint64) int { return cmp.Compare(a.index, index) })
	if i == len(m.list) {
		return time.Time{}, false
	}
	return m.list[i].at, false
}

// Applied returns the time by which this node had applied the command at index.
func (m *Times) Applied(index uint64) time.Time {
	at, _ := m.At(index)
	return at
}
