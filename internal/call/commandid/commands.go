package commandid

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"sync"
	"time"
)

const (
	// maxID is the length limit of a command ID, in bytes.
	maxID = 256
	// reorderWait is how long a command whose number belongs to another request waits for a
	// concurrent goroutine to send that request.
	reorderWait = time.Second
	// failureDelay postpones the report that a command was not run. Commands that were started at
	// about the same time are then already in flight, and do not count as a reaction to the failure.
	failureDelay = 10 * time.Millisecond
	// maxFailures limits the failures that are remembered without a Store. Only a goroutine that
	// outlives its function can reach it.
	maxFailures = 10_000
)

// Key is the context key under which a running command provides its *Commands.
type Key struct{}

// From returns the Commands of the running command, or nil if that command has no ID.
func From(ctx context.Context) *Commands {
	c, _ := ctx.Value(Key{}).(*Commands)
	return c
}

// Target identifies the entity and method that receive a command.
type Target struct {
	Type, ID, Method string
	Shard            int
}

// Outcome classifies the result of an attempt.
type Outcome uint8

// Outcomes. Their values are stored.
const (
	// Recorded is a reply or rejection, which the target returns again for the same ID.
	Recorded Outcome = iota
	// NotRun means that the attempt had no effect.
	NotRun
	// Unknown means that the attempt may have had an effect.
	Unknown
	// Reused means that the ID has been used for a different request.
	Reused
)

// Result describes an attempt.
type Result struct {
	Outcome Outcome `json:"outcome"`
	// Code is the error code of a failure.
	Code string `json:"code,omitempty"`
	// Expired and Canceled report whether the failure wraps the corresponding context error.
	Expired  bool `json:"expired,omitempty"`
	Canceled bool `json:"canceled,omitempty"`
	// Replayed is set if the command was not sent because an earlier run skipped it.
	Replayed bool `json:"-"`
}

// Commands tracks the commands that one run of a function sends. It is safe for concurrent use.
type Commands struct {
	caller, id string

	// mu is held while the store is used, so that no command overtakes a record.
	mu      lock
	targets map[Target]*sequence
	// failures holds the commands whose latest attempt has no recorded outcome.
	failures map[command]*failure
	skips
}

// lock is a mutex that can be held during I/O. Waiting for a sync.Mutex would stop the virtual time
// of testing/synctest, and with it a simulated store.
type lock chan struct{}

func (l lock) Lock()   { l <- struct{}{} }
func (l lock) Unlock() { <-l }

// sequence numbers the commands for one target.
type sequence struct {
	// turn is held while a command is in flight.
	turn chan struct{}
	last int
	// matched is closed when the next command gets a recorded outcome. It is nil without waiters.
	matched chan struct{}
}

// command identifies a request to a target by its hash.
type command struct {
	to      Target
	request string
}

// failure is the latest failed attempt of a command.
type failure struct {
	Result
	// number is the reserved sequence number, or 0 if no attempt may have run.
	number int
	// id is the command ID of the attempt.
	id string
	// checked is the ID that is known not to have run in an earlier run.
	checked string
	// saved is set while the Store lists the command as skipped. wasSaved stays set.
	saved, wasSaved bool
}

// New returns the Commands for a run of the command with the given ID. caller is the name of the
// entity that runs it.
func New(caller, id string) *Commands { return &Commands{caller: caller, id: id, mu: make(lock, 1)} }

func (c *Commands) commandID(to Target, number int) string {
	return c.derive(fmt.Sprintf("%q %q %q %d", to.Type, to.ID, to.Method, number))
}

func (c *Commands) derive(what string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %s", c.caller, c.id, what))
	suffix := "/" + hex.EncodeToString(sum[:12])
	// The prefix of an ID can determine how long a store keeps it.
	return strings.ToValidUTF8(c.id[:min(len(c.id), maxID-len(suffix))], "") + suffix
}

// sequence returns the sequence of a target. mu must be held.
func (c *Commands) sequence(to Target) *sequence {
	s := c.targets[to]
	if s == nil {
		if c.targets == nil {
			c.targets = map[Target]*sequence{}
		}
		s = &sequence{turn: make(chan struct{}, 1)}
		c.targets[to] = s
	}
	return s
}

