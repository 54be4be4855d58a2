package browsertest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// CPU says how much processor time Chromium's processes have used, by their
// kind: "browser", "renderer" (the pages), "gpu-process" (painting) and others.
// Those that have ended do not count. It reads /proc, and so needs Linux.
func (b *Browser) CPU() (map[string]time.Duration, error) {
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil || len(stats) == 0 {
		return nil, fmt.Errorf("browsertest: there is no /proc to read processor times from: %w", err)
	}

	type process struct {
		parent int
		used   time.Duration
	}
	const tick = time.Second / 100 // what Linux reports in, whatever its own clock
	all := map[int]process{}
	for _, file := range stats {
		data, err := os.ReadFile(file)
		if err != nil {
			continue // it has ended
		}
		_, rest, _ := strings.Cut(string(data), ") ") // the name may have spaces
		fields := strings.Fields(rest)
		const parent, user, system = 1, 11, 12 // of what follows the name, see proc(5)
		if len(fields) <= system {
			continue
		}

		number := func(i int) int { n, _ := strconv.Atoi(fields[i]); return n }
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
		if err != nil {
			continue
		}
		all[pid] = process{number(parent), time.Duration(number(user)+number(system)) * tick}
	}

	kind := regexp.MustCompile(`--type=([a-z-]+)`)
	out := map[string]time.Duration{}
	for pid, p := range all {
		// Only the browser's own process and its descendants count.
		above := pid
		for above != b.Process() && all[above].parent != 0 {
			above = all[above].parent
		}
		if above != b.Process() {
			continue
		}

		name := "browser"
		if line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); err == nil {
			if m := kind.FindSubmatch(line); m != nil {
				name = string(m[1])
			}
		}
		out[name] += p.used
	}
	return out, nil
}
