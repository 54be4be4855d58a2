//go:build linux && ecslab

package task

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

func TestMain(m *testing.M) { Main(m.Run) }

// within bounds what takes milliseconds.
const within = time.Minute

var (
	network *vpc.VPC
	count   int
)

// run starts the probe as a task.
func run(t *testing.T, change func(*Config), args ...string) (*Process, func() string) {
	t.Helper()
	ctx := context.WithoutCancel(t.Context())
	var err error
	if network == nil {
		if network, err = vpc.New(ctx); err != nil {
			t.Fatal(err)
		}
	}

	place, err := network.AddTask(ctx, 1)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("CGO_ENABLED", "0")
	image, err := FromBinary(t.TempDir(), "probe:1", buildtest.Program(t, "ecslab/task/testdata/probe"), args...)
	if err != nil {
		t.Fatal(err)
	}

	count++
	cfg := Config{Name: fmt.Sprintf("probe%d", count), Log: filepath.Join(t.TempDir(), "log"), Image: image, Env: map[string]string{"A": "b"}, ReadOnly: true}
	if change != nil {
		change(&cfg)
	}

	p, err := Launch(cfg, place)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = p.Signal(syscall.SIGKILL)
		<-p.Done()
	})
	return p, func() string {
		raw, err := os.ReadFile(cfg.Log)
		if err != nil {
			t.Fatal(err)
		}
		return string(raw)
	}
}

// ended waits for the end of a process.
func ended(t *testing.T, p *Process) int {
	t.Helper()
	select {
	case <-p.Done():
	case <-time.After(within):
		t.Fatalf("it runs after %v", within)
	}
	return p.ExitCode()
}

