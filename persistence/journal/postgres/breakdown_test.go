//go:build postgres && linux

package postgres_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
)

// BenchmarkBreakdown shows what each part of the typical mix costs the nodes, by removing one part at a time.
func BenchmarkBreakdown(b *testing.B) {
	all := builds(b)
	current := all[len(all)-1].binary
	load := bankLoad{bankClients, zipf(), 0.2}
	_, url := newDatabase(b)
	apis, _ := startBanks(b, current, bankProcesses, func(int) []string { return []string{"-database", url} })
	sql := connectBank(b, url, apis).opened(typicalAccounts)
	start := func(binary, flags string) *testBank {
		return startHoldfast(b, binary, strings.Fields(flags)...).opened(typicalAccounts)
	}
	const typical = "-views 1 -in-memory 1500"
	var sides []turns.Side
	var costs []*usage
	add := func(name string, k *testBank) {
		side, cost := k.metered(name, load)
		sides, costs = append(sides, side), append(costs, cost)
	}
	add("one statement", sql)
	for _, v := range all {
		add(v.name, start(v.binary, typical))
	}

	add("without forwarding", start(current, typical).direct(typicalAccounts))
	add("without loads", start(current, "-views 1"))
	add("without the view", start(current, "-in-memory 1500"))
	add("without metrics", start(current, typical+" -no-metrics"))
	compareBanks(b, time.Second, sides)
	for i, c := range costs {
		b.Logf("%-20s per call: %5.1f µs, %4.2f reads and writes, %4.2f context switches, %3.0f allocations",
			sides[i].Name, c.micros/c.calls, c.syscalls/c.calls, c.switches/c.calls, c.allocations/c.calls)
	}
}

// direct gives each client a connection to every process, so that it can contact the owner of an account.
func (k *testBank) direct(accounts int) *testBank {
	for c := len(k.clients); c < bankClients*len(k.apis); c++ {
		k.clients = append(k.clients, turns.NewClient(k.tb, k.apis[c%len(k.apis)]))
	}
	k.owners = make([]int, accounts)
	for account := range k.owners {
		for k.owners[account] < len(k.apis)-1 && k.get(k.owners[account], fmt.Sprint("/owns/acc-", account)) != "true" {
			k.owners[account]++
		}
	}
	return k
}

// usage is the work of a bank's processes.
type usage struct{ calls, micros, syscalls, switches, allocations float64 }

// metered is like side, but also adds up the usage during the turns.
func (k *testBank) metered(name string, load bankLoad) (turns.Side, *usage) {
	inner, u := k.side(name, 0, load), &usage{}
	count := func(sign float64) {
		u.calls += sign * float64(k.calls)
		for process := range k.apis {
			pid := k.number(process, "/pid")
			u.micros += sign * float64(turns.Processor(0, pid)().Microseconds())
			u.syscalls += sign * sumFields(fmt.Sprintf("/proc/%d/io", pid), "sysc")
			u.switches += sign * sumFields(fmt.Sprintf("/proc/%d/task/*/status", pid), "ctxt_switches")
			u.allocations += sign * float64(k.number(process, "/allocations"))
		}
	}
	return turns.Side{Name: name, Run: func(d time.Duration) float64 {
		count(-1)
		defer count(1)
		return inner.Run(d)
	}}, u
}

// sumFields adds the numbers of all lines "name: number" whose name contains part, in the files that match a pattern.
func sumFields(pattern, part string) (sum float64) {
	files, _ := filepath.Glob(pattern) // the patterns are valid
	for _, file := range files {
		text, _ := os.ReadFile(file) // a thread may have exited
		for line := range strings.Lines(string(text)) {
			if name, value, _ := strings.Cut(line, ":"); strings.Contains(name, part) {
				n, _ := strconv.ParseFloat(strings.TrimSpace(value), 64)
				sum += n
			}
		}
	}
	return sum
}
