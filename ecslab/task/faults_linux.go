package task

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/lab/clock"
)

const (
	// links is the name of slow links for [vpc.VPC.Slow].
	links = "links"
	// endWithin is how long a process that was killed may take to be gone.
	endWithin = 5 * time.Second
	// squeezed is how much more memory a task may have than it uses.
	squeezed = 1.05
)

// Faults are what can be done to tasks that run, by their names. A name of none is not an error:
// tasks end at any time. Make it with [NewFaults], and give it to tasks by [Config.Faults].
type Faults struct {
	net  *vpc.VPC
	note func(fault, task string)

	// holding is held while processes are stopped for a while or go on.
	holding sync.Mutex

	mu      sync.Mutex
	running map[string]*Process
}

var (
	_ chaos.Killer      = (*Faults)(nil)
	_ chaos.Pauser      = (*Faults)(nil)
	_ chaos.Freezer     = (*Faults)(nil)
	_ chaos.Cutter      = (*Faults)(nil)
	_ chaos.Refuser     = (*Faults)(nil)
	_ chaos.Vanisher    = (*Faults)(nil)
	_ chaos.Slower      = (*Faults)(nil)
	_ chaos.ClockSetter = (*Faults)(nil)
	_ chaos.Starver     = (*Faults)(nil)
)

// NewFaults returns those of a VPC, where no task runs. note is told what is done to which task,
// and may be nil.
func NewFaults(network *vpc.VPC, note func(fault, task string)) *Faults {
	if note == nil {
		note = func(string, string) {}
	}
	return &Faults{net: network, note: note, running: map[string]*Process{}}
}

func (f *Faults) add(p *Process) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.running[p.cfg.Name] = p
}

func (f *Faults) remove(p *Process) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.running, p.cfg.Name)
}

// mark notes whether a task suffers from something that only [Faults.Heal] would end.
func (f *Faults) mark(p *Process, a chaos.Ability, suffers bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	p.suffers[a] = suffers
}

// markedTasks returns the names of tasks that were marked.
func (f *Faults) markedTasks(a chaos.Ability) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var names []string
	for name, p := range f.running {
		if p.suffers[a] {
			names = append(names, name)
		}
	}
	return names
}

// find returns the tasks that run of some names.
func (f *Faults) find(names ...string) []*Process {
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []*Process
	for _, name := range names {
		if p := f.running[name]; p != nil {
			all = append(all, p)
		}
	}
	return all
}

