package task

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const (
	// groupPrefix marks the cgroups of this program.
	groupPrefix = "holdfast-lab-"
	quotaPeriod = 100_000 // microseconds, what container runtimes use
)

// group is a cgroup with one controller.
type group struct {
	dir string
	v2  bool
}

// Quota is a cgroup whose processes come before those of others, and may be held
// to a share of a CPU.
type Quota struct{ group }

// Memory is a cgroup whose processes together have no more than so much memory:
// the kernel kills one that wants more.
type Memory struct{ group }

// Freezer is a cgroup that can hold all its processes, as a host that hangs: not even
// SIGKILL has an effect before they go on.
type Freezer struct{ group }

// controllerRoot returns where cgroups with a controller are made, and whether that
// is cgroup v2.
func controllerRoot(controller string) (dir string, v2 bool, err error) {
	f, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return "", false, err
	}
	defer f.Close() //nolint:errcheck // it was only read

	unified := ""
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		before, after, found := strings.Cut(lines.Text(), " - ")
		fields, kind := strings.Fields(before), strings.Fields(after)
		if !found || len(fields) < 5 || len(kind) < 3 {
			continue
		}
		switch {
		case kind[0] == "cgroup" && slices.Contains(strings.Split(kind[2], ","), controller):
			return fields[4], false, nil
		case kind[0] == "cgroup2":
			unified = fields[4]
		}
	}

	if err := lines.Err(); err != nil {
		return "", false, err
	}
	if unified == "" {
		return "", false, errors.New("no cgroup file system is mounted: mount one at /sys/fs/cgroup")
	}
	if controller == "freezer" { // each cgroup can
		return unified, true, nil
	}

	controllers, err := os.ReadFile(filepath.Join(unified, "cgroup.controllers"))
	if err != nil {
		return "", false, err
	}
	if !slices.Contains(strings.Fields(string(controllers)), controller) {
		return "", false, fmt.Errorf("%s has no %s controller: delegate it to this container", unified, controller)
	}
	if err := os.WriteFile(filepath.Join(unified, "cgroup.subtree_control"), []byte("+"+controller), 0); err != nil {
		return "", false, fmt.Errorf("switching the %s controller on in %s: %w: move the processes that are in this cgroup itself into one below it", controller, unified, err)
	}
	return unified, true, nil
}

// openGroup returns a cgroup that newGroup has made.
func openGroup(controller, name string) (group, error) {
	root, v2, err := controllerRoot(controller)
	if err != nil {
		return group{}, fmt.Errorf("finding a cgroup for %s: %w", controller, err)
	}
	return group{filepath.Join(root, groupPrefix+name), v2}, nil
}

// newGroup makes a cgroup unless it is there.
func newGroup(controller, name string) (group, error) {
	g, err := openGroup(controller, name)
	if err != nil {
		return g, err
	}
	if err := os.Mkdir(g.dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return g, fmt.Errorf("making a cgroup: %w: this needs root, and a container --privileged", err)
	}
	return g, nil
}

func (g group) write(file, value string) error {
	return os.WriteFile(filepath.Join(g.dir, file), []byte(value), 0)
}

// readCount reads a number that follows a name in a file of the cgroup.
func (g group) readCount(file, name string) (int, error) {
	text, err := os.ReadFile(filepath.Join(g.dir, file))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if n, value, _ := strings.Cut(strings.TrimSpace(line), " "); n == name {
			return strconv.Atoi(value)
		}
	}
	return 0, fmt.Errorf("%s does not count %s", file, name)
}

// Add puts a process into the cgroup, with all its threads. The memory that it has is counted
// elsewhere.
func (g group) Add(pid int) error {
	if err := g.write("cgroup.procs", strconv.Itoa(pid)); err != nil {
		return fmt.Errorf("moving a process into a cgroup: %w", err)
	}
	return nil
}

// Remove removes the cgroup, which must be empty.
func (g group) Remove() { _ = os.Remove(g.dir) } // Sweep tries again

