//go:build linux

package lab

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/lab/api"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// What the platform does to tasks, and what is wrong with its services; what else can be done
// to tasks is in [task.Faults].

// logFault notes what is done to a task, "" for none.
func (l *Lab) logFault(what, id string) { l.logEvent(event{Event: "fault", Task: id, Detail: what}) }

// Stop stops tasks as the StopTask API does, by sending SIGTERM immediately.
func (l *Lab) Stop(_ context.Context, ids ...string) error {
	var errs []error
	for _, id := range ids {
		l.logFault("stop", id)
		errs = append(errs, backend{l}.StopTask(id, "stopped"))
	}
	return errors.Join(errs...)
}

// Reclaim stops tasks as Fargate Spot does. They receive SIGTERM immediately, and are deregistered from
// the load balancer only after they have stopped.
func (l *Lab) Reclaim(_ context.Context, ids ...string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ids {
		if t := l.findTask(id); t != nil {
			l.logFault("spot", id)
			l.requestStop(t, stopOrder{reason: "Your Spot Task was interrupted.", code: "SpotInterruption"})
		}
	}
	return nil
}

// Cut drops packets from the first task of each pair to the second. See [task.Faults.Cut].
func (l *Lab) Cut(ctx context.Context, pairs ...[2]string) error {
	var ways []chaos.Way
	for _, pair := range pairs {
		ways = append(ways, chaos.Way{From: pair[0], To: pair[1]})
	}
	return l.Faults.Cut(ctx, ways...)
}

// CutPrefixes drops packets between networks, such as zones, the platform's services and clients.
func (l *Lab) CutPrefixes(ctx context.Context, cuts ...vpc.Cut) error {
	l.logFault(fmt.Sprintf("cut %v", cuts), "")
	return l.net.Cut(ctx, cuts...)
}

// CutZone partitions a zone from the other zones and from clients. If control is set, the zone also
// loses access to the platform's services.
func (l *Lab) CutZone(ctx context.Context, z vpc.Zone, control bool) error {
	others := l.net.Others(z)
	if control {
		others = append(others, vpc.Services())
	}
	return l.CutPrefixes(ctx, vpc.Between([]netip.Prefix{z.Prefix()}, others)...)
}

// Flap disconnects and reconnects a task the given number of times.
func (l *Lab) Flap(ctx context.Context, id string, times int, down, up time.Duration) error {
	for range times {
		if err := l.Vanish(ctx, id); err != nil {
			return err
		}
		ok := wait.Sleep(ctx, down)
		if err := l.Return(context.WithoutCancel(ctx), id); err != nil || !ok {
			return errors.Join(err, ctx.Err())
		}
		if !wait.Sleep(ctx, up) {
			return ctx.Err()
		}
	}
	return nil
}

// Throttle makes the platform's API reject all requests with a throttling error.
func (l *Lab) Throttle(context.Context) error { return l.throttle("throttle", true) }

// Unthrottle reverts [Lab.Throttle].
func (l *Lab) Unthrottle(context.Context) error { return l.throttle("unthrottle", false) }

func (l *Lab) throttle(what string, on bool) error {
	l.logFault(what, "")
	l.api.Switch(func(s *api.Switches) { s.Throttled = on })
	return nil
}

// API returns the simulated AWS API, which supports further faults.
func (l *Lab) API() *api.Server { return l.api }

// HoldDNS freezes the DNS records at their current values.
func (l *Lab) HoldDNS(context.Context) error {
	l.logFault("hold-dns", "")
	l.dns.Hold(l.cfg.apiName(), "data-"+l.cfg.apiName(), l.cfg.balancerName(), l.cfg.tasksName())
	return nil
}

// ReleaseDNS reverts [Lab.HoldDNS] and [Lab.SilenceDNS].
func (l *Lab) ReleaseDNS(context.Context) error {
	l.logFault("release-dns", "")
	l.dns.Release()
	return nil
}

// SilenceDNS stops the DNS server from responding.
func (l *Lab) SilenceDNS(context.Context) error {
	l.logFault("silence-dns", "")
	l.dns.Silence()
	return nil
}

// FillDisk fills the disk of the default store.
func (l *Lab) FillDisk(context.Context) error {
	l.logFault("fill-disk", "")
	return l.disk.Fill()
}

// FreeDisk reverts [Lab.FillDisk].
func (l *Lab) FreeDisk(context.Context) error {
	l.logFault("free-disk", "")
	return l.disk.Free()
}

// FillTask fills the disks of tasks. They stay full until the tasks exit.
func (l *Lab) FillTask(_ context.Context, ids ...string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var errs []error
	for _, id := range ids {
		if t := l.findTask(id); t != nil && t.proc != nil && !t.proc.Ended() {
			l.logFault("fill-task", id)
			errs = append(errs, fillDisk(filepath.Join(t.proc.Root(), "tmp", ".filler")))
		}
	}
	return errors.Join(errs...)
}

// fillDisk writes a file until there is no more space.
func fillDisk(path string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	for _, size := range []int{1 << 20, 1 << 12} {
		block := make([]byte, size)
		for err == nil {
			_, err = f.Write(block)
		}
		if !errors.Is(err, syscall.ENOSPC) {
			return errors.Join(err, f.Close())
		}
		err = nil
	}
	return f.Close()
}

// Heal reverts all active faults. It continues if one of them cannot be reverted.
func (l *Lab) Heal(ctx context.Context) error {
	l.api.Switch(func(s *api.Switches) { *s = api.Switches{Stale: l.cfg.Stale} })
	return errors.Join(l.Faults.Heal(ctx), l.ReleaseDNS(ctx), l.FreeDisk(ctx))
}
