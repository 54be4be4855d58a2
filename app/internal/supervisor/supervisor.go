package supervisor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os/exec"
	"runtime"
	"sync"
	"time"
)

// exitUsage is the exit code of a process whose configuration is invalid. Go also uses it for a panic.
const exitUsage = 2

// ErrNoNodeLeft is returned when the last node has exited and is not to be replaced.
var ErrNoNodeLeft = errors.New("supervisor: no node is left")

// RefusedError reports a node that rejected its configuration, so that a restart would not help.
type RefusedError struct {
	// Name identifies the node, whose output describes the problem.
	Name string
}

// Error implements error.
func (e *RefusedError) Error() string {
	return fmt.Sprintf("supervisor: %s rejected its configuration: see its last output", e.Name)
}

// Node is a process to keep running.
type Node struct {
	// Name is the prefix of each line of output. It is required and must be unique.
	Name string
	// Path of the program. Required.
	Path string
	// Args after the program's name.
	Args []string
	// Env of the process; nil means that of this one.
	Env []string
}

// Config of a Supervisor.
type Config struct {
	// Nodes to run. At least one.
	Nodes []Node
	// Output receives what the nodes write. Required.
	Output *Output
	// ReplaceAfter is the delay before a node that has exited is restarted. Defaults to 2 s. A
	// negative value disables restarts.
	ReplaceAfter time.Duration
	// StopWithin is how long a node may take to stop. Defaults to 115 s.
	StopWithin time.Duration
	// Logger for starts and exits; defaults to one that discards.
	Logger *slog.Logger
	// Ready, if set, is closed once all nodes have been ready. From then on, exit code 2 counts as a
	// crash instead of a rejected configuration, and the node is restarted.
	Ready <-chan struct{}
	// Started, if set, is called after each start of a process, from the
	// goroutine of that node.
	Started func(name string, pid int)
	// Exited, if set, is called in the same way when a process has exited, unless Run or Replace stopped it.
	// code is -1 if a signal killed it.
	Exited func(name string, code int)
	// Line, if set, is called with each line that a node writes.
	Line func(name, line string)
}

