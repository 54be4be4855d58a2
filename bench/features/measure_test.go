//go:build unix

package features

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
)

var (
	enabled = flag.Bool("measure", false, "run the benchmark, which takes several minutes")
	nodes   = flag.Int("nodes", 1, "number of nodes, for the features that do not need a certain number")
	percent = flag.Int("percent", 100, "scale the usual sizes; some features do not allow more than 100")
)

// maxGrowth is the limit for ten times the size.
const maxGrowth = 15

// A feature is one row of the result. use prepares an input of size n, and calls w.measure once.
type feature struct {
	name  string
	usual int
	use   func(w *world, n int)
}

// quadratic lists the features whose contract prevents linear growth, with the reason.
var quadratic = map[string]string{
	"reminders of one entity, one at a time": "the program lists all reminders after each one, because it may have canceled others",
}

type cost struct {
	cpu   time.Duration
	bytes uint64
}

func TestGrowth(t *testing.T) {
	if !*enabled {
		t.Skip("pass -measure")
	}
	server, err := pgtest.Start("fsync=off")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Remove() })
	s := &shared{server: server, dir: t.TempDir(), tool: buildtest.Program(t, "cmd/holdfast"), filled: map[string]string{}}

	table := "| Feature | Usual size | Processor time, ms | Ratio | Allocated MB | Ratio |\n|---|---|---|---|---|---|\n"
	for _, f := range slices.Concat(toolFeatures(), nodeFeatures(), workflowFeatures(), clientFeatures(), testFeatures()) {
		f.usual = max(f.usual**percent/100, 1)
		t.Run(f.name, func(t *testing.T) {
			// Other work on the machine disturbs a measurement, so one that fails is repeated.
			var small, large cost
			var cpu, memory float64
			for range 3 {
				small, large = s.run(t, f, f.usual), s.run(t, f, 10*f.usual)
				cpu, memory = float64(large.cpu)/float64(small.cpu), float64(large.bytes)/float64(small.bytes)
				if max(cpu, memory) <= maxGrowth || quadratic[f.name] != "" {
					break
				}
			}

			table += fmt.Sprintf("| %s | %d | %d / %d | %.1f | %.1f / %.1f | %.1f |\n", f.name, f.usual,
				small.cpu.Milliseconds(), large.cpu.Milliseconds(), cpu, float64(small.bytes)/1e6, float64(large.bytes)/1e6, memory)
			if max(cpu, memory) > maxGrowth && quadratic[f.name] == "" {
				t.Errorf("ten times the size needs %.1f times the processor time, and %.1f times the memory", cpu, memory)
			}
		})
	}
	t.Log("\n" + table)
}

// run uses a feature in a subtest, whose end stops the nodes.
func (s *shared) run(t *testing.T, f feature, n int) cost {
	w := &world{shared: s}
	if !t.Run(strconv.Itoa(n), func(t *testing.T) { w.T = t; f.use(w, n) }) {
		t.FailNow()
	}
	if w.cost == (cost{}) {
		t.SkipNow()
	}
	return w.cost
}

// measure records the cost of f in this process and in the commands that f runs.
func (w *world) measure(f func()) {
	runtime.GC()
	w.cost = cost{}
	before := w.used()
	f()
	after := w.used()
	w.cost.cpu += after.cpu - before.cpu
	w.cost.bytes += after.bytes - before.bytes
}

func (w *world) used() cost {
	var usage syscall.Rusage
	w.check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	return cost{time.Duration(usage.Utime.Nano() + usage.Stime.Nano()), memory.TotalAlloc}
}

// collection matches the heap at the end of a garbage collection, and its live part, in the output of GODEBUG=gctrace=1.
var collection = regexp.MustCompile(`\d+->(\d+)->(\d+) MB`)

// execute runs a Go program, and adds its cost. Its allocations are estimated from its garbage collections.
func (w *world) execute(program string, args ...string) string {
	var out, trace bytes.Buffer
	cmd := exec.CommandContext(w.Context(), program, args...)
	cmd.Env = append(os.Environ(), "GODEBUG=gctrace=1", "HOLDFAST_TOKEN="+token, "HOLDFAST_URL="+w.management)
	cmd.Stdout, cmd.Stderr = &out, &trace
	if err := cmd.Run(); err != nil {
		w.Fatalf("%s: %v\n%s%s", strings.Join(args, " "), err, &out, &trace)
	}

	var total, live int
	for _, m := range collection.FindAllStringSubmatch(trace.String(), -1) {
		heap, _ := strconv.Atoi(m[1])
		total += max(heap-live, 0)
		live, _ = strconv.Atoi(m[2])
	}
	w.cost.bytes += uint64(total+cmp.Or(live/2, 2)) << 20 // on average, it exits halfway to the next collection
	w.cost.cpu += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return out.String()
}

// measureTool measures the holdfast command, and returns its output.
func (w *world) measureTool(format string, args ...any) (out string) {
	w.measure(func() { out = w.execute(w.tool, strings.Fields(fmt.Sprintf(format, args...))...) })
	return out
}
