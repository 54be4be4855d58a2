package task

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// initEnv carries the order to the second start of this program.
const initEnv = "HOLDFAST_TASK_INIT"

// order is what the init of a task does.
type order struct {
	Root     string   // of the image
	Work     string   // a directory for mounts of its own
	Args     []string // of the process
	Env      []string // all of it
	UID, GID int      //
	Init     bool     // the program runs as a child of process 1
	ReadOnly bool     // the root
	Disk     int64    // bytes that may be written to the root
	Mounts   []string // directories that are shared, at the same place
	Binds    map[string]string
	Volumes  []string
	Resolver netip.Addr //
	Hostname string     //
	Hosts    string     // of /etc/hosts
}

// Init turns this process into a task's if it was started for that; it does not
// return then. Call it first in main, or in TestMain.
func Init() {
	text := os.Getenv(initEnv)
	if text == "" || os.Getpid() != 1 {
		return
	}
	var o order
	err := json.Unmarshal([]byte(text), &o)
	if err == nil {
		err = o.run()
	}
	fmt.Fprintf(os.Stderr, "task: init: %v\n", err)
	os.Exit(125)
}

func (o order) run() error {
	if err := unix.Mount("none", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	root, err := o.buildRoot()
	if err != nil {
		return err
	}
	if err := unix.Sethostname([]byte(o.Hostname)); err != nil {
		return err
	}
	if err := errors.Join(unix.Chroot(root), os.Chdir("/")); err != nil {
		return err
	}

	if o.UID != 0 {
		if err := errors.Join(syscall.Setgroups([]int{o.GID}), syscall.Setgid(o.GID), syscall.Setuid(o.UID)); err != nil {
			return err
		}
	}

	if o.Init {
		return o.superviseProgram()
	}
	return fmt.Errorf("starting %s: %w", o.Args[0], syscall.Exec(o.Args[0], o.Args, o.Env))
}

// superviseProgram acts as a container's init process. It starts the program, forwards signals to it, reaps orphans, and
// exits with the program's code. It returns only after an error.
func (o order) superviseProgram() error {
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT)
	program, err := syscall.ForkExec(o.Args[0], o.Args, &syscall.ProcAttr{Env: o.Env, Files: []uintptr{0, 1, 2}})
	if err != nil {
		return fmt.Errorf("starting %s: %w", o.Args[0], err)
	}

	go func() {
		for s := range signals {
			if number, ok := s.(syscall.Signal); ok {
				_ = syscall.Kill(program, number) // it may have exited
			}
		}
	}()

	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, 0, nil)
		switch {
		case err != nil && !errors.Is(err, syscall.EINTR):
			return err
		case pid == program && status.Signaled():
			os.Exit(128 + int(status.Signal()))
		case pid == program:
			os.Exit(status.ExitStatus())
		}
	}
}

// buildRoot mounts the container's root file system and returns its path.
func (o order) buildRoot() (string, error) {
	if err := os.MkdirAll(o.Work, 0o755); err != nil {
		return "", err
	}
	if err := unix.Mount("tmpfs", o.Work, "tmpfs", unix.MS_NOSUID, fmt.Sprintf("mode=755,size=%d", o.Disk)); err != nil {
		return "", fmt.Errorf("mounting the disk: %w", err)
	}

	// Create the mount points and files in the upper layer first, because the mounted root may be read-only.
	upper, root := filepath.Join(o.Work, "upper"), filepath.Join(o.Work, "root")
	for _, d := range slices.Concat([]string{"dev", "etc", "proc"}, o.Mounts, o.Volumes) {
		if err := os.MkdirAll(filepath.Join(upper, d), 0o755); err != nil {
			return "", err
		}
	}
	for target, source := range o.Binds {
		if err := createMountPoint(filepath.Join(upper, target), source); err != nil {
			return "", err
		}
	}
	for _, d := range []string{root, filepath.Join(o.Work, "work")} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			return "", err
		}
	}

	for name, text := range map[string]string{
		"resolv.conf": fmt.Sprintf("nameserver %s\noptions timeout:1 attempts:2\n", o.Resolver), "hosts": o.Hosts, "hostname": o.Hostname + "\n",
	} {
		if err := os.WriteFile(filepath.Join(upper, "etc", name), []byte(text), 0o644); err != nil {
			return "", err
		}
	}

	options := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", o.Root, upper, filepath.Join(o.Work, "work"))
	if err := unix.Mount("overlay", root, "overlay", 0, options); err != nil {
		return "", fmt.Errorf("mounting the image: %w", err)
	}
	if o.ReadOnly {
		if err := unix.Mount("none", root, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, ""); err != nil {
			return "", fmt.Errorf("making the root read-only: %w", err)
		}
	}

	if err := unix.Mount("proc", filepath.Join(root, "proc"), "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return "", fmt.Errorf("mounting proc: %w", err)
	}
	for _, v := range o.Volumes {
		dir := filepath.Join(o.Work, "volumes", v)
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.Chown(dir, o.UID, o.GID), unix.Mount(dir, filepath.Join(root, v), "", unix.MS_BIND, "")); err != nil {
			return "", fmt.Errorf("mounting the volume %s: %w", v, err)
		}
	}

	for _, m := range o.Mounts {
		if err := unix.Mount(m, filepath.Join(root, m), "", unix.MS_BIND, ""); err != nil {
			return "", fmt.Errorf("mounting %s: %w", m, err)
		}
	}

	// The devices come before the binds, because mounting /dev would hide a bind below it.
	if err := o.createDevices(root); err != nil {
		return "", err
	}
	for target, source := range o.Binds {
		at := filepath.Join(root, target)
		if strings.HasPrefix(target, "/dev/") { // which is a file system of its own
			if err := createMountPoint(at, source); err != nil {
				return "", err
			}
		}
		if err := unix.Mount(source, at, "", unix.MS_BIND, ""); err != nil {
			return "", fmt.Errorf("mounting %s at %s: %w", source, target, err)
		}
	}
	return root, nil
}

// createMountPoint makes what source can be mounted at.
func createMountPoint(at, source string) error {
	info, err := os.Stat(source)
	if err != nil {
		return err
	}
	if info.IsDir() {
		return os.MkdirAll(at, 0o755)
	}
	return errors.Join(os.MkdirAll(filepath.Dir(at), 0o755), os.WriteFile(at, nil, 0o644))
}

// createDevices creates the devices that every container has.
func (o order) createDevices(root string) error {
	dev := filepath.Join(root, "dev")
	if err := unix.Mount("tmpfs", dev, "tmpfs", unix.MS_NOSUID|unix.MS_NOEXEC, "mode=755,size=64k"); err != nil {
		return fmt.Errorf("mounting /dev: %w", err)
	}
	for name := range strings.FieldsSeq("null zero full random urandom") {
		at := filepath.Join(dev, name)
		if err := os.WriteFile(at, nil, 0o644); err != nil {
			return err
		}
		if err := unix.Mount("/dev/"+name, at, "", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("mounting /dev/%s: %w", name, err)
		}
	}
	return nil
}
