package replica

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
	"github.com/holdfast-go/holdfast/internal/wire"
)

// An Observer is notified of changes to the table. Its methods are called with the replica's lock held.
type Observer interface {
	TableReset(s table.Snapshot)
	TableChanged(d table.Delta)
}

// tailLen limits the committed entries kept for members that lag behind. A member that
// lags further gets the whole table.
const tailLen = 4096

// pushBytes is the size after which Since adds no further entry. A member holds its lock while it applies a push,
// and cannot renew its session during that time.
const pushBytes = 128 << 10

// A Replica is this node's copy of the table. On a voter, committed commands arrive
// twice: through raft, and earlier through the leader's push, because a raft follower
// learns of a commit only with the next AppendEntries, up to 100 ms later. The first to
// arrive is applied. Both are prefixes of the same log, so the higher index is always
// the newer table.
type Replica struct {
	mu         sync.Mutex
	generation uint64 // this node's generation; entries of others are ignored
	table      *table.Table
	tail       []wire.Entry
	tailPrev   uint64 // index of the command before tail[0]
	changed    chan struct{}
	observers  []Observer

	times       Times
	unpublished *changes // only set while commands are applied

	view   atomic.Pointer[member.View]
	leader atomic.Pointer[Leader]
}

// Leader is the last leader that this node has heard of.
type Leader struct {
	Node member.Node
	Term uint64
	// Last is the leader that did not respond. It is set when Node is empty.
	Last member.Node
}

// New returns an empty replica.
func New() *Replica {
	r := &Replica{table: table.New(), changed: make(chan struct{})}
	r.view.Store(&member.View{})
	r.leader.Store(&Leader{})
	return r
}

// Begin starts to follow a generation, whose indexes start at 0 again. The view keeps the known
// members until the new table arrives.
func (r *Replica) Begin(generation uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.generation = generation
	r.table, r.tail, r.tailPrev = table.New(), nil, 0
	r.times.reset(0, time.Now())
	r.leader.Store(&Leader{})
	r.publishView(false)
	r.broadcast()
}

// Observe registers o and sends it the current table.
func (r *Replica) Observe(o Observer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.observers = append(r.observers, o)
	o.TableReset(r.table.Snapshot())
}

// apply applies one committed command of a generation, unless it is applied already.
func (r *Replica) apply(generation, index uint64, raw []byte) Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	if generation != r.generation {
		return Result{err: fmt.Errorf("cluster: this node left generation %d", generation)}
	}
	defer r.publishChanges()
	return r.applyLocked(index, raw)
}

// changes are table changes that are not reported to the observers yet.
type changes struct {
	reset   bool // a command changed more than deltas can express
	members bool
	deltas  []table.Delta
}

// publishChanges reports what applyLocked changed. All commands of a push share one
// view, because a view copies all members.
func (r *Replica) publishChanges() {
	c := r.unpublished
	if c == nil {
		return
	}
	r.unpublished = nil
	if c.reset || len(c.deltas) > 0 {
		r.publishView(c.reset || c.members)
	}

	for _, o := range r.observers {
		if c.reset {
			o.TableReset(r.table.Snapshot())
			continue
		}
		for _, d := range c.deltas {
			o.TableChanged(d)
		}
	}
	r.broadcast()
}

// applyLocked applies a command that is newer than the table. The caller holds the lock, and calls
// publishChanges before it releases it.
func (r *Replica) applyLocked(index uint64, raw []byte) Result {
	if index <= r.table.Index {
		return Result{}
	}
	prev := r.table.Index
	cmd, err := wire.DecodeCommand(raw)
	if err != nil {
		// All replicas of this release skip this command and advance their index.
		r.table.Index = index
		r.appendTail(prev, index, raw)
		return Result{err: err}
	}

	generation := r.table.Generation
	delta, err := r.table.Apply(index, cmd)
	r.appendTail(prev, index, raw)
	if len(delta.Shards) > 0 {
		r.times.add(index, time.Now())
	}
	if r.unpublished == nil {
		r.unpublished = &changes{}
	}

	c := r.unpublished
	switch {
	case r.table.Generation != generation, r.table.Resized == index: // a delta can express neither
		c.reset, c.deltas = true, nil
	case !c.reset && len(delta.Members)+len(delta.Shards) > 0:
		c.deltas = append(c.deltas, delta)
	}
	c.members = c.members || len(delta.Members) > 0
	return Result{delta: delta, err: err}
}

// Replay applies a command of the log to a table that has no observers.
func Replay(t *table.Table, index uint64, raw []byte) {
	cmd, err := wire.DecodeCommand(raw)
	if err != nil {
		t.Index = index
		return
	}
	// An invalid command changes nothing, here and on every replica.
	_, _ = t.Apply(index, cmd)
}

