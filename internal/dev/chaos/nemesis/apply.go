package nemesis

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// flapEvery is how long a link that flaps is down, and then up.
	flapEvery = 300 * time.Millisecond
	// driftEvery is how often a clock that drifts is put further off, by a tenth.
	driftEvery = 500 * time.Millisecond
	// maxJump bounds a jump of a clock.
	maxJump = time.Hour
	// storeDelay is what a slow store takes more.
	storeDelay = 200 * time.Millisecond
	// starved is the share of a CPU that a starved task gets.
	starved = .02
	// expiring is how long a certificate is valid that has to be replaced, and renewed how
	// long the next one.
	expiring, renewed = 7 * 24 * time.Hour, 90 * 24 * time.Hour
	// scaleBy is how many times as many tasks there are for a while.
	scaleBy = 3
)

// apply starts a fault, waits for its duration, and stops it. New has checked that the target supports it.
func (r *Runner) apply(ctx context.Context, f Fault, c choice, tasks []chaos.Task) error {
	t := r.cfg.Target
	during := func(start, stop func(context.Context) error) error { return r.holdFault(ctx, f.Lasts, start, stop) }
	switch f.Kind {
	case Kill, KillLeader, KillTwo, KillHalf, KillMost, KillAll:
		return as[chaos.Killer](t).Kill(ctx, c.tasks...)
	case StopOne:
		return as[chaos.Stopper](t).Stop(ctx, c.tasks...)
	case SpotReclaim:
		return as[chaos.Reclaimer](t).Reclaim(ctx, c.tasks...)
	case Pause, PauseLeader, PauseAll:
		p := as[chaos.Pauser](t)
		return during(onTasks(p.Pause, c), onTasks(p.Resume, c))
	case CutZone, CutZones, CutOneWay, CutLeader, Bridge, Ring:
		return during(func(ctx context.Context) error { return r.addPartition(ctx, f.N, c) }, func(ctx context.Context) error { return r.healPartition(ctx, f.N) })
	case Flap:
		return r.flap(ctx, f, c)
	case RefuseBriefly, RefuseBoth, RefuseInbound, RefuseOutbound, RefuseJoining, RefuseLeaving, RefuseElection, RefuseInTurn:
		return r.refuse(ctx, f, c, tasks)
	case Vanish:
		v := as[chaos.Vanisher](t)
		return during(onTasks(v.Vanish, c), onTasks(v.Return, c))
	case LoseHost, LoseAll:
		return inSequence(onTasks(as[chaos.Vanisher](t).Vanish, c), onTasks(as[chaos.Killer](t).Kill, c))(ctx)
	case SlowLink:
		return r.degradeLinks(ctx, f, c, chaos.Link{Delay: 200 * time.Millisecond, Jitter: 50 * time.Millisecond})
	case LossyLink:
		return r.degradeLinks(ctx, f, c, chaos.Link{Loss: .1})
	case ClockJump:
		by := time.Duration(rand.New(rand.NewPCG(f.Draw, 1)).Int64N(int64(2*maxJump))) - maxJump
		k := as[chaos.ClockSetter](t)
		return during(func(ctx context.Context) error { return k.SetClock(ctx, by, c.tasks...) }, func(ctx context.Context) error { return k.SetClock(ctx, 0, c.tasks...) })
	case ClockDrift:
		return r.driftClocks(ctx, f, c)
	case Freeze:
		z := as[chaos.Freezer](t)
		return during(onTasks(z.Freeze, c), onTasks(z.Thaw, c))
	case StoreDown, StoreGone, StoreSlow, StoreMoved, Password, DiskFull:
		return r.breakStore(ctx, f)
	case Starve:
		h := as[chaos.Starver](t)
		return during(func(ctx context.Context) error { return h.Starve(ctx, starved, c.tasks...) }, onTasks(h.Feed, c))
	case Squeeze:
		h := as[chaos.Starver](t)
		return during(onTasks(h.Squeeze, c), onTasks(h.Feed, c))
	case Certificate:
		k := as[chaos.Certifier](t)
		return during(func(ctx context.Context) error { return k.Certify(ctx, expiring) }, func(ctx context.Context) error { return k.Certify(ctx, renewed) })
	case HotEntity, Overload, Damaged, Partner, View, Crashing, Unready, Wrong:
		s, flaw := as[chaos.Spoiler](t), chaos.Flaw(f.Kind)
		return during(func(ctx context.Context) error { return s.Spoil(ctx, flaw) }, func(ctx context.Context) error { return s.Repair(ctx, flaw) })
	case DNSStale:
		d := as[chaos.DNSHolder](t)
		return during(inSequence(d.HoldDNS, onTasks(as[chaos.Killer](t).Kill, c)), d.ReleaseDNS)
	case ECSThrottled:
		h := as[chaos.Throttler](t)
		return during(inSequence(h.Throttle, onTasks(as[chaos.Killer](t).Kill, c)), h.Unthrottle)
	case BlockLogs: // the leave and the join make the other nodes log
		b := as[chaos.LogBlocker](t)
		return during(inSequence(onTasks(b.BlockLogs, choice{tasks: c.listBystanders(tasks)}), onTasks(as[chaos.Stopper](t).Stop, c)), b.UnblockLogs)
	case RollAll:
		return as[chaos.Deployer](t).Deploy(ctx, chaos.AllAtOnce)
	case RollOne:
		return as[chaos.Deployer](t).Deploy(ctx, chaos.OneByOne)
	case ScaleOut:
		s, n := as[chaos.Scaler](t), len(tasks)
		return during(func(ctx context.Context) error { return s.Scale(ctx, scaleBy*n) }, func(ctx context.Context) error { return s.Scale(ctx, n) })
	}
	return ErrNobody
}