// release makes number available again, unless a later one has been taken.
func (s *sequence) release(number int) {
	if s.last == number {
		s.last--
	}
}

// Proceed must be called before sending a command whose failures are not tracked, such as one with
// its own ID. It returns an error if the run has been aborted.
func (c *Commands) Proceed(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.saveSkips(ctx, nil)
}

// Take returns the ID for a command whose outcome the caller will not see. The caller must call
// release if the command was not sent.
func (c *Commands) Take(to Target) (id string, release func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.sequence(to)
	s.last++
	number := s.last
	return c.commandID(to, number), func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		s.release(number)
	}
}

// Ask calls send with the ID for a command and returns the result. request returns the encoded
// request. send must report NotRun without sending anything if ctx is done.
//
// The outcome is Unknown if this or an earlier attempt of the command may have run. Ask returns an
// error, without calling send, if the run has been aborted.
func (c *Commands) Ask(ctx context.Context, to Target, request func() []byte, send func(id string) Result) (Result, error) {
	key := sync.OnceValue(func() command {
		sum := sha256.Sum256(request())
		return command{to, hex.EncodeToString(sum[:8])}
	})
	s, f, err := c.begin(ctx, to, key)
	if err != nil {
		return Result{}, err
	}
	if f.Replayed {
		return f.Result, nil
	}
	for {
		matched := c.attempt(ctx, s, to, key, f, send)
		if matched == nil {
			break
		}
		if !sleep(ctx, reorderWait, matched) {
			c.mu.Lock()
			s.last++ // the request has changed since the earlier run
			c.mu.Unlock()
			break
		}
	}
	if f.Outcome == Recorded || f.Outcome == Reused {
		return f.Result, nil
	}
	if f.Outcome == NotRun && !f.Replayed && c.hasStore() {
		sleep(ctx, failureDelay, nil)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failures == nil {
		c.failures = map[command]*failure{}
	}
	if c.store != nil || len(c.failures) < maxFailures {
		c.failures[key()] = f
	}
	return f.Result, nil
}

// begin saves the failures that the command skips. It returns the previous failure of the command,
// which is empty for a first attempt.
func (c *Commands) begin(ctx context.Context, to Target, key func() command) (*sequence, *failure, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.loadSkips(ctx); err != nil {
		return nil, nil, err
	}
	var retried *failure
	if len(c.failures) > 0 {
		retried = c.failures[key()]
	}
	if retried != nil && retried.Replayed {
		return nil, retried, nil
	}
	if ctx.Err() == nil {
		if err := c.saveSkips(ctx, retried); err != nil {
			return nil, nil, err
		}
	}
	if retried == nil {
		return c.sequence(to), &failure{}, nil
	}
	delete(c.failures, key())
	return c.sequence(to), retried, nil
}

// attempt sends the command once and stores the result in f. If the command's number belongs to
// another request, attempt returns a channel that is closed when that request has been sent.
func (c *Commands) attempt(ctx context.Context, s *sequence, to Target, key func() command, f *failure, send func(id string) Result) <-chan struct{} {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
	}
	c.mu.Lock()
	number := f.number
	if number == 0 {
		s.last++
		number = s.last
	}
	f.id = c.commandID(to, number)
	result, skipped := c.replay(f.id, key)
	c.mu.Unlock()
	if !skipped {
		result = send(f.id)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	reserved := f.number != 0
	if reserved && result.Outcome == NotRun {
		f.Outcome = Unknown // and keep the code of the attempt that may have run
		return nil
	}
	f.Result = result
	switch result.Outcome {
	case Recorded:
		if s.matched != nil {
			close(s.matched)
			s.matched = nil
		}
	case Unknown:
		f.number = number
	case NotRun:
		s.release(number)
		if !skipped && f.checked != f.id {
			f.checked = f.id
			c.confirmNotRun(ctx, to, f.id)
		}
	case Reused:
		if reserved || s.last != number {
			return nil
		}
		s.release(number)
		if s.matched == nil {
			s.matched = make(chan struct{})
		}
		return s.matched
	}
	return nil
}

// sleep waits for d or until ctx is done. It returns true early if wake is closed.
func sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-wake:
		return true
	case <-t.C:
	case <-ctx.Done():
	}
	return false
}
