package eviction

import (
	"errors"
	"fmt"

	"github.com/holdfast-go/holdfast/sharding/passivation"
)

// Tick is a time or a duration, in units of the caller's choice.
type Tick uint32

// MaxIdle is the largest Idle. The timing wheel has a list for each tick.
const MaxIdle Tick = 200

// Rules configures a Policy. With the zero value, no item is evicted.
type Rules struct {
	// Idle is the number of ticks that an item may be unused, 0 for no limit.
	Idle Tick
	// MaxItems and MaxBytes limit the number and total size of the items. Zero means no
	// limit.
	MaxItems int
	MaxBytes int64
	// Order selects the eviction order when a limit is exceeded.
	Order passivation.Order
}

// Bounded reports whether MaxItems or MaxBytes is set.
func (r Rules) Bounded() bool { return r.MaxItems > 0 || r.MaxBytes > 0 }

// Validate returns an error that lists all problems with the rules, or nil.
func (r Rules) Validate() error {
	var errs []error
	if r.Idle > MaxIdle {
		errs = append(errs, fmt.Errorf("field Idle is %d ticks: at most %d", r.Idle, MaxIdle))
	}
	if r.MaxItems < 0 {
		errs = append(errs, fmt.Errorf("field MaxItems is %d: it must be positive, or 0 for no bound", r.MaxItems))
	}
	if r.MaxBytes < 0 {
		errs = append(errs, fmt.Errorf("field MaxBytes is %d: it must be positive, or 0 for no bound", r.MaxBytes))
	}

	switch {
	case r.Order > passivation.WTinyLFU:
		errs = append(errs, fmt.Errorf("field Order is %d: use passivation.LRU, passivation.SegmentedLRU or passivation.WTinyLFU", r.Order))
	case r.Order != passivation.LRU && !r.Bounded():
		errs = append(errs, fmt.Errorf("field Order is %s without a bound: set MaxItems or MaxBytes", r.Order))
	}

	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("passivation: %w", err)
	}
	return nil
}

// A Verdict is the reason why Next did or did not return an item.
type Verdict uint8

// Verdicts.
const (
	// Rest means that no item needs to be evicted now.
	Rest Verdict = iota
	// Again means that Next reached its work limit and should be called again.
	Again
	// Idle means that the item has been unused for longer than Rules.Idle.
	Idle
	// TooMany means that there are more than Rules.MaxItems items.
	TooMany
	// TooLarge means that the total size exceeds Rules.MaxBytes.
	TooLarge
	// Pressure means that the caller has asked for an item with [Policy.Shed].
	Pressure
)

// String returns the name of the verdict.
func (v Verdict) String() string {
	switch v {
	case Rest:
		return "rest"
	case Again:
		return "again"
	case Idle:
		return "idle"
	case TooMany:
		return "too-many"
	case TooLarge:
		return "too-large"
	case Pressure:
		return "pressure"
	}
	return fmt.Sprintf("verdict %d", uint8(v))
}