// ready waits for the first output.
func ready(t *testing.T, said func() string) {
	t.Helper()
	for began := time.Now(); !strings.Contains(said(), "ready"); {
		if time.Since(began) > within {
			t.Fatalf("it is not ready: %s", said())
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func TestTaskSeesItsImageOnly(t *testing.T) {
	shared := filepath.Join(vpc.Scratch, "shared")
	if err := os.MkdirAll(shared, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(shared, 0o777); err != nil {
		t.Fatal(err)
	}

	file := filepath.Join(shared, "file")
	var heard []string
	p, said := run(t, func(c *Config) {
		c.Mounts, c.Heard = []string{shared}, func(line []byte) { heard = append(heard, string(line)+"\n") }
	}, "look", "/data/file", file, "/dev/null")
	if code := ended(t, p); code != 0 {
		t.Errorf("got exit code %d", code)
	}

	text := said()
	for _, want := range []string{
		"pid 1 uid 65532 host ip-10-77-1-", "root data,dev,etc,probe,proc,run,tmp args /probe A=b", `resolver "nameserver 10.77.0.2`,
		"writing /data/file: open /data/file: read-only file system", "writing " + file + ": <nil>", "writing /dev/null: <nil>",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("got\n%s, want %q in it", text, want)
		}
	}

	if got := strings.Join(heard, ""); got != text {
		t.Errorf("got lines\n%s, want those of the log\n%s", got, text)
	}
	if _, err := os.Stat(file); err != nil {
		t.Errorf("what it wrote to a mount: %v", err)
	}
}

func TestVolumeOnReadOnlyRoot(t *testing.T) {
	for want, volumes := range map[string][]string{"<nil>": {"/tmp"}, "open /tmp/file: read-only file system": nil} {
		p, said := run(t, func(c *Config) { c.Volumes = volumes }, "look", "/tmp/file")
		ended(t, p)
		if text := said(); !strings.Contains(text, "writing /tmp/file: "+want) {
			t.Errorf("volumes %q: got\n%s, want the result %s", volumes, text, want)
		}
	}
}

func TestWritableRootLeavesImageUnchanged(t *testing.T) {
	p, said := run(t, func(c *Config) { c.ReadOnly, c.User = false, "0" }, "look", "/data/file")
	ended(t, p)
	if text := said(); !strings.Contains(text, "writing /data/file: <nil>") || !strings.Contains(text, "uid 0") {
		t.Errorf("got\n%s", text)
	}
	if _, err := os.Stat(filepath.Join(p.order.Root, "data", "file")); err == nil {
		t.Error("it wrote to its image")
	}
}

func TestProcessOneIgnoresUnhandledSIGTERM(t *testing.T) {
	p, said := run(t, func(c *Config) { c.Command = []string{"deaf"} })
	ready(t, said)
	if err := p.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}

	// The Go runtime handles SIGTERM by ending itself with that signal, which the
	// kernel does not let process 1 do; what Go does then is exit with 2.
	select {
	case <-p.Done():
		if code := p.ExitCode(); code == 128+int(syscall.SIGTERM) {
			t.Errorf("got exit code %d: it was ended by SIGTERM, which process 1 is not", code)
		}
	case <-time.After(time.Second):
	}

	if err := p.Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	ended(t, p)
}

func TestExitCodesAreThoseOfECS(t *testing.T) {
	polite, said := run(t, nil, "polite")
	ready(t, said)
	if err := polite.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if got := ended(t, polite); got != 3 {
		t.Errorf("a process that ends itself: got %d, want its own 3", got)
	}

	killed, said := run(t, nil, "polite")
	ready(t, said)
	if err := killed.Signal(syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if got := ended(t, killed); got != 137 {
		t.Errorf("a process that is killed: got %d, want 137", got)
	}
}

func TestRunProgramInsideTask(t *testing.T) {
	p, said := run(t, nil, "polite")
	ready(t, said)
	if err := p.Exec(t.Context(), "/probe", "alive"); err != nil {
		t.Error(err)
	}
	if err := p.Exec(t.Context(), "/gone"); err == nil {
		t.Error("a program that is not there: got no error")
	}

	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if err := p.Exec(ctx, "/probe", "deaf"); err == nil {
		t.Error("a program that hangs: got no error")
	}
	if cpu, memory := p.Usage(); cpu < 0 || memory == 0 {
		t.Errorf("got usage %v and %d bytes", cpu, memory)
	}
}

func TestUnrunnableImagesAreRejected(t *testing.T) {
	if _, err := FromBinary(t.TempDir(), "x", "/bin/sh"); err == nil || !strings.Contains(err.Error(), "CGO_ENABLED=0") {
		t.Errorf("a program that needs a loader: got %v, want the remedy", err)
	}
	if _, _, err := parseUser("nobody"); err == nil {
		t.Error("a user by name: got no error")
	}
}

func TestProcessKilledAfterStopTimeout(t *testing.T) {
	polite, said := run(t, nil, "polite")
	ready(t, said)
	if err := polite.Stop(t.Context(), within); err != nil || polite.ExitCode() != 3 {
		t.Errorf("got %v and exit code %d, want its own 3", err, polite.ExitCode())
	}
	faults := NewFaults(network, nil)
	held, said := run(t, func(c *Config) { c.Faults = faults }, "polite")
	ready(t, said)
	if err := faults.Pause(t.Context(), held.cfg.Name); err != nil {
		t.Fatal(err)
	}
	if err := held.Stop(t.Context(), time.Millisecond); err == nil || held.ExitCode() != 137 {
		t.Errorf("one that hears no SIGTERM: got %v and exit code %d, want an error and 137", err, held.ExitCode())
	}
}

func TestFaultsOfTaskAreUndone(t *testing.T) {
	if err := MissingForLimits(); err != nil {
		t.Fatal(err)
	}
	ctx := t.Context()
	var noted []string
	var faults *Faults
	p, said := run(t, func(c *Config) {
		faults = NewFaults(network, func(fault, task string) { noted = append(noted, fault+" "+task) })
		c.Faults = faults
	}, "polite")
	ready(t, said)
	name := p.cfg.Name
	refused := func() bool { // by the address of the task, where nobody listens
		ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		defer cancel()
		_, err := p.place.Dial(ctx, "tcp", net.JoinHostPort(vpc.Own().String(), "1"))
		return errors.Is(err, syscall.ECONNREFUSED)
	}
	for _, do := range []func(context.Context, ...string) error{faults.Squeeze, faults.Vanish, faults.Freeze, faults.Kill} {
		if err := do(ctx, name, "nobody"); err != nil {
			t.Error(err)
		}
	}

	if refused() {
		t.Error("a task that vanished is heard")
	}
	if p.Ended() {
		t.Error("SIGKILL ended a task that is frozen")
	}
	if err := faults.Heal(ctx); err != nil {
		t.Error(err)
	}
	if code := ended(t, p); code != 137 {
		t.Errorf("after it was thawed: got exit code %d, want 137", code)
	}

	waittest.Nil(t, "the cable", func() error {
		if !refused() {
			return errors.New("it is out")
		}
		return nil
	})
	if err := faults.Kill(ctx, name); err != nil {
		t.Errorf("a task that has ended: %v", err)
	}
	if want := []string{"squeeze " + name, "vanish " + name, "freeze " + name, "kill " + name, "heal ", "thaw " + name}; len(noted) < len(want) || !slices.Equal(noted[:len(want)], want) {
		t.Errorf("got notes %q, want %q first", noted, want)
	}
}
