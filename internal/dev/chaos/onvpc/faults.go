//go:build linux

package onvpc

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
)

// Cannot implements chaos.Limited.
func (t *Target) Cannot(a chaos.Ability) error {
	switch a { //nolint:exhaustive // the fleet knows the others
	case chaos.Stores, chaos.Passwords, chaos.Standbys, chaos.Spoiling:
		if t.store == nil {
			return errors.New("the store is not a server that this run has started")
		}
		return nil
	case chaos.Disks:
		if t.store != nil {
			return nil
		}
	}
	return t.Fleet.Cannot(a)
}

// Heal implements chaos.Target.
func (t *Target) Heal(ctx context.Context) error {
	err := errors.Join(t.Fleet.Heal(ctx), t.Certify(ctx, usual))
	if t.store != nil {
		err = errors.Join(err, t.store.FreeDisk(ctx), t.TellPassword(ctx), t.repairAll(ctx))
	}
	return err
}

// StoreDown implements chaos.StoreBreaker.
func (t *Target) StoreDown(ctx context.Context) error { return t.store.Down(ctx) }

// StoreSlow implements chaos.StoreBreaker.
func (t *Target) StoreSlow(ctx context.Context, by time.Duration) error { return t.store.Slow(ctx, by) }

// StoreUp implements chaos.StoreBreaker.
func (t *Target) StoreUp(ctx context.Context) error { return t.store.Up(ctx) }

// ReplacePassword implements chaos.PasswordChanger.
func (t *Target) ReplacePassword(ctx context.Context) error { return t.store.ReplacePassword(ctx) }

// TellPassword implements chaos.PasswordChanger.
func (t *Target) TellPassword(ctx context.Context) error { return t.store.TellPassword(ctx) }

// AddStandby implements chaos.Standby.
func (t *Target) AddStandby(ctx context.Context) error { return t.store.AddStandby(ctx) }

// Promote implements chaos.Standby.
func (t *Target) Promote(ctx context.Context) error { return t.store.Promote(ctx) }

// FillDisk implements chaos.DiskFiller.
func (t *Target) FillDisk(ctx context.Context) error {
	if t.store != nil {
		return t.store.FillDisk(ctx)
	}
	return t.Fleet.FillDisk(ctx)
}

// FreeDisk implements chaos.DiskFiller.
func (t *Target) FreeDisk(ctx context.Context) error {
	if t.store != nil {
		return t.store.FreeDisk(ctx)
	}
	return t.Fleet.FreeDisk(ctx)
}
