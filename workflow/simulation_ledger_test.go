package workflow_test

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast"
)

var errPlanned = errors.New("planned failure")

type simAttempt struct {
	span
	node    *holdfast.Node
	limited bool
	err     error
}

// simLedger records the attempts of a simulation, and reports any attempt that should not have started.
type simLedger struct {
	fail func(format string, args ...any)

	mu       sync.Mutex
	attempts map[int][]*simAttempt
	// died has the time at which a process was killed, or was stopped with no node to take over.
	died map[*holdfast.Node]time.Time
	// disturbed has the periods in which a result may have been impossible to store.
	disturbed []span
	// active is when an attempt last started or returned.
	active  time.Time
	repeats int
}

func newSimLedger(fail func(string, ...any)) *simLedger {
	return &simLedger{fail: fail, attempts: map[int][]*simAttempt{}, died: map[*holdfast.Node]time.Time{}}
}

// attempt records a call of f.
func (l *simLedger) attempt(ctx context.Context, id string, op simOp, f func() error) error {
	a := &simAttempt{span: span{began: time.Now()}, node: holdfast.NodeOf(ctx), limited: op.Limit}
	failures := l.begin(id, op, a)
	err := f()
	if err != nil {
		err = cmp.Or(context.Cause(ctx), err)
	} else if failures < op.Fails {
		err = errPlanned
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	a.ended, a.err, l.active = time.Now(), err, time.Now()
	return err
}

// begin checks a new attempt, and returns the number of the step's planned failures so far.
func (l *simLedger) begin(id string, op simOp, a *simAttempt) (failures int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, dead := l.died[a.node]; dead { // the goroutines of a killed process continue for a while
		return 0
	}

	earlier := l.attempts[op.ID]
	l.attempts[op.ID], l.active = append(earlier, a), a.began
	for i, e := range earlier {
		switch {
		case errors.Is(e.err, errPlanned):
			failures++
		case i < len(earlier)-1:
		case l.lostWithProcess(e):
			l.repeats++
		default:
			l.fail("%s: %s %d runs again without a reason; the previous attempt ran from %s to %s and returned %v",
				id, op.Kind, op.ID, e.began.Format("4:05.000"), e.ended.Format("4:05.000"), e.err)
		}
	}

	if op.ID < 0 && len(earlier) == 0 && len(l.attempts[-op.ID]) > 0 {
		l.fail("%s: step %d was added to a branch that had finished", id, op.ID)
	}
	holders := 0
	for _, all := range l.attempts {
		for _, e := range all {
			if e.limited && e.ended.IsZero() && l.died[e.node].IsZero() {
				holders++
			}
		}
	}

	if holders > simSlots {
		l.fail("got %d attempts with a slot, want at most %d", holders, simSlots)
	}
	return failures
}

// lostWithProcess reports whether the process of an attempt died before it could store the result.
func (l *simLedger) lostWithProcess(a *simAttempt) bool {
	died, ok := l.died[a.node]
	if !ok || a.ended.IsZero() || !a.ended.Before(died) {
		return ok
	}
	storedBy := a.ended.Add(time.Second)
	for _, d := range l.disturbed {
		if d.began.Before(storedBy) && d.ended.After(storedBy) {
			storedBy = d.ended
		}
	}
	return a.err == nil && died.Before(storedBy)
}

// disturb records a fault of duration d, and the time to recover from it.
func (l *simLedger) disturb(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.disturbed = append(l.disturbed, span{time.Now(), time.Now().Add(d + 7*time.Second)})
}

func (l *simLedger) kill(n *holdfast.Node) {
	l.disturb(5 * time.Second)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.died[n] = time.Now()
}

func (l *simLedger) idle() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.active)
}
