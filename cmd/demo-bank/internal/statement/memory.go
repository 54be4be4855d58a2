package statement

import (
	"context"
	"slices"
	"sync"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/persistence/projection"
)

// Memory keeps lines in memory, for use with an in-memory journal.
type Memory struct {
	mu       sync.RWMutex
	accounts map[string]*lines
}

type lines struct {
	all  []bank.Line
	seen uint64
}

// applyEvent applies an event to the view, and ignores duplicates.
func (v *Memory) applyEvent(_ context.Context, _ projection.NoTx, e projection.Envelope[bank.Event]) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	a := v.accounts[e.Entity]
	if a == nil {
		a = &lines{}
		v.accounts[e.Entity] = a
	}
	if e.Seq <= a.seen {
		return nil
	}

	a.seen = e.Seq
	switch p := e.Event.(type) {
	case bank.Posted:
		a.all = append(a.all, bank.Line{Sequence: e.Seq, Posted: p, Time: e.Time})
	case bank.Commented:
		if i, ok := a.find(p.Of); ok {
			a.all[i].Comment = p.Text
		}
	}
	return nil
}

// find returns the index at which the line with the sequence number is, or would be inserted.
func (l *lines) find(seq uint64) (int, bool) {
	return slices.BinarySearchFunc(l.all, seq, func(line bank.Line, seq uint64) int {
		switch {
		case line.Sequence < seq:
			return -1
		case line.Sequence > seq:
			return 1
		}
		return 0
	})
}

// Lines implements bank.View.
func (v *Memory) Lines(_ context.Context, account string, after uint64, limit int) ([]bank.Line, uint64, error) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	a := v.accounts[account]
	if a == nil {
		return nil, 0, nil
	}
	i, ok := a.find(after)
	if ok {
		i++
	}
	return slices.Clone(a.all[i:min(i+limit, len(a.all))]), a.seen, nil
}

// Find implements bank.View.
func (v *Memory) Find(_ context.Context, account, id string) (bank.Line, uint64, error) {
	v.mu.RLock()
	defer v.mu.RUnlock()
	a := v.accounts[account]
	if a == nil {
		return bank.Line{}, 0, nil
	}
	for _, l := range slices.Backward(a.all) {
		if l.ID == id {
			return l, a.seen, nil
		}
	}
	return bank.Line{}, a.seen, nil
}

// Close does nothing.
func (v *Memory) Close() error { return nil }
