package workflow

import (
	"cmp"
	"time"
)

// Option configures a Step. The zero Option has no effect.
type Option struct {
	attempts   int
	timeout    time.Duration
	firstDelay time.Duration
	// giveUp is the argument of GiveUpAfter, or -1 if that is invalid.
	giveUp int
	// limit may be nil. key selects its slots.
	limit *Limit
	key   string
}

// Attempts overrides Settings.Attempts for one Step.
func Attempts(n int) Option { return Option{attempts: n} }

// Timeout overrides Settings.StepTimeout for one Step.
func Timeout(d time.Duration) Option { return Option{timeout: d} }

// GiveUpAfter limits a Step to n attempts. If the last attempt fails, Step returns its error as if it
// were [Permanent], so the workflow can compensate instead of waiting for an operator. A failed attempt
// may have taken effect, so use it only for work that can be discarded, and not for a payment.
//
// The Step's function is never started more than n times, because each attempt is stored before it
// starts. An attempt that is interrupted by a crash or a shutdown counts too. If it was the last one,
// Step returns an error that matches [ErrInterrupted].
//
// Settings.Attempts does not apply to such a Step, but Settings.Deadline does. If n is less than 1,
// the workflow enters the [Blocked] stage.
func GiveUpAfter(n int) Option {
	if n < 1 {
		n = -1
	}
	return Option{giveUp: n}
}

// mergeOptions combines the options of a Step with the settings of its type.
func (b *hostedType) mergeOptions(options []Option) Option {
	o := Option{timeout: b.settings.StepTimeout}
	for _, given := range options {
		o.attempts, o.timeout, o.giveUp = cmp.Or(given.attempts, o.attempts), cmp.Or(given.timeout, o.timeout), cmp.Or(given.giveUp, o.giveUp)
		o.firstDelay = cmp.Or(given.firstDelay, o.firstDelay)
		if given.limit != nil {
			o.limit, o.key = given.limit, given.key
		}
	}
	if o.giveUp == 0 {
		o.attempts = cmp.Or(o.attempts, b.settings.Attempts)
	}
	return o
}
