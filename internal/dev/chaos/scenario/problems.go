package scenario

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/check"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/nemesis"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/report"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/problems"
)

const (
	// askEvery is the time between two questions for what is wrong.
	askEvery = 500 * time.Millisecond
	// sameWithin is how far apart two nodes may see one problem begin.
	sameWithin = 10 * time.Second
)

// telling is a target that says what is wrong with it, as all of its tasks see it.
type telling interface {
	Problems(ctx context.Context) problems.List
}

// operated is a target that takes commands as an operator types them.
type operated interface {
	Operate(ctx context.Context, command string) error
}

// operator asks a service what is wrong, and does what it advises.
type operator struct {
	target chaos.Target
	now    func() time.Duration
	log    *slog.Logger

	// typed are the problems whose commands were typed, and which are not over.
	typed []problems.Problem

	mu    sync.Mutex
	heard []check.Heard
	paces []pace
	// fault is the one that is under way.
	fault nemesis.Done
	// open is what the service named when it was asked last, which was at asked.
	open  []string
	asked time.Duration
	found []check.Violation
}

// onFaultStart records that a fault has started.
func (o *operator) onFaultStart(f nemesis.Done) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.fault = f
}

// run asks until ctx ends.
func (o *operator) run(ctx context.Context) {
	t, ok := o.target.(telling)
	if !ok {
		return
	}
	for wait.Sleep(ctx, askEvery) {
		asked := o.now()
		measured := pace{asked, slowness()}
		list, at := t.Problems(ctx), o.now()
		var open []string
		for _, p := range list.Problems {
			o.recordProblem(p, at, true)
			o.applyRemedy(ctx, p)
			if !check.Slowness(p.Kind) {
				open = append(open, string(p.Kind)+" ("+p.What+")")
			}
		}

		for _, p := range list.Past {
			o.recordProblem(p, at, false)
		}
		o.undoDrains(ctx, list.Problems)
		o.mu.Lock()
		o.open, o.asked, o.paces = open, asked, append(o.paces, measured)
		o.mu.Unlock()
	}
}

// overWithin is how long after the end of a fault the service may go on to name problems.
const overWithin = time.Minute

// awaitNoProblems waits until the service reports no problems.
func (o *operator) awaitNoProblems(ctx context.Context) {
	if _, ok := o.target.(telling); !ok {
		return
	}
	began := o.now()
	for wait.Sleep(ctx, askEvery/5) {
		o.mu.Lock()
		open, fresh := o.open, o.asked > began
		late := fresh && len(open) > 0 && o.now()-began > overWithin
		if late {
			o.found = append(o.found, check.Violation{Rule: check.Named, About: string(o.fault.Kind), Text: fmt.Sprintf("%v after the fault, the service still reports %s", overWithin, strings.Join(open, ", "))})
		}
		o.mu.Unlock()
		if late || (fresh && len(open) == 0) {
			return
		}
	}
}

func (o *operator) recordProblem(p problems.Problem, at time.Duration, open bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	same := func(h check.Heard) bool { // two nodes do not see it at one time, and only one may tell an id
		return h.Kind == p.Kind && h.ForStrangers().About == p.ForStrangers().About && h.Since.Sub(p.Since).Abs() < sameWithin
	}
	i := slices.IndexFunc(o.heard, same)
	switch {
	case i < 0:
		o.log.Info("named", slog.String("problem", string(p.Kind)), slog.String("what", p.What), slog.String("do", p.Do), slog.Any("ended", p.Ended), slog.Duration("at", at))
		o.heard = append(o.heard, check.Heard{Problem: p, Began: at - time.Since(p.Since), From: at, To: at})
	case open:
		o.heard[i].Problem, o.heard[i].To = p, at
	default:
		o.heard[i].Outcome = p.Outcome
	}
}

