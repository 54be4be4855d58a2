//go:build linux

package vpc

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// inside marks the second start of the program.
const inside = "HOLDFAST_VPC_INSIDE"

// Missing returns nil when this machine can make a VPC, else an error that says
// all that is missing and what to do about it.
func Missing() error {
	var errs []error
	if os.Geteuid() != 0 {
		errs = append(errs, errors.New("vpc: namespaces need root: run it as root, for example with sudo"))
	}
	for _, tool := range []struct{ name, debian string }{{"ip", "iproute2"}, {"nft", "nftables"}} {
		if _, err := exec.LookPath(tool.name); err != nil {
			errs = append(errs, fmt.Errorf("vpc: the program %s is missing: install it (Debian: apt-get install %s)", tool.name, tool.debian))
		}
	}
	return errors.Join(errs...)
}

// Enter starts this program once more, with the same arguments, in namespaces of
// its own. In the first process it returns false and the exit code of the second
// when that has ended; in the second it returns true, and whatever that does to
// mounts and networks stays there. The first passes SIGINT and SIGTERM on, and SIGHUP as SIGTERM.
//
// Call it first in main, or in TestMain.
func Enter() (entered bool, code int, err error) {
	if os.Getenv(inside) != "" && os.Getpid() == 1 {
		return true, 0, errors.Join(os.Unsetenv(inside), setUpMounts())
	}
	if err := Missing(); err != nil {
		return false, 1, err
	}

	// The system kills the second process when the thread that started it ends.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP)
	}
	defer signal.Stop(signals)

	cmd := exec.Command("/proc/self/exe", os.Args[1:]...) //nolint:noctx // signals end it
	cmd.Args[0] = os.Args[0]
	cmd.Env = append(os.Environ(), inside+"=1")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET | syscall.CLONE_NEWPID,
		Setpgid:    true, // a terminal's Ctrl-C arrives once, by way of this process
		Pdeathsig:  syscall.SIGKILL,
	}
	if err := cmd.Start(); err != nil {
		return false, 1, fmt.Errorf("vpc: making namespaces: %w: in a container this needs --privileged", err)
	}

	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	for {
		select {
		case s := <-signals:
			if s == syscall.SIGHUP {
				s = syscall.SIGTERM
			}
			_ = cmd.Process.Signal(s) // it may have ended just now
		case err := <-done:
			if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
				return false, exit.ExitCode(), nil
			}
			if err != nil {
				return false, 1, fmt.Errorf("vpc: the program in the namespaces: %w", err)
			}
			return false, 0, nil
		}
	}
}

// setUpMounts creates private mounts for the new namespaces.
func setUpMounts() error {
	for _, m := range []struct {
		what, target, kind string
		flags              uintptr
		data               string
	}{
		{"none", "/", "", unix.MS_REC | unix.MS_PRIVATE, ""},
		{"proc", "/proc", "proc", unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC, ""},
		{"tmpfs", "/run", "tmpfs", unix.MS_NOSUID | unix.MS_NODEV, "mode=755"}, // ip keeps namespaces below
	} {
		if err := unix.Mount(m.what, m.target, m.kind, m.flags, m.data); err != nil {
			return fmt.Errorf("vpc: mounting %s at %s: %w: in a container this needs --privileged", m.what, m.target, err)
		}
	}

	for _, dir := range []string{netns, Scratch} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return fmt.Errorf("vpc: %w", err)
		}
	}

	if path, err := os.Readlink("/var/run"); err != nil || (strings.TrimPrefix(path, "/") != "run" && path != "../run") {
		return fmt.Errorf("vpc: /var/run is not a link to /run, where ip keeps namespaces: make it one (it is %q)", path)
	}
	return nil
}