// forEachTask does something to tasks. What cannot be done to one that ends is not an error.
func (f *Faults) forEachTask(ctx context.Context, what string, names []string, do func(*Process) error) error {
	var errs []error
	for _, p := range f.find(names...) {
		f.note(what, p.cfg.Name)
		if err := do(p); err != nil && !p.awaitExitBriefly(ctx) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// awaitExitBriefly waits briefly for the process to exit, because a killed process does not exit immediately.
func (p *Process) awaitExitBriefly(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, endWithin)
	defer cancel()
	select {
	case <-p.done:
		return true
	case <-ctx.Done():
		return false
	}
}

// Cannot returns why tasks on this machine have not got an ability, nil when they have.
func Cannot(a chaos.Ability) error {
	switch a { //nolint:exhaustive // the others need nothing
	case chaos.Slowing:
		return vpc.MissingForDelay()
	case chaos.Clocks:
		return clock.Missing()
	case chaos.Freezing:
		_, _, err := controllerRoot("freezer")
		return err
	case chaos.Starving:
		return MissingForLimits()
	}
	return nil
}

// Heal ends all that was done to tasks, and all that is wrong with the network.
func (f *Faults) Heal(ctx context.Context) error {
	f.note("heal", "")
	return errors.Join(f.net.Heal(ctx), f.Thaw(ctx, f.markedTasks(chaos.Freezing)...), f.Resume(ctx, f.markedTasks(chaos.Pausing)...),
		f.SetClock(ctx, 0, f.markedTasks(chaos.Clocks)...), f.Feed(ctx, f.markedTasks(chaos.Starving)...))
}

// Kill implements [chaos.Killer].
func (f *Faults) Kill(ctx context.Context, names ...string) error {
	return f.forEachTask(ctx, "kill", names, func(p *Process) error { return p.Signal(syscall.SIGKILL) })
}

// Pause implements [chaos.Pauser].
func (f *Faults) Pause(ctx context.Context, names ...string) error {
	f.holding.Lock()
	defer f.holding.Unlock()
	return f.forEachTask(ctx, "pause", names, func(p *Process) error {
		f.mark(p, chaos.Pausing, true)
		return p.Signal(syscall.SIGSTOP)
	})
}

// Resume implements [chaos.Pauser].
func (f *Faults) Resume(ctx context.Context, names ...string) error {
	f.holding.Lock()
	defer f.holding.Unlock()
	return f.forEachTask(ctx, "resume", names, func(p *Process) error {
		f.mark(p, chaos.Pausing, false)
		return p.Signal(syscall.SIGCONT)
	})
}

// Freeze implements [chaos.Freezer].
func (f *Faults) Freeze(ctx context.Context, names ...string) error {
	return f.forEachTask(ctx, "freeze", names, func(p *Process) error {
		f.mark(p, chaos.Freezing, true)
		g, err := NewFreezer(p.group)
		if err != nil {
			return err
		}
		return errors.Join(g.Add(p.PID()), g.Set(true))
	})
}

// Thaw implements [chaos.Freezer].
func (f *Faults) Thaw(ctx context.Context, names ...string) error {
	return f.forEachTask(ctx, "thaw", names, func(p *Process) error {
		f.mark(p, chaos.Freezing, false)
		g, err := NewFreezer(p.group)
		if err != nil {
			return err
		}
		return g.Set(false)
	})
}

// Cut implements [chaos.Cutter].
func (f *Faults) Cut(ctx context.Context, ways ...chaos.Way) error {
	return f.net.Cut(ctx, f.ways("cut", ways)...)
}

// Uncut implements [chaos.Cutter].
func (f *Faults) Uncut(ctx context.Context) error {
	f.note("uncut", "")
	return f.net.Uncut(ctx)
}

// Refuse implements [chaos.Refuser].
func (f *Faults) Refuse(ctx context.Context, ways ...chaos.Way) error {
	if len(ways) == 0 {
		f.note("unrefuse", "")
	}
	return f.net.Refuse(ctx, f.ways("refuse", ways)...)
}

// ways are those between tasks that run.
func (f *Faults) ways(what string, ways []chaos.Way) []vpc.Cut {
	var cuts []vpc.Cut
	for _, w := range ways {
		if ends := f.find(w.From, w.To); len(ends) == 2 {
			f.note(what+" to "+w.To, w.From)
			cuts = append(cuts, vpc.Cut{From: ends[0].place.Prefix(), To: ends[1].place.Prefix()})
		}
	}
	return cuts
}

// Vanish implements [chaos.Vanisher].
func (f *Faults) Vanish(ctx context.Context, names ...string) error {
	return f.forEachTask(ctx, "vanish", names, func(p *Process) error { return f.net.Vanish(ctx, p.place) })
}

// Return implements [chaos.Vanisher].
func (f *Faults) Return(ctx context.Context, names ...string) error {
	return f.forEachTask(ctx, "return", names, func(p *Process) error { return f.net.Return(ctx, p.place) })
}

// Slow implements [chaos.Slower]. It ends what an earlier call did.
func (f *Faults) Slow(ctx context.Context, link chaos.Link, ways ...chaos.Way) error {
	return f.net.Slow(ctx, links, vpc.Link{Delay: link.Delay, Jitter: link.Jitter, Loss: link.Loss}, f.ways("slow", ways)...)
}

// Unslow implements [chaos.Slower].
func (f *Faults) Unslow(ctx context.Context) error {
	f.note("unslow", "")
	return f.net.Slow(ctx, links, vpc.Link{})
}

// SetClock implements [chaos.ClockSetter].
func (f *Faults) SetClock(ctx context.Context, offset time.Duration, names ...string) error {
	f.holding.Lock()
	defer f.holding.Unlock()
	return f.forEachTask(ctx, "clock "+offset.String(), names, func(p *Process) error {
		f.mark(p, chaos.Clocks, offset != 0)
		return clock.Set(ctx, p.PID(), offset)
	})
}

// Starve implements [chaos.Starver].
func (f *Faults) Starve(ctx context.Context, cpus float64, names ...string) error {
	return f.forEachTask(ctx, "starve", names, func(p *Process) error {
		f.mark(p, chaos.Starving, true)
		return p.limitCPU(cpus)
	})
}

// limitCPU leaves a task so much of the CPUs, 0 for no bound.
func (p *Process) limitCPU(cpus float64) error {
	q, err := NewQuota(p.group, cpus)
	if err != nil {
		return err
	}
	return q.Add(p.PID())
}

// Squeeze implements [chaos.Starver].
func (f *Faults) Squeeze(ctx context.Context, names ...string) error {
	return f.forEachTask(ctx, "squeeze", names, func(p *Process) error {
		if p.memory == nil {
			return MissingForLimits()
		}
		f.mark(p, chaos.Starving, true)
		used, err := p.memory.Used()
		if err != nil {
			return err
		}
		return p.memory.Set(int64(squeezed * float64(used)))
	})
}

// Feed implements [chaos.Starver].
func (f *Faults) Feed(ctx context.Context, names ...string) error {
	return f.forEachTask(ctx, "feed", names, func(p *Process) error {
		f.mark(p, chaos.Starving, false)
		err := p.limitCPU(p.cfg.CPU)
		if p.memory != nil {
			err = errors.Join(err, p.memory.Set(p.cfg.Memory))
		}
		return err
	})
}