// NewQuota makes a cgroup with a share of CPUs, 0 for no bound.
func NewQuota(name string, cpus float64) (*Quota, error) {
	g, err := newGroup("cpu", name)
	if err != nil {
		return nil, err
	}
	// The weight makes sure of the share while others use the machine.
	weight, value := "cpu.shares", "102400"
	if g.v2 {
		weight, value = "cpu.weight", "10000"
	}
	q := &Quota{g}
	return q, errors.Join(q.write(weight, value), q.Set(cpus))
}

// OpenQuota returns a cgroup that NewQuota has made.
func OpenQuota(name string) (*Quota, error) {
	g, err := openGroup("cpu", name)
	return &Quota{g}, err
}

// Set changes the share of CPUs, 0 for no bound.
func (q *Quota) Set(cpus float64) error {
	run, period := strconv.Itoa(int(cpus*quotaPeriod)), strconv.Itoa(quotaPeriod)
	switch {
	case q.v2 && cpus == 0:
		return q.write("cpu.max", "max "+period)
	case q.v2:
		return q.write("cpu.max", run+" "+period)
	case cpus == 0:
		run = "-1"
	}
	return errors.Join(q.write("cpu.cfs_period_us", period), q.write("cpu.cfs_quota_us", run))
}

// Periods returns how many periods there were, and in how many of them processes
// were held back because the share was used up.
func (q *Quota) Periods() (all, throttled int, err error) {
	all, err = q.readCount("cpu.stat", "nr_periods")
	if err == nil {
		throttled, err = q.readCount("cpu.stat", "nr_throttled")
	}
	return all, throttled, err
}

// NewMemory makes a cgroup with a bound in bytes, 0 for none.
func NewMemory(name string, limit int64) (*Memory, error) {
	g, err := newGroup("memory", name)
	if err != nil {
		return nil, err
	}
	m := &Memory{g}
	return m, m.Set(limit)
}

// OpenMemory returns a cgroup that NewMemory has made.
func OpenMemory(name string) (*Memory, error) {
	g, err := openGroup("memory", name)
	return &Memory{g}, err
}

// Set changes the bound in bytes, 0 for none.
func (m *Memory) Set(limit int64) error {
	file, none := "memory.limit_in_bytes", "-1"
	if m.v2 {
		file, none = "memory.max", "max"
	}
	if limit == 0 {
		return m.write(file, none)
	}
	return m.write(file, strconv.FormatInt(limit, 10))
}

// Used returns how many bytes the processes have.
func (m *Memory) Used() (int64, error) {
	file := "memory.usage_in_bytes"
	if m.v2 {
		file = "memory.current"
	}
	text, err := os.ReadFile(filepath.Join(m.dir, file))
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
}

// Kills returns how many processes the kernel has killed for want of memory.
func (m *Memory) Kills() (int, error) {
	if m.v2 {
		return m.readCount("memory.events", "oom_kill")
	}
	return m.readCount("memory.oom_control", "oom_kill")
}

// NewFreezer makes a cgroup whose processes go on until it is frozen.
func NewFreezer(name string) (*Freezer, error) {
	g, err := newGroup("freezer", name)
	return &Freezer{g}, err
}

// Set holds the processes, or lets them go on.
func (f *Freezer) Set(frozen bool) error {
	switch {
	case f.v2 && frozen:
		return f.write("cgroup.freeze", "1")
	case f.v2:
		return f.write("cgroup.freeze", "0")
	case frozen:
		return f.write("freezer.state", "FROZEN")
	}
	return f.write("freezer.state", "THAWED")
}

// Sweep removes cgroups that a killed run has left.
func Sweep() { removeCgroups("*") }

// removeCgroups removes the cgroups of a name, or of all that a pattern matches.
func removeCgroups(name string) {
	for _, controller := range []string{"cpu", "memory", "freezer"} {
		root, _, err := controllerRoot(controller)
		if err != nil {
			continue
		}
		left, err := filepath.Glob(filepath.Join(root, groupPrefix+name))
		if err != nil {
			return
		}
		for _, dir := range left {
			_ = os.Remove(dir) // refused while processes are in it
		}
	}
}

// MissingForLimits returns nil when tasks can be held to a share of CPUs and of memory on this
// machine, else what is missing.
func MissingForLimits() error {
	_, _, cpu := controllerRoot("cpu")
	_, _, memory := controllerRoot("memory")
	return errors.Join(cpu, memory)
}
