//go:build linux && ecslab

package memorylimit

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/vpc"
	"github.com/holdfast-go/holdfast/internal/dev/lab/database"
	"github.com/holdfast-go/holdfast/internal/dev/lab/fleet"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/wait"
)

var (
	service = flag.String("service", "", "program to run instead of building ./service")
	mib     = flag.Int64("mib", 512, "memory of each node in MiB")
	clients = flag.Int("clients", 32, "number of concurrent clients")
)

// stalled is how long work may make no progress.
const stalled = 10 * time.Minute

func TestMain(m *testing.M) { task.Main(m.Run) }

// network is shared, because a process can have only one.
var network = sync.OnceValues(func() (*vpc.VPC, error) { return vpc.New(context.Background()) })

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// cluster is three nodes on PostgreSQL.
type cluster struct {
	t        *testing.T
	fleet    *fleet.Fleet
	client   http.Client
	provider string
	began    time.Time
	// done counts the operations of the current phase. peak is the largest resident size of a node.
	done, rejected, failed, peak atomic.Int64
}

// start runs the program in the directory service.
func start(t *testing.T) *cluster {
	t.Helper()
	program := *service
	if program == "" {
		program = buildtest.Program(t, "ecslab/internal/memorylimit/service")
	}
	provider := filepath.Join(t.TempDir(), "payments")
	c := startProgram(t, program, *mib, "--provider="+provider)
	c.provider = provider
	return c
}

func startProgram(t *testing.T, program string, memoryMiB int64, args ...string) *cluster {
	t.Helper()
	logs, err := os.MkdirTemp("", "memorylimit") //nolint:usetesting // the logs must outlive a failed test
	check(t, err)
	t.Logf("the logs are in %s", logs)
	t.Cleanup(func() {
		if !t.Failed() {
			check(t, os.RemoveAll(logs))
		}
	})
	net, err := network()
	check(t, err)
	db, err := database.Start(t.Context(), net, logs)
	check(t, err)
	t.Cleanup(func() { check(t, db.Stop()) })
	// The default method would use more processor time than the nodes.
	check(t, db.Tell(t.Context(), "ALTER ROLE ALL SET default_toast_compression = lz4"))
	c := &cluster{t: t, client: http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: *clients}, Timeout: time.Minute}}
	c.fleet = fleet.New(net, slog.New(slog.DiscardHandler), fleet.Config{
		Bin: program, Logs: logs, Name: "memory", Profile: "default", Nodes: 3, Memory: memoryMiB << 20, Store: db.URL(),
		RequestTimeout: 10 * time.Second, Args: args,
	})
	var running sync.WaitGroup
	t.Cleanup(func() {
		running.Wait()
		check(t, c.fleet.Destroy(context.WithoutCancel(t.Context())))
	})
	check(t, c.fleet.Form(t.Context()))
	c.began = time.Now()
	running.Go(c.watch)
	return c
}

// watch measures the nodes, and fails the test if one exits that the test has not killed.
func (c *cluster) watch() {
	nodes := map[*fleet.Node]bool{}
	for i := 1; wait.Sleep(c.t.Context(), 100*time.Millisecond); i++ {
		for _, n := range c.fleet.Live() {
			_, memory := n.Usage()
			nodes[n] = true
			c.peak.Store(max(c.peak.Load(), memory))
		}
		for n := range nodes {
			if n.Ended() && !n.Killed() {
				c.t.Errorf("%s has exited: %v", n.Name, n.Err())
				delete(nodes, n)
			}
		}
		if i%300 == 0 {
			c.report("in progress")
		}
	}
}

func (c *cluster) report(phase string) {
	c.t.Logf("%v %s: %d done; in total %d rejected and %d failed attempts, largest resident size %d MiB",
		time.Since(c.began).Round(time.Second), phase, c.done.Load(), c.rejected.Load(), c.failed.Load(), c.peak.Load()>>20)
}

// killOne kills a node, and replaces it after the others have had to carry its load.
func (c *cluster) killOne() {
	n := c.fleet.Live()[0]
	if _, err := n.Signal(syscall.SIGKILL); err != nil {
		c.t.Error(err)
	}
	c.report("killed " + n.Name)
	time.Sleep(10 * time.Second)
	if _, err := c.fleet.Add(c.t.Context(), n.Task.Zone); err != nil {
		c.t.Error(err)
	}
}

// pause waits for d, and stops the test if it has failed.
func (c *cluster) pause(d time.Duration) {
	time.Sleep(d)
	if c.t.Failed() {
		c.t.FailNow()
	}
}

// each runs an operation of the service for n IDs, and retries each until it succeeds. halfway may be nil.
func (c *cluster) each(op string, n int, halfway func()) {
	c.done.Store(0)
	var next atomic.Int64
	var wg sync.WaitGroup
	for range *clients {
		wg.Go(func() {
			for id := int(next.Add(1)); id <= n && !c.t.Failed(); id = int(next.Add(1)) {
				if id == n/2 && halfway != nil {
					halfway()
				}
				c.retry(fmt.Sprintf("/%s/%d", op, id))
			}
		})
	}

	wg.Wait()
	c.report(op)
	c.pause(0)
}

func (c *cluster) retry(path string) {
	for began := time.Now(); !c.t.Failed(); time.Sleep(wait.Jitter(time.Second, 0.5)) {
		switch status, text := c.post(path); {
		case status == http.StatusOK:
			c.done.Add(1)
			return
		case status == http.StatusConflict || time.Since(began) > stalled:
			c.t.Errorf("%s: got %d %s", path, status, text)
		case status == http.StatusTooManyRequests:
			c.rejected.Add(1)
		default:
			c.failed.Add(1)
		}
	}
}

// post sends a request to any node. The status is 0 if there was no response.
func (c *cluster) post(path string) (status int, text string) {
	nodes := c.fleet.Live()
	if len(nodes) == 0 {
		return 0, "no node is running"
	}
	req, _ := http.NewRequestWithContext(c.t.Context(), http.MethodPost, "http://"+nodes[rand.IntN(len(nodes))].API()+path, http.NoBody) // it is valid
	resp, err := c.client.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()          //nolint:errcheck // the body is only read
	body, _ := io.ReadAll(resp.Body) // it only explains the status
	return resp.StatusCode, string(body)
}
