// Package container finds the memory limit and the volumes of the container in which the process runs.
package container

import (
	"bufio"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-go/holdfast/bootstrap/platform"
)

// memoryShare is the fraction of the available memory that the Go runtime may use. The rest is for
// SQLite, thread stacks and other memory that the runtime does not count.
const memoryShare = 0.85

// Memory is the memory of a container. Its sizes are in bytes, and are 0 if there is no limit.
type Memory struct {
	// Limit is the size at which the kernel kills the process.
	Limit int64
	// ForGo is the part of Limit that the Go runtime may use.
	ForGo int64
	// Source is "cgroup" or "task".
	Source string
}

// ReadMemory returns the smaller of the limits of the process's cgroup and its ECS task. task may be nil.
func ReadMemory(task *platform.Task) Memory {
	limit, source := cgroupMemory("/proc/self"), "cgroup"
	if task != nil && task.Memory > 0 && (limit == 0 || task.Memory < limit) {
		limit, source = task.Memory, "task"
	}
	return Memory{Limit: limit, ForGo: int64(memoryShare * float64(limit)), Source: source}
}

// unlimited exceeds the memory of any machine. cgroup v1 uses such values for "no limit".
const unlimited = 1 << 50

// cgroupMemory returns the smallest limit of the process's cgroup and its ancestors, or 0 if there
// is none. proc is the process's directory in /proc.
func cgroupMemory(proc string) int64 {
	var least int64
	take := func(file string) {
		text, err := os.ReadFile(file)
		if err != nil {
			return
		}
		// A cgroup without a limit has "max" in v2, which does not parse, and a huge number in v1.
		if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && n > 0 && n < unlimited && (least == 0 || n < least) {
			least = n
		}
	}

	v1, v2 := cgroupPaths(proc)
	mounts, err := os.Open(filepath.Join(proc, "mountinfo"))
	if err != nil {
		return 0
	}
	defer mounts.Close() //nolint:errcheck // it was only read

	lines := bufio.NewScanner(mounts)
	for lines.Scan() {
		before, after, _ := strings.Cut(lines.Text(), " - ")
		fields, kind := strings.Fields(before), strings.Fields(after)
		if len(fields) < 5 || len(kind) < 3 {
			continue
		}

		path, file := v2, "memory.max"
		switch {
		case kind[0] == "cgroup" && slices.Contains(strings.Split(kind[2], ","), "memory"):
			path, file = v1, "memory.limit_in_bytes"
		case kind[0] != "cgroup2":
			continue
		}

		// The mount shows the tree below fields[3]; in a container, that is the container's cgroup.
		inside, ok := strings.CutPrefix(path, strings.TrimSuffix(fields[3], "/"))
		if !ok {
			inside = ""
		}

		for dir := filepath.Join(fields[4], inside); len(dir) >= len(fields[4]); dir = filepath.Dir(dir) {
			take(filepath.Join(dir, file))
		}
	}
	return least
}

// cgroupPaths returns the process's cgroup in the memory tree of v1, and in v2.
func cgroupPaths(proc string) (v1, v2 string) {
	text, err := os.ReadFile(filepath.Join(proc, "cgroup"))
	if err != nil {
		return "", ""
	}
	for line := range strings.Lines(string(text)) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		switch {
		case len(parts) < 3:
		case parts[1] == "":
			v2 = parts[2]
		case slices.Contains(strings.Split(parts[1], ","), "memory"):
			v1 = parts[2]
		}
	}
	return v1, v2
}
