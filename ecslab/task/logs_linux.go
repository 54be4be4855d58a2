package task

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

// BlockLog blocks the process's writes to its output until [Process.UnblockLog], as a stalled log collector
// does. It requires [Config.Heard], with which the output is a pipe. An exit is not noticed while the log is blocked.
func (p *Process) BlockLog(ctx context.Context) error {
	output, ok := p.cmd.Stdout.(*lines)
	if !ok {
		return errors.New("task: only the log of a process with Config.Heard can be blocked")
	}
	output.blocked.CompareAndSwap(nil, new(make(chan struct{})))

	pipe, err := syscall.Open(fmt.Sprintf("/proc/%d/fd/1", p.PID()), syscall.O_WRONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("task: opening the output of %s: %w", p.cfg.Name, err)
	}
	defer syscall.Close(pipe) //nolint:errcheck // only padding was written

	// A node logs too little to fill the pipe. The reader frees some space once more before it stops.
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return wait.Until(ctx, 10*time.Millisecond, func(context.Context) error {
		stopped := output.waiting.Load()
		if err := fillPipe(pipe); err != nil || stopped {
			return err
		}
		return fmt.Errorf("task: the output of %s is still being read", p.cfg.Name)
	})
}

// UnblockLog reverts [Process.BlockLog].
func (p *Process) UnblockLog() {
	if output, ok := p.cmd.Stdout.(*lines); ok {
		if blocked := output.blocked.Swap(nil); blocked != nil {
			close(*blocked)
		}
	}
}

// fillPipe writes zero bytes to a nonblocking pipe until not even one more fits.
func fillPipe(pipe int) error {
	for padding := make([]byte, 4096); len(padding) > 0; {
		_, err := syscall.Write(pipe, padding)
		if errors.Is(err, syscall.EAGAIN) {
			padding = padding[:len(padding)/2]
		} else if err != nil {
			return err
		}
	}
	return nil
}
