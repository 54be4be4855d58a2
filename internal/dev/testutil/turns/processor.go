package turns

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Processor returns what tells how long the sessions of a PostgreSQL server have computed, of
// which one is known by its process, 0 for none, and other processes with them. It is for Linux;
// elsewhere the time is 0.
func Processor(session int, others ...int) func() time.Duration {
	server := stat(session).parent
	return func() (sum time.Duration) {
		sum = stat(server).children // sessions that have exited
		processes, _ := filepath.Glob("/proc/[0-9]*")
		for _, p := range processes {
			pid, _ := strconv.Atoi(filepath.Base(p))
			if s := stat(pid); (server != 0 && s.parent == server) || slices.Contains(others, pid) {
				sum += s.computed
			}
		}
		return sum
	}
}

// process is what Linux says of one.
type process struct {
	parent int
	// computed is its own processor time, and children that of its children that have exited.
	computed, children time.Duration
}

func stat(pid int) (p process) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:])) // a name may have spaces
	if len(fields) < 15 {
		return p
	}
	number := func(i int) int { n, _ := strconv.Atoi(fields[i]); return n }
	const tick = 10 * time.Millisecond
	return process{parent: number(1), computed: time.Duration(number(11)+number(12)) * tick, children: time.Duration(number(13)+number(14)) * tick}
}
