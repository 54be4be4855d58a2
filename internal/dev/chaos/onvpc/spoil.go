//go:build linux

package onvpc

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	// ReleaseFlaw is the variable of the environment that has the [chaos.Flaw] of a release.
	ReleaseFlaw = "CHAOS_RELEASE"
	// tenant has the accounts that are spoiled; those of the load are another's.
	tenant = "tenant-b"
	// damaged and hot are its accounts, payer the one that a remittance comes from.
	damaged, hot, payer = "9001", "9002", "9003"
	// callers is how many call the hot account at a time: more than may wait for it.
	callers = 1500
	// crowd is the number of clients in an overload. They draw from coldAccounts accounts,
	// starting at firstCold, so that almost every call has to load its account.
	crowd, firstCold, coldAccounts = 4000, 1_000_000, 1_000_000
	// pause is before something is tried again.
	pause = 200 * time.Millisecond
)

// damage is an event without a body. No view follows its slice.
const damage = `INSERT INTO holdfast.events (type, pid, seq, generation, epoch, activation, ord, ts, shard, version, slice, event, payload)
	VALUES ('account', :'id', 1, 1, 1, 1, 0, 1, 0, 1, -1, 'posted', '\x00');`

// Spoil implements chaos.Spoiler.
func (t *Target) Spoil(ctx context.Context, f chaos.Flaw) error {
	var repair func(context.Context) error
	var err error
	restore := func(ctx context.Context) error {
		if err := t.store.Tell(ctx, `DELETE FROM holdfast.events WHERE type = 'account' AND pid = :'id' AND slice = -1;`, "id="+tenant+"/"+damaged); err != nil {
			return err
		}
		return t.call(ctx, load.Read, damaged, "") // as its owner does sooner or later
	}
	switch f {
	case chaos.HotEntity:
		repair, err = t.flood(ctx, callers, func() string { return hot })
	case chaos.Overload:
		repair, err = t.flood(ctx, crowd, func() string { return strconv.FormatInt(firstCold+rand.Int64N(coldAccounts), 10) })
	case chaos.DamagedEntity:
		repair, err = restore, t.damage(ctx)
		if err == nil {
			err = t.call(ctx, load.Read, damaged, "")
		}
	case chaos.FailingPartner:
		repair, err = restore, errors.Join(t.call(ctx, load.Deposit, payer, ""), t.damage(ctx))
		if err == nil {
			err = t.call(ctx, load.Transfer, payer, damaged)
		}
	case chaos.BrokenView:
		repair = func(ctx context.Context) error {
			return t.store.Tell(ctx, "ALTER TABLE bank_line_lost RENAME TO bank_line;")
		}
		err = t.store.Tell(ctx, "ALTER TABLE bank_line RENAME TO bank_line_lost;")
	case chaos.CrashingRelease, chaos.UnreadyRelease, chaos.WrongRelease:
		repair = t.tryRelease(ctx, f)
	}

	t.mu.Lock()
	t.repairs[f] = repair
	t.mu.Unlock()
	return err
}

// Repair implements chaos.Spoiler.
func (t *Target) Repair(ctx context.Context, f chaos.Flaw) error {
	t.mu.Lock()
	repair := t.repairs[f]
	delete(t.repairs, f)
	t.mu.Unlock()
	if repair == nil {
		return nil
	}
	return repair(ctx)
}

func (t *Target) repairAll(ctx context.Context) error {
	t.mu.Lock()
	flaws := slices.Sorted(maps.Keys(t.repairs))
	t.mu.Unlock()
	var errs []error
	for _, f := range flaws {
		errs = append(errs, t.Repair(ctx, f))
	}
	return errors.Join(errs...)
}

func (t *Target) damage(ctx context.Context) error {
	return t.store.Tell(ctx, damage, "id="+tenant+"/"+damaged)
}

// newSpoiledLoad returns a load that sends the requests of the spoiled tenant.
func (t *Target) newSpoiledLoad(c load.Connections, timeout time.Duration) (*load.Load, error) {
	return load.New(load.Config{Target: t, Tenant: tenant, Timeout: timeout, Connections: c})
}

// call sends a request to a task that is ready. Any answer will do, and none to a remittance, which
// is waited for.
func (t *Target) call(ctx context.Context, k load.Kind, account, to string) error {
	client, err := t.newSpoiledLoad(load.NewEach, time.Second)
	if err != nil {
		return err
	}
	if r := client.Send(ctx, k, account, to); r.Status == 0 && r.Class != load.Unknown {
		return fmt.Errorf("onvpc: no task has responded: %s", r.Error)
	}
	return nil
}

// flood has n clients deposit to the accounts that account returns, until the returned function is called.
func (t *Target) flood(ctx context.Context, n int, account func() string) (func(context.Context) error, error) {
	client, err := t.newSpoiledLoad(load.KeepAlive, load.DefaultTimeout)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	wg.Go(func() { client.Follow(ctx) })
	for range n {
		wg.Go(func() {
			for ctx.Err() == nil {
				if r := client.Send(ctx, load.Deposit, account(), ""); r.Status == 0 {
					wait.Sleep(ctx, pause) // no task answered, not even to refuse the call
				}
			}
		})
	}

	return func(context.Context) error {
		stop()
		wg.Wait()
		return nil
	}, nil
}

// tryRelease keeps one task of a release with a flaw until the function is called that it returns.
func (t *Target) tryRelease(ctx context.Context, f chaos.Flaw) func(context.Context) error {
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	var trying errgroup.Group
	trying.Go(func() error {
		var err error
		for err == nil && wait.Sleep(ctx, pause) {
			if len(t.Tried()) == 0 {
				_, err = t.Try(context.WithoutCancel(ctx), vpc.Zone(1), t.program, ReleaseFlaw+"="+string(f))
			}
		}
		return err
	})
	return func(ctx context.Context) error {
		stop()
		err := trying.Wait()
		for _, n := range t.Tried() {
			err = errors.Join(err, t.Stop(ctx, n.Name))
		}
		if err != nil || f != chaos.CrashingRelease {
			return err
		}
		return t.tryRepaired(ctx)
	}
}

// tryRepaired has a task that works take the place of the last one that crashed, and stops it. A
// service does not know how many tasks are wanted, so without one it would name that death for
// ten minutes.
func (t *Target) tryRepaired(ctx context.Context) error {
	n, err := t.Try(ctx, vpc.Zone(1), t.Config.Bin)
	if err != nil {
		return err
	}
	starting, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err = wait.Until(starting, pause, func(ctx context.Context) error {
		if !t.Ready(ctx, n) {
			return fmt.Errorf("onvpc: %s, which has no flaw, is not ready", n.Name)
		}
		return nil
	})
	return errors.Join(err, t.Stop(ctx, n.Name))
}
