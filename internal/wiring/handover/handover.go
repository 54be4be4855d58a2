// Package handover tracks the attempts of workflow Steps that still run on a node after their shard has
// moved or their entity has stopped. Package workflow adds them to a [Set]. The node reads the Set to delay
// its shutdown, to protect its ECS task and to report its status.
package handover

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"
)

// Step describes an attempt that has outlived its shard.
type Step struct {
	// Type and ID identify the workflow.
	Type, ID string
	// Name is the name that was passed to workflow.Step.
	Name string
	// Attempt is the number of the attempt, starting at 1.
	Attempt int
	// Started is when the attempt started.
	Started time.Time
}

// String returns the workflow and the name of the step.
func (s Step) String() string { return fmt.Sprintf("%s/%s %q", s.Type, s.ID, s.Name) }

// Set holds the attempts of one workflow type on one node. The zero Set is empty and ready to use. A Set
// is safe for concurrent use.
type Set struct {
	mu sync.Mutex
	// steps maps each attempt to the function that interrupts it.
	steps  map[*Step]func()
	closed bool
}

// Holder is implemented by a workflow type that is bound to a node.
type Holder interface {
	// HandedOver returns nil if the node does not run the type.
	HandedOver() *Set
}

// An OutputSharer is a bound workflow type. All such types of a node share one memory limit for the output of their
// steps. E is sharding.Entity, which this package cannot import.
type OutputSharer[E any] interface{ ShareOutputMemory(with E) }

// Add adds an attempt. It returns false after Interrupt. interrupt must not block or use the Set.
func (s *Set) Add(step *Step, interrupt func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	if s.steps == nil {
		s.steps = map[*Step]func(){}
	}
	s.steps[step] = interrupt
	return true
}

// Remove removes an attempt, if it is present.
func (s *Set) Remove(step *Step) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.steps, step)
}

// Closed reports whether Interrupt has been called.
func (s *Set) Closed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// Sets holds the Sets of all workflow types on a node.
type Sets []*Set

// Len returns the number of attempts.
func (all Sets) Len() (n int) {
	for _, s := range all {
		s.mu.Lock()
		n += len(s.steps)
		s.mu.Unlock()
	}
	return n
}

// Oldest returns at most limit attempts, oldest first, and the number of all attempts.
func (all Sets) Oldest(limit int) (steps []Step, total int) {
	for _, s := range all {
		s.mu.Lock()
		for step := range s.steps {
			steps = append(steps, *step)
		}
		s.mu.Unlock()
	}
	slices.SortFunc(steps, func(a, b Step) int {
		return cmp.Or(a.Started.Compare(b.Started), cmp.Compare(a.Type, b.Type), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Name, b.Name))
	})
	return steps[:min(limit, len(steps))], len(steps)
}

// Interrupt cancels all attempts and prevents further ones from being added. An attempt stays in its Set
// until its workflow has received its last checkpoint. Interrupt reports whether this was the first call.
func (all Sets) Interrupt() (first bool) {
	for _, s := range all {
		s.mu.Lock()
		first, s.closed = first || !s.closed, true
		for _, interrupt := range s.steps {
			interrupt()
		}
		s.mu.Unlock()
	}
	return first
}