// as is a target as what New has checked that it is.
func as[T any](t chaos.Target) T {
	can, _ := t.(T)
	return can
}

// holdFault starts a fault, waits for its duration and stops it. It calls stop even if ctx is canceled.
func (r *Runner) holdFault(ctx context.Context, lasts time.Duration, start, stop func(context.Context) error) error {
	err := start(ctx)
	if err == nil {
		r.last(ctx, lasts)
	}
	return errors.Join(err, stop(context.WithoutCancel(ctx)))
}

func onTasks(f func(context.Context, ...string) error, c choice) func(context.Context) error {
	return func(ctx context.Context) error { return f(ctx, c.tasks...) }
}

func inSequence(first, second func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := first(ctx); err != nil {
			return err
		}
		return second(ctx)
	}
}

// addPartition applies the partitions of fault n in addition to any existing partitions.
func (r *Runner) addPartition(ctx context.Context, n int, c choice) error {
	r.cuts.Lock()
	defer r.cuts.Unlock()
	r.cuts.held[n] = c
	return as[chaos.Cutter](r.cfg.Target).Cut(ctx, c.ways...)
}

// healPartition removes the partitions of fault n. Partitions of other faults remain.
func (r *Runner) healPartition(ctx context.Context, n int) error {
	r.cuts.Lock()
	defer r.cuts.Unlock()
	delete(r.cuts.held, n)
	t := as[chaos.Cutter](r.cfg.Target)
	err := t.Uncut(ctx)
	for _, other := range slices.Sorted(maps.Keys(r.cuts.held)) {
		err = errors.Join(err, t.Cut(ctx, r.cuts.held[other].ways...))
	}
	return err
}

func (r *Runner) flap(ctx context.Context, f Fault, c choice) error {
	for left := f.Lasts; left > 0 && ctx.Err() == nil; left -= 2 * flapEvery {
		err := r.holdFault(ctx, flapEvery,
			func(ctx context.Context) error { return r.addPartition(ctx, f.N, c) },
			func(ctx context.Context) error { return r.healPartition(ctx, f.N) })
		if err != nil {
			return err
		}
		wait.Sleep(ctx, flapEvery) // it ends earlier with ctx
	}
	return nil
}

// degradeLinks makes links slow; a target does one kind of that at a time.
func (r *Runner) degradeLinks(ctx context.Context, f Fault, c choice, link chaos.Link) error {
	r.slow <- struct{}{} // whoever is there ends with ctx too
	defer func() { <-r.slow }()
	s := as[chaos.Slower](r.cfg.Target)
	return r.holdFault(ctx, f.Lasts, func(ctx context.Context) error { return s.Slow(ctx, link, c.ways...) }, s.Unslow)
}

// breakStore does one thing to the store at a time.
func (r *Runner) breakStore(ctx context.Context, f Fault) error {
	r.store <- struct{}{} // whoever is there ends with ctx too
	defer func() { <-r.store }()
	t := r.cfg.Target
	s := as[chaos.StoreBreaker](t)
	switch f.Kind { //nolint:exhaustive // of the store
	case StoreSlow:
		return r.holdFault(ctx, f.Lasts, func(ctx context.Context) error { return s.StoreSlow(ctx, storeDelay) }, s.StoreUp)
	case StoreMoved:
		return r.holdFault(ctx, f.Lasts, s.StoreDown, as[chaos.Standby](t).Promote)
	case Password:
		p := as[chaos.PasswordChanger](t)
		return r.holdFault(ctx, f.Lasts, p.ReplacePassword, p.TellPassword)
	case DiskFull:
		d := as[chaos.DiskFiller](t)
		return r.holdFault(ctx, f.Lasts, d.FillDisk, d.FreeDisk)
	}
	return r.holdFault(ctx, f.Lasts, s.StoreDown, s.StoreUp)
}

func (r *Runner) driftClocks(ctx context.Context, f Fault, c choice) error {
	k := as[chaos.ClockSetter](r.cfg.Target)
	var err error
	for gone := driftEvery; gone <= f.Lasts && err == nil && ctx.Err() == nil; gone += driftEvery {
		err = k.SetClock(ctx, gone/10, c.tasks...)
		wait.Sleep(ctx, driftEvery) // it ends earlier with ctx
	}
	return errors.Join(err, k.SetClock(context.WithoutCancel(ctx), 0, c.tasks...))
}
