package diagnosis

import (
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// full is the memory usage, in percent of the limit, above which a problem is reported.
	full = 92
	// collecting is the percentage of CPU time that garbage collection may use near GOMEMLIMIT.
	collecting = 25
)

// cgroupDirs returns the candidate directories of a container's cgroup, for cgroup v2 and v1. Each may
// be at its own path or, inside a container, at the root.
func cgroupDirs(root, own, controller string) []string {
	dirs := []string{root, filepath.Join(root, controller)}
	for line := range strings.Lines(own) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, path, _ := strings.Cut(rest, ":")
		switch {
		case controllers == "":
			dirs = slices.Insert(dirs, 0, filepath.Join(root, path))
		case slices.Contains(strings.Split(controllers, ","), controller):
			dirs = slices.Insert(dirs, 0, filepath.Join(root, controller, path))
		}
	}
	return dirs
}

// ownCgroupDirs returns the candidate cgroup directories of this process.
func (w *Watch) ownCgroupDirs(controller string) []string {
	if w.cfg.Simulated {
		return nil
	}
	own, _ := os.ReadFile("/proc/self/cgroup")
	return cgroupDirs("/sys/fs/cgroup", string(own), controller)
}

// containerMemory returns the memory usage and limit of this process's container.
func (w *Watch) containerMemory() (used float64, limit int64, ok bool) {
	for _, dir := range w.ownCgroupDirs("memory") {
		used, limit, ok = cgroupMemory(dir)
		if ok {
			return used, limit, ok
		}
	}
	return 0, 0, false
}

// cgroupMemory returns a cgroup's memory usage, excluding the inactive file cache, and its limit.
func cgroupMemory(dir string) (used float64, limit int64, ok bool) {
	number := func(names ...string) (int64, bool) {
		for _, name := range names {
			if text, err := os.ReadFile(filepath.Join(dir, name)); err == nil {
				n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
				return n, err == nil && n > 0
			}
		}
		return 0, false
	}
	limit, ok = number("memory.max", "memory.limit_in_bytes") // without a limit "max", or more than any machine has
	current, there := number("memory.current", "memory.usage_in_bytes")
	if !ok || !there {
		return 0, 0, false
	}

	stat, _ := os.ReadFile(filepath.Join(dir, "memory.stat"))
	cache, all := statValue(stat, "total_inactive_file")
	if !all {
		cache, _ = statValue(stat, "inactive_file")
	}
	return float64(current - cache), limit, true
}

// statValue returns a number from a file of the kernel that has a name and a number in each line.
func statValue(stat []byte, name string) (n int64, ok bool) {
	for line := range strings.Lines(string(stat)) {
		if text, found := strings.CutPrefix(line, name+" "); found {
			n, _ = strconv.ParseInt(strings.TrimSpace(text), 10, 64)
			return n, true
		}
	}
	return 0, false
}

// throttledTime returns how long the container has been throttled for exceeding its CPU quota, summed
// over all CPUs. It returns 0 if there is no quota.
func throttledTime(dirs []string) time.Duration {
	for _, dir := range dirs {
		stat, _ := os.ReadFile(filepath.Join(dir, "cpu.stat"))
		if n, ok := statValue(stat, "throttled_usec"); ok {
			return time.Duration(n) * time.Microsecond
		}
		if n, ok := statValue(stat, "throttled_time"); ok { // version 1
			return time.Duration(n)
		}
	}
	return 0
}

// collector measures garbage collection between two polls.
type collector struct{ gc, all float64 }

// cpuShare returns the fraction of CPU time spent on garbage collection, or 0 if memory is not near
// the limit.
func (c *collector) cpuShare() float64 {
	samples := []metrics.Sample{{Name: "/cpu/classes/gc/total:cpu-seconds"}, {Name: "/cpu/classes/total:cpu-seconds"}, {Name: "/cpu/classes/idle:cpu-seconds"}, {Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples)
	gc, all := samples[0].Value.Float64(), samples[1].Value.Float64()-samples[2].Value.Float64()
	share := (gc - c.gc) / max(all-c.all, 0.1)
	c.gc, c.all = gc, all
	limit := debug.SetMemoryLimit(-1)
	if used := samples[3].Value.Uint64() - samples[4].Value.Uint64(); limit == math.MaxInt64 || float64(used) < 0.9*float64(limit) {
		return 0
	}
	return share
}