// appendTail keeps a command for members that lag behind.
func (r *Replica) appendTail(prev, index uint64, raw []byte) {
	if len(r.tail) == 0 {
		r.tailPrev = prev
	}
	r.tail = append(r.tail, wire.Entry{Index: index, Command: raw})
	if over := len(r.tail) - tailLen; over >= tailLen/4 {
		r.tailPrev = r.tail[over-1].Index
		r.tail = slices.Clone(r.tail[over:])
	}
}

// restore replaces the table with a newer snapshot, and ignores an older one.
func (r *Replica) restore(generation uint64, s table.Snapshot) error {
	t, err := table.FromSnapshot(s)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if generation != r.generation || s.Index <= r.table.Index {
		return nil
	}

	r.table, r.tail, r.tailPrev = t, nil, s.Index
	r.times.reset(s.Index, time.Now())
	r.publishView(true)
	for _, o := range r.observers {
		o.TableReset(s)
	}
	r.broadcast()
	return nil
}

// Push applies a leader's push and returns the index reached.
func (r *Replica) Push(p wire.Push) (uint64, error) {
	if p.Table != nil {
		if err := r.restore(p.Generation, *p.Table); err != nil {
			return 0, err
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if p.Generation != r.generation {
		return 0, fmt.Errorf("cluster: push of generation %d, this node follows %d", p.Generation, r.generation)
	}
	if len(p.Entries) > 0 && p.Prev > r.table.Index {
		return r.table.Index, nil // a gap: the leader resends from the returned index
	}
	defer r.publishChanges()

	for _, e := range p.Entries {
		r.applyLocked(e.Index, e.Command)
	}
	return r.table.Index, nil
}

// Since returns the entries after index for a member. It returns a snapshot instead if the entries
// are no longer kept.
func (r *Replica) Since(index uint64, limit int) (prev uint64, entries []wire.Entry, snap *table.Snapshot) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if index >= r.table.Index {
		return index, nil, nil
	}
	if index < r.tailPrev || len(r.tail) == 0 {
		s := r.table.Snapshot()
		return 0, nil, &s
	}

	i, _ := slices.BinarySearchFunc(r.tail, index+1, func(e wire.Entry, target uint64) int {
		switch {
		case e.Index < target:
			return -1
		case e.Index > target:
			return 1
		}
		return 0
	})
	end := i
	for size := 0; end < min(len(r.tail), i+limit) && size < pushBytes; end++ {
		size += len(r.tail[end].Command)
	}
	return index, slices.Clone(r.tail[i:end]), nil
}

// publishView stores a new view. members reports whether the members have changed.
func (r *Replica) publishView(members bool) {
	old := r.view.Load()
	v := &member.View{Generation: r.table.Generation, Index: r.table.Index, Leader: r.leader.Load().Node.ID, Members: old.Members}
	if members {
		v.Members = r.table.Members()
	}
	r.view.Store(v)
}

// broadcast wakes all goroutines that wait for a change.
func (r *Replica) broadcast() {
	close(r.changed)
	r.changed = make(chan struct{})
}

// SetLeader records the leader of a term and reports whether that is new. Earlier terms
// are ignored.
func (r *Replica) SetLeader(n member.Node, term uint64) (changed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	have := r.leader.Load()
	if !protocol.IsNews(have.Node, have.Term, n, term) {
		return false
	}
	r.leader.Store(&Leader{Node: n, Term: term})
	r.publishView(false)
	r.broadcast()
	return true
}

// ForgetLeader clears the leader if it is n, which did not respond.
func (r *Replica) ForgetLeader(n member.Node) {
	if have := r.leader.Load(); have.Node == n {
		r.leader.CompareAndSwap(have, &Leader{Term: have.Term, Last: n})
	}
}

// Leader returns the last leader that this node has heard of. It takes no lock.
func (r *Replica) Leader() Leader { return *r.leader.Load() }

// View returns the current members. It takes no lock.
func (r *Replica) View() *member.View { return r.view.Load() }

// Times returns when the latest commands were applied. The result may be used only inside Read.
func (r *Replica) Times() *Times { return &r.times }

// Wake wakes all goroutines that wait for a change, so that they check their conditions again.
func (r *Replica) Wake() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.broadcast()
}

// Read calls f with the table under the lock. f must not keep the table, and may call only View, Leader
// and Times.
func (r *Replica) Read(f func(t *table.Table)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(r.table)
}

// Changed returns a channel that is closed at the next change.
func (r *Replica) Changed() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.changed
}

// Until waits until cond holds for the table or ctx is done. It calls cond under the lock.
func (r *Replica) Until(ctx context.Context, cond func(t *table.Table) bool) error {
	for {
		r.mu.Lock()
		ok, changed := cond(r.table), r.changed
		r.mu.Unlock()
		if ok {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Index returns the index of the last applied command.
func (r *Replica) Index() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.table.Index
}