func (c Config) withDefaults() Config {
	if c.ReplaceAfter == 0 {
		c.ReplaceAfter = 2 * time.Second
	}
	if c.StopWithin == 0 {
		c.StopWithin = 115 * time.Second
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// Validate reports everything that is wrong with c.
func (c Config) Validate() error {
	var errs []error
	if len(c.Nodes) == 0 {
		errs = append(errs, errors.New("supervisor: Nodes is empty: name at least one"))
	}
	names := map[string]bool{}
	for i, n := range c.Nodes {
		if n.Name == "" || names[n.Name] {
			errs = append(errs, fmt.Errorf("supervisor: Nodes[%d].Name %q must be set and unique", i, n.Name))
		}
		names[n.Name] = true
		if n.Path == "" {
			errs = append(errs, fmt.Errorf("supervisor: Nodes[%d].Path is required", i))
		}
	}

	if c.Output == nil {
		errs = append(errs, errors.New("supervisor: Output is required"))
	}
	if c.StopWithin < 0 {
		errs = append(errs, fmt.Errorf("supervisor: StopWithin is %v: it must be positive", c.StopWithin))
	}
	return errors.Join(errs...)
}

// Supervisor keeps the nodes running.
type Supervisor struct {
	cfg  Config
	kill chan struct{}
	once sync.Once
	// replacements holds a channel for each node, by name.
	replacements map[string]chan replacement
}

// replacement asks for a node to run another program.
type replacement struct {
	path string
	// started is closed when the previous process has exited, and exited when the new one has.
	started, exited chan struct{}
}

// New returns a Supervisor that does nothing until Run.
func New(cfg Config) (*Supervisor, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	s := &Supervisor{cfg: cfg.withDefaults(), kill: make(chan struct{}), replacements: map[string]chan replacement{}}
	for _, n := range cfg.Nodes {
		s.replacements[n.Name] = make(chan replacement)
	}
	return s, nil
}

// Replace stops a node gracefully and starts the program at path in its place, which later restarts
// also use. It returns when the old process has exited, with a channel that is closed when the new one
// exits. Replace fails only if ctx is done. It must not be used with restarts disabled, or before
// Config.Ready is closed.
func (s *Supervisor) Replace(ctx context.Context, name, path string) (exited <-chan struct{}, err error) {
	r := replacement{path, make(chan struct{}), make(chan struct{})}
	select {
	case s.replacements[name] <- r:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	select {
	case <-r.started:
		return r.exited, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Kill makes Run kill the remaining processes instead of waiting for them, once its context is
// done.
func (s *Supervisor) Kill() { s.once.Do(func() { close(s.kill) }) }

// Run starts the nodes, keeps them running until ctx is done, and then stops them. It returns after
// the last process has exited. The error is nil if ctx is done. Otherwise it is ErrNoNodeLeft, a
// *RefusedError, or the error from starting a process.
func (s *Supervisor) Run(ctx context.Context) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	errNodes := make([]error, len(s.cfg.Nodes))
	var wg sync.WaitGroup
	for i, n := range s.cfg.Nodes {
		wg.Go(func() {
			errNodes[i] = s.superviseNode(ctx, n)
			if errNodes[i] != nil {
				stop(errNodes[i])
			}
		})
	}

	wg.Wait()
	if err := errors.Join(errNodes...); err != nil {
		return err
	}
	if ctx.Err() == nil {
		return ErrNoNodeLeft
	}
	return nil
}

// superviseNode runs one node until ctx is done or the node is not to be restarted.
func (s *Supervisor) superviseNode(ctx context.Context, n Node) error {
	// On Linux a child is killed when the thread that started it ends.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	var next *replacement
	for {
		current := next
		if current != nil {
			n.Path = current.path
			close(current.started)
		}

		var code int
		var err error
		code, next, err = s.runUntilReplaced(ctx, n)
		if current != nil {
			close(current.exited)
		}

		switch {
		case err != nil:
			return fmt.Errorf("supervisor: starting %s: %w", n.Name, err)
		case ctx.Err() != nil:
			return nil
		case next != nil:
			continue
		case code == exitUsage && !s.wasReady():
			return &RefusedError{Name: n.Name}
		case s.cfg.ReplaceAfter < 0:
			return nil
		}

		s.cfg.Logger.InfoContext(ctx, "replacing a node", slog.String("node", n.Name), slog.Duration("after", s.cfg.ReplaceAfter))
		timer := time.NewTimer(s.cfg.ReplaceAfter)
		select {
		case <-timer.C:
		case r := <-s.replacements[n.Name]:
			next = &r
		case <-ctx.Done():
			timer.Stop()
			return nil
		}
	}
}

// wasReady reports whether Config.Ready is closed.
func (s *Supervisor) wasReady() bool {
	select {
	case <-s.cfg.Ready:
		return true
	default:
		return false
	}
}

// runUntilReplaced is like runOnce, but also stops the process for a replacement, which it returns.
func (s *Supervisor) runUntilReplaced(ctx context.Context, n Node) (code int, next *replacement, err error) {
	ctx, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		select {
		case r := <-s.replacements[n.Name]:
			next = &r
			stop()
		case <-ctx.Done():
		}
	})
	code, err = s.runOnce(ctx, n)
	stop()
	wg.Wait()
	return code, next, err
}

// runOnce runs the node's process once and returns its exit code, -1 after a
// signal. An error means that it did not start.
func (s *Supervisor) runOnce(ctx context.Context, n Node) (code int, err error) {
	out := s.cfg.Output.Writer(n.Name)
	if s.cfg.Line != nil {
		out.seen = func(line string) { s.cfg.Line(n.Name, line) }
	}
	defer out.flush()

	cmd := exec.CommandContext(ctx, n.Path, n.Args...)
	cmd.Env = n.Env
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = processAttributes()
	cmd.Cancel = func() error { return terminate(cmd.Process) }
	cmd.WaitDelay = s.cfg.StopWithin
	if err := cmd.Start(); err != nil {
		if ctx.Err() != nil { // canceled before it started
			return 0, nil
		}
		return 0, err
	}

	pid := cmd.Process.Pid
	s.cfg.Logger.InfoContext(ctx, "node started", slog.String("node", n.Name), slog.Int("pid", pid))
	if release, err := killWithParent(pid); err != nil {
		s.cfg.Logger.WarnContext(ctx, "node may outlive this process", slog.String("node", n.Name), slog.Any("err", err))
	} else {
		defer release()
	}
	if s.cfg.Started != nil {
		s.cfg.Started(n.Name, pid)
	}

	gone := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() { s.killOnRequest(ctx, cmd, gone) })
	err = cmd.Wait()
	close(gone)
	wg.Wait()

	state := "unknown"
	if cmd.ProcessState != nil {
		code, state = cmd.ProcessState.ExitCode(), cmd.ProcessState.String()
	}
	attrs := []slog.Attr{slog.String("node", n.Name), slog.Int("pid", pid), slog.String("state", state)}
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) && ctx.Err() == nil {
		attrs = append(attrs, slog.Any("err", err)) // copying its output failed
	}

	s.cfg.Logger.LogAttrs(ctx, slog.LevelInfo, "node exited", attrs...)
	if s.cfg.Exited != nil && ctx.Err() == nil {
		s.cfg.Exited(n.Name, code)
	}
	return code, nil
}

// killOnRequest kills the process once Kill has been called and ctx is done.
func (s *Supervisor) killOnRequest(ctx context.Context, cmd *exec.Cmd, gone <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-gone:
		return
	}
	select {
	case <-s.kill:
		if err := cmd.Process.Kill(); err != nil {
			s.cfg.Logger.DebugContext(ctx, "killing a node failed", slog.Any("err", err))
		}
	case <-gone:
	}
}

// Output merges the lines of multiple sources into one writer, and prefixes each line with the name
// of its source.
type Output struct {
	mu sync.Mutex
	w  io.Writer
	// width of the longest name, so that the lines align.
	width int
}

// NewOutput returns an Output that writes to w and aligns names up to width.
func NewOutput(w io.Writer, width int) *Output { return &Output{w: w, width: width} }

// Writer returns a writer for the lines of one source. It is used by one
// goroutine at a time.
func (o *Output) Writer(name string) *LineWriter {
	return &LineWriter{out: o, prefix: fmt.Sprintf("%-*s | ", o.width, name)}
}

// Raw writes text as it is, between two lines.
func (o *Output) Raw(text string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, _ = io.WriteString(o.w, text) // as for a line, there is nowhere to report an error
}
