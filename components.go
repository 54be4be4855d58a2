package holdfast

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"sync"
)

// parts tracks the running components of a node. Each has its own goroutine.
type parts struct {
	log *slog.Logger
	// ended receives the result of the first part to exit.
	ended chan error

	mu     sync.Mutex
	all    []*part // in the order in which they were started
	closed bool
}

// part is a function that runs until its context is canceled.
type part struct {
	name   string
	cancel context.CancelFunc
	done   chan struct{}
	err    error // of run, once done is closed
}

func newParts(log *slog.Logger) *parts { return &parts{log: log, ended: make(chan error, 1)} }

// start starts a part. After close it does nothing.
func (p *parts) start(name string, run func(context.Context) error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return
	}

	ctx, cancel := context.WithCancel(context.Background())
	started := &part{name: name, cancel: cancel, done: make(chan struct{})}
	p.all = append(p.all, started)
	go func() {
		defer close(started.done)
		started.err = p.runRecovering(ctx, name, run)
		select {
		case p.ended <- started.err:
		default: // the first one stops the node already
		}
	}()
}

// runRecovering runs a part and logs its error. It converts a panic to an error so that
// the node still shuts down gracefully.
func (p *parts) runRecovering(ctx context.Context, name string, run func(context.Context) error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("holdfast: %s: panic: %v", name, v)
			p.log.ErrorContext(ctx, "part of the node panicked", slog.String("part", name), slog.Any("panic", v), slog.String("stack", string(debug.Stack())))
		} else if err != nil {
			p.log.ErrorContext(ctx, "part of the node failed", slog.String("part", name), slog.String("error", err.Error()))
		}
	}()
	return run(ctx)
}

// stop stops a part and returns its error, nil for one that was never started.
func (p *parts) stop(ctx context.Context, name string) error {
	p.mu.Lock()
	all := p.all
	p.mu.Unlock()
	i := slices.IndexFunc(all, func(s *part) bool { return s.name == name })
	if i < 0 {
		return nil
	}
	all[i].cancel()
	select {
	case <-all[i].done:
		return all[i].err
	case <-ctx.Done():
		return fmt.Errorf("holdfast: stop %s: %w", name, ctx.Err())
	}
}

// close stops the remaining parts in reverse order and returns true. Later calls
// do nothing and return false.
func (p *parts) close() bool {
	p.mu.Lock()
	before := p.closed
	p.closed = true
	p.mu.Unlock()
	if before {
		return false
	}
	for _, s := range slices.Backward(p.all) {
		s.cancel()
		<-s.done
	}
	return true
}