// applyRemedy runs the command that a problem recommends, if the current fault explains the problem. It runs at most
// one command for each subject.
func (o *operator) applyRemedy(ctx context.Context, p problems.Problem) {
	o.mu.Lock()
	fault := o.fault
	o.mu.Unlock()
	n, ok := nemesis.NamingOf(fault.Kind)
	other := fault.On != "" && !strings.Contains(fault.On, p.About) // it will end by itself
	if !ok || other || !strings.HasPrefix(p.Do, "holdfast ") || !slices.Contains(n.Kinds, p.Kind) || slices.ContainsFunc(o.typed, func(t problems.Problem) bool { return t.About == p.About }) {
		return
	}
	o.typed = append(o.typed, p)
	if err := o.runCommand(ctx, p.Do); err != nil && !o.hasDied(ctx, p.About) {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.found = append(o.found, check.Violation{Rule: check.Named, About: string(fault.Kind), Text: "the command in the remedy has failed: " + err.Error()})
	}
}

// hasDied reports whether the service lists the death of a node. The cluster may down a starved node before the command
// that would drain it arrives.
func (o *operator) hasDied(ctx context.Context, node string) bool {
	t, ok := o.target.(telling)
	if !ok {
		return false
	}
	list := t.Problems(ctx)
	return slices.ContainsFunc(slices.Concat(list.Problems, list.Past), func(p problems.Problem) bool {
		return p.Kind == problems.NodeGone && p.About == node
	})
}

// undoDrains uncordons nodes that were drained because of a problem that is now resolved.
func (o *operator) undoDrains(ctx context.Context, open []problems.Problem) {
	o.typed = slices.DeleteFunc(o.typed, func(t problems.Problem) bool {
		if slices.ContainsFunc(open, func(p problems.Problem) bool { return p.Kind == t.Kind && p.About == t.About }) {
			return false
		}
		if !strings.HasPrefix(t.Do, "holdfast drain ") {
			return true
		}
		if err := o.runCommand(ctx, "holdfast uncordon "+t.About); err != nil {
			o.log.WarnContext(ctx, "uncordoning a node failed", slog.Any("error", err)) // it may have ended
		}
		return true
	})
}

func (o *operator) runCommand(ctx context.Context, command string) error {
	t, ok := o.target.(operated)
	if !ok {
		return fmt.Errorf("target %s does not support admin commands", o.target.Name())
	}
	o.log.InfoContext(ctx, "typing", slog.String("command", command))
	return t.Operate(ctx, command)
}

// shouldRepeat reports whether a fault must be repeated to distinguish a wrong report from a side effect of load.
func (o *operator) shouldRepeat(f nemesis.Done) bool {
	if _, ok := o.target.(telling); !ok {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	again := isInconclusive(o.heard, o.causes([]report.Fault{{Done: f}})[0])
	if again {
		o.log.Warn("repeating a fault because of a late or extra report", slog.Int("n", f.N), slog.String("kind", string(f.Kind)))
	}
	return again
}

// isInconclusive reports whether the only findings for a fault are late or extra reports, which the load of the
// machine can cause too.
func isInconclusive(heard []check.Heard, c check.Cause) bool {
	_, all := check.Told(heard, c)
	c.Repeated = true
	_, certain := check.Told(heard, c)
	return len(all) > 0 && len(certain) == 0
}

// causes are the faults of a run, with what should be said of them, and last the time before the first.
func (o *operator) causes(faults []report.Fault) []check.Cause {
	if len(faults) == 0 {
		return nil
	}
	first := faults[0].From
	all := make([]check.Cause, len(faults)+1)
	all[len(faults)] = check.Cause{Name: "nothing", To: first, Busy: slowestPace(o.paces, 0, first) > busy}
	for i, f := range faults {
		trait, _ := nemesis.TraitOf(f.Kind)
		n, named := nemesis.NamingOf(f.Kind)
		all[i] = check.Cause{Name: fmt.Sprintf("fault %d, %s", f.N, f.Kind), From: f.From, To: f.Settled, Kinds: n.Kinds, Says: n.Says, Do: n.Do, Brings: n.Brings}
		all[i].Within = time.Duration(float64(n.Within) * meanPace(o.paces, f.From, f.From+n.Within))
		all[i].Busy, all[i].Repeated = slowestPace(o.paces, f.From, f.Settled) > busy, f.Repeated
		if f.Missed != "" || f.Settled == 0 || (!named && !trait.Planned) {
			all[i] = check.Cause{Name: all[i].Name, From: math.MaxInt64, To: -1} // nothing is expected
		}
	}
	return all
}
