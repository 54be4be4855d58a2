package actor

import (
	"errors"
	"fmt"
	"time"
)

// Defaults and limits of Props.
const (
	// DefaultMailbox is the default maximum of queued messages.
	DefaultMailbox = 1000
	// MaxMailbox is the largest value of Props.Mailbox.
	MaxMailbox = 1 << 24
	// DefaultWithin is the time over which failures are counted.
	DefaultWithin = time.Minute
	// maxMaxRestarts is the largest value of Props.MaxRestarts. The actor records the
	// time of each failure.
	maxMaxRestarts = 1000
)

// Behavior handles the messages of one actor, one at a time. If Receive returns an error
// or panics, the Behavior is discarded, and the actor restarts or stops according to its
// [Props].
type Behavior[M any] interface {
	Receive(ctx *Context[M], m M) error
}

// Starter is an optional interface for a [Behavior]. Started is called before the first
// message. It runs on the actor's goroutine, so it may block. If Started returns an
// error, the actor restarts or stops, as it does after an error from Receive.
type Starter[M any] interface {
	Started(ctx *Context[M]) error
}

// Stopper is an optional interface for a [Behavior]. Stopped is called once, after the
// behavior's last message, when the actor stops or restarts. The actor's children have
// already stopped by then.
//
// If the behavior is also a [Starter] and Started failed, Stopped is not called.
type Stopper[M any] interface {
	Stopped(ctx *Context[M])
}

// Props describe how to create an actor and how to handle its failures.
type Props[M any] struct {
	// Name identifies the actor in logs and events. It must be unique among the system's
	// live actors. A child's name is prefixed with its parent's name, as in
	// "parent/child". Defaults to a short generated name.
	Name string
	// New creates the actor's behavior. Spawn calls New on the caller's goroutine, and
	// each restart calls New again on the actor's goroutine. New must not block.
	// Required.
	New func() Behavior[M]
	// Mailbox is the maximum number of queued messages. Defaults to DefaultMailbox.
	Mailbox int
	// MaxRestarts limits how often the actor restarts. For example, if MaxRestarts is 3
	// and Within is one minute, the fourth failure within a minute stops the actor.
	// Defaults to 0, so the first failure stops the actor.
	MaxRestarts int
	// Within is the time over which failures are counted. Defaults to DefaultWithin.
	Within time.Duration
	// Stopped is called once, after the actor has stopped. If the actor stopped because
	// of a failure, reason is a *RestartLimitError. If the actor was asked to stop,
	// reason is nil. Optional.
	Stopped func(reason error)
	// Undelivered is called for each message that was still queued when the actor stopped.
	// The calls are made in queue order, before Stopped is called. Optional.
	Undelivered func(m M)
}

// Validate returns an error that lists all problems with p, or nil.
func (p Props[M]) Validate() error {
	var errs []error
	if p.New == nil {
		errs = append(errs, errors.New("actor: Props.New is required"))
	}
	if p.Mailbox < 0 || p.Mailbox > MaxMailbox {
		errs = append(errs, fmt.Errorf("actor: Props.Mailbox is %d; use 1 to %d, or 0 for %d", p.Mailbox, MaxMailbox, DefaultMailbox))
	}
	if p.MaxRestarts < 0 || p.MaxRestarts > maxMaxRestarts {
		errs = append(errs, fmt.Errorf("actor: Props.MaxRestarts is %d; use 0 to %d", p.MaxRestarts, maxMaxRestarts))
	}
	if p.Within < 0 {
		errs = append(errs, fmt.Errorf("actor: Props.Within is %s; use a positive duration, or 0 for %s", p.Within, DefaultWithin))
	}
	return errors.Join(errs...)
}

func (p Props[M]) withDefaults() Props[M] {
	if p.Mailbox == 0 {
		p.Mailbox = DefaultMailbox
	}
	if p.Within == 0 {
		p.Within = DefaultWithin
	}
	return p
}
