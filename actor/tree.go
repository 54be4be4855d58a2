package actor

import "runtime"

// node is an actor's position in the tree. The links are intrusive and guarded by one
// lock per system. They cost an actor four words, and a parent nothing more.
type node struct {
	owner owner
	// parent is nil for the root only.
	parent *node
	// first is the newest child; next is the one spawned before.
	first, next, prev *node
}

// owner is the view that parents and children have of each other, independent of the
// message type.
type owner interface {
	stop()
	wake()
	// rejectsChildren reports whether the actor is stopping, is restarting or has stopped.
	rejectsChildren() bool
}

// link adds n below parent, unless parent is stopping or restarting.
func (s *System) link(parent, n *node) bool {
	s.tree.Lock()
	defer s.tree.Unlock()
	if s.closing || (parent.owner != nil && parent.owner.rejectsChildren()) {
		return false
	}
	n.parent = parent
	n.next = parent.first
	if n.next != nil {
		n.next.prev = n
	}
	parent.first = n
	s.actors.Add(1)
	return true
}

// unlink removes n, and wakes its parent when it was the last child.
func (s *System) unlink(n *node) {
	s.tree.Lock()
	parent := n.parent
	if n.prev != nil {
		n.prev.next = n.next
	} else {
		parent.first = n.next
	}

	if n.next != nil {
		n.next.prev = n.prev
	}
	n.next, n.prev = nil, nil
	s.actors.Add(-1)
	last := parent.first == nil
	if last && parent.owner == nil && s.closing {
		s.finishShutdown()
	}
	s.tree.Unlock()
	if last && parent.owner != nil {
		parent.owner.wake()
	}
}

func (s *System) isChildless(n *node) bool {
	s.tree.Lock()
	defer s.tree.Unlock()
	return n.first == nil
}

// stopChildren asks all children of n to stop, the newest first. n accepts no new ones
// at this point. It yields now and then, so that the goroutines of many children do not
// all exist at the same time.
func (s *System) stopChildren(n *node) {
	var owners []owner
	s.tree.Lock()
	for c := n.first; c != nil; c = c.next {
		owners = append(owners, c.owner)
	}
	s.tree.Unlock()
	for i, o := range owners {
		o.stop()
		if i%yieldEvery == yieldEvery-1 {
			runtime.Gosched()
		}
	}
}
