//go:build linux && amd64 && ecslab

package clock

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// helper makes the test program tell the time for each line it reads.
const helper = "HOLDFAST_CLOCK_TEST_HELPER"

func TestMain(m *testing.M) {
	if os.Getenv(helper) == "" {
		os.Exit(m.Run())
	}
	// Others read the clock all the time: it is changed under them.
	for range 4 {
		go func() {
			for {
				_ = time.Now()
			}
		}()
	}
	began := time.Now()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		fmt.Println(time.Now().UnixNano(), int64(time.Since(began)))
	}
}

// teller is a process that is asked for the time.
type teller struct {
	cmd   *exec.Cmd
	ask   io.Writer
	lines *bufio.Reader
	began time.Time
}

func start(t *testing.T) *teller {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe")
	cmd.Env = append(os.Environ(), helper+"=1")
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}

	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	p := &teller{cmd: cmd, ask: in, lines: bufio.NewReader(out), began: began}
	p.off(t)
	return p
}

// off returns how much the wall clock of the process is wrong.
func (p *teller) off(t *testing.T) time.Duration {
	t.Helper()
	if _, err := fmt.Fprintln(p.ask); err != nil {
		t.Fatal(err)
	}
	line, err := p.lines.ReadString('\n')
	if err != nil {
		t.Fatalf("the process has ended: %v", err)
	}

	var wall, monotonic int64
	if _, err := fmt.Sscan(line, &wall, &monotonic); err != nil {
		t.Fatal(err)
	}
	if monotonic < 0 || time.Duration(monotonic) > time.Since(p.began) {
		t.Errorf("the monotonic clock: got %v, want at most %v", time.Duration(monotonic), time.Since(p.began))
	}
	return time.Until(time.Unix(0, wall))
}

const tolerance = 10 * time.Second // of a busy machine

func TestClockOffsetAffectsOneProcess(t *testing.T) {
	p, other := start(t), start(t)
	for _, offset := range []time.Duration{time.Hour, -time.Hour, -90*time.Minute - time.Nanosecond, 0} {
		if err := Set(t.Context(), p.cmd.Process.Pid, offset); err != nil {
			t.Fatal(err)
		}
		if got := p.off(t); (got - offset).Abs() > tolerance {
			t.Errorf("got %v, want about %v", got, offset)
		}
		if got := other.off(t); got.Abs() > tolerance {
			t.Errorf("another process: got %v, want about 0", got)
		}
	}
}

func TestProcessesSurviveTheChange(t *testing.T) {
	for range 50 {
		p := start(t)
		if err := Set(t.Context(), p.cmd.Process.Pid, time.Hour); err != nil {
			t.Fatal(err)
		}
		if got := p.off(t); (got - time.Hour).Abs() > tolerance {
			t.Errorf("got %v, want about an hour", got)
		}
		_ = p.cmd.Process.Kill() // before the next one begins
	}
}

func TestStoppedProcessStaysStopped(t *testing.T) {
	p := start(t)
	pid := p.cmd.Process.Pid
	if err := p.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}

	var status syscall.WaitStatus
	if _, err := syscall.Wait4(pid, &status, syscall.WUNTRACED, nil); err != nil || !status.Stopped() {
		t.Fatalf("got %v, %v, want it stopped", status, err)
	}
	if err := Set(t.Context(), pid, time.Hour); err != nil {
		t.Fatal(err)
	}
	if stopped, _, err := threadPositions(pid); err != nil || !stopped {
		t.Errorf("got %v, %v, want it stopped", stopped, err)
	}
	if err := p.cmd.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	if got := p.off(t); (got - time.Hour).Abs() > tolerance {
		t.Errorf("got %v, want about an hour", got)
	}
}

func TestExitedProcessReturnsError(t *testing.T) {
	p := start(t)
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
	if err := Set(t.Context(), p.cmd.Process.Pid, time.Hour); err == nil || !strings.HasPrefix(err.Error(), "clock: ") {
		t.Errorf("got %v, want an error of this package", err)
	}
}
