//go:build system && linux

package awake

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

// childEnv is set if the test binary runs a Clock instead of the test.
const childEnv = "AWAKE_TEST_CHILD"

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// reportPauses runs a Clock, and prints the sum of its pauses for each byte of input.
func reportPauses(t *testing.T) {
	t.Helper()
	c := Clock{seen: time.Now()} // the first pause may precede Run
	go c.Run(t.Context())
	for {
		if _, err := os.Stdin.Read(make([]byte, 1)); err != nil {
			return
		}

		c.Now()
		c.mu.Lock()
		paused := c.paused
		c.mu.Unlock()
		_, err := fmt.Fprintln(os.Stdout, int64(paused))
		check(t, err)
	}
}

// A Clock excludes the whole of a pause that is longer than a second, and never more time than has passed. It ignores
// a pause of 700 ms. Between those lengths, the result depends on the time since the last tick.
func TestClockInStoppedProcess(t *testing.T) {
	if os.Getenv(childEnv) != "" {
		reportPauses(t)
		return
	}

	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env, cmd.Stderr = append(os.Environ(), childEnv+"=1"), os.Stderr
	in, err := cmd.StdinPipe()
	check(t, err)
	out, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // it has been killed

	readPaused := func() (paused time.Duration) {
		_, err := fmt.Fprintln(in)
		check(t, err)
		_, err = fmt.Fscanln(out, &paused)
		check(t, err)
		return paused
	}

	for _, ms := range []int{700, 900, 1001, 1100, 1500} {
		pause, started, before := time.Duration(ms)*time.Millisecond, time.Now(), readPaused()
		time.Sleep(tick * 4 / 5)
		check(t, cmd.Process.Signal(syscall.SIGSTOP))
		_, err := syscall.Wait4(cmd.Process.Pid, nil, syscall.WUNTRACED, nil)
		check(t, err)
		time.Sleep(pause)
		check(t, cmd.Process.Signal(syscall.SIGCONT))

		// The upper bounds use the measured time, because a slow machine extends the pause.
		switch got, elapsed := readPaused()-before, time.Since(started); {
		case pause > time.Second && got < pause:
			t.Errorf("pause of %v: the clock has excluded %v, want the whole pause", pause, got)
		case got > elapsed || (got > 0 && got <= time.Second):
			t.Errorf("pause of %v within %v: the clock has excluded %v", pause, elapsed, got)
		}
	}
}
