//go:build system && linux

package port

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/sharding"
)

// optionsEnv has the options of a process. If it is set, the test binary runs nodes instead of tests.
const optionsEnv = "PORT_TEST_OPTIONS"

// options configures a process. Sizes are in bytes.
type options struct {
	AdmitAll             bool
	MemoryLimit, GoLimit int64
	// Cache is the live memory to which the program's own data fills the process.
	Cache int64
	Files uint64
	// Patient selects timeouts that tolerate a stalled machine. Pacing depends on the real ones.
	Patient bool
	// Peers is the number of further nodes in the process. Seed is the management address of a cluster to join.
	Peers             int
	Seed              string
	CertFile, KeyFile string
}

var (
	rooms = sharding.NewType[int]("room")
	enter = sharding.Handle(rooms, "enter", func(n *int, work time.Duration) (int, error) {
		compute(work)
		*n++
		return *n, nil
	})
)

func compute(d time.Duration) {
	for started := time.Now(); time.Since(started) < d; { //nolint:revive // it only uses the processor
	}
}

// readProcessorTime returns the processor time that a process has used. For a process that keeps its only processor busy,
// that is a clock which does not advance while the machine runs other programs.
func readProcessorTime(pid int) time.Duration {
	const schedulerClock = 2 // see clock_getcpuclockid(3)
	var now unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|schedulerClock), &now); err != nil {
		panic(fmt.Sprintf("reading the clock of process %d: %v", pid, err))
	}
	return time.Duration(now.Nano())
}

func measureMemory() int64 {
	runtime.GC()
	live, _ := admission.LiveMemory()
	return live
}

func TestMain(m *testing.M) {
	rooms.Shards = 16
	text, isChild := os.LookupEnv(optionsEnv)
	if !isChild {
		os.Exit(m.Run())
	}

	if err := runProcess(text); err != nil {
		_, _ = fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// runProcess prints the addresses of its first node, and runs until its input is closed.
func runProcess(text string) error {
	var o options
	if err := json.Unmarshal([]byte(text), &o); err != nil {
		return err
	}
	if o.GoLimit > 0 {
		debug.SetMemoryLimit(o.GoLimit)
	}
	if o.Files > 0 {
		if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: o.Files, Max: o.Files}); err != nil {
			return err
		}
	}

	first, err := startNode(o)
	for i := 0; i < o.Peers && err == nil; i++ {
		_, err = startNode(options{Seed: first.ManagementAddr()})
	}
	if err != nil {
		return err
	}

	cache := make([]byte, max(o.Cache-measureMemory(), 0))
	defer runtime.KeepAlive(cache)
	runtime.GC()

	if _, err := fmt.Fprintln(os.Stdout, first.APIAddr(), first.ManagementAddr()); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

func startNode(o options) (_ *holdfast.Node, err error) {
	cfg := holdfast.Config{
		Cluster: "chat", Entities: []sharding.Entity{rooms}, Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, DrainIdle: time.Millisecond, Shutdown: patienttest.Shutdown(),
		HTTP: &holdfast.HTTP{Addr: "127.0.0.1:0", Handler: routes, AdmitAll: o.AdmitAll, MemoryLimit: o.MemoryLimit, CertFile: o.CertFile, KeyFile: o.KeyFile},
	}
	if o.Patient {
		cfg.Timing = patienttest.Timing()
	}
	cfg.Management.Routes = map[string]http.Handler{"/memory": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprint(w, measureMemory())
	})}

	if o.Seed != "" {
		cfg.Bootstrap.JoinOnly = true
		if cfg.Discovery, err = static.Parse(o.Seed); err != nil {
			return nil, err
		}
	}
	return holdfast.Start(context.Background(), cfg)
}

// routes serves requests whose query is a number.
func routes(node *holdfast.Node) http.Handler {
	var events, unready atomic.Int64
	// The port may be rejecting requests, so a signal releases the polls.
	signaled, _ := signal.NotifyContext(context.Background(), syscall.SIGUSR1)
	release := signaled.Done()

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n, _ := strconv.Atoi(r.URL.RawQuery)
		switch r.URL.Path {
		case "/compute":
			compute(time.Duration(n) * time.Millisecond)
			events.Add(1)
		case "/background":
			for range n {
				go compute(time.Hour)
			}
		case "/wait":
			<-release
		case "/allocate":
			go holdMemory(n, release)
		case "/upload":
			_, _ = io.Copy(io.Discard, r.Body)
		case "/stop":
			go node.Shutdown(context.WithoutCancel(r.Context())) //nolint:errcheck // the test checks the responses
		case "/watch":
			go watchReadiness(context.WithoutCancel(r.Context()), node, &unready)
		case "/unready":
			_, _ = fmt.Fprint(w, unready.Load())
		case "/events":
			_, _ = fmt.Fprint(w, events.Load())
		case "/enter":
			guests, err := enter.Ask(r.Context(), node, r.URL.RawQuery, 0)
			if err != nil {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
			}
			_, _ = fmt.Fprint(w, guests)
		}
	})
}

// holdMemory allocates n MiB as fast as it can, and keeps them until release is closed.
func holdMemory(n int, release <-chan struct{}) {
	blocks := make([][]byte, n)
	for i := range blocks {
		blocks[i] = make([]byte, mib)
	}
	runtime.GC() // only a collection measures live memory, and the last one may have come early in the burst

	<-release
	runtime.KeepAlive(blocks)
}

// watchReadiness records the longest time for which the node was not ready, in processor time.
func watchReadiness(ctx context.Context, node *holdfast.Node, longest *atomic.Int64) {
	pid := os.Getpid()
	for lastReady := readProcessorTime(pid); ; time.Sleep(100 * time.Millisecond) {
		longest.Store(max(longest.Load(), int64(readProcessorTime(pid)-lastReady)))
		if ready, _ := node.Ready(ctx); ready {
			lastReady = readProcessorTime(pid)
		}
	}
}
