//go:build compat && linux

package compat

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/record"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

// The size of TestDeploymentUnderTraffic. docs/reference/measurements.md has the command for a measurement.
var (
	shortMeters = flag.Int("meters", 300, "number of entities with 500 events")
	longEvents  = flag.Int("long-events", 10_000, "number of events in each of five long histories")
	trafficRate = flag.Int("rate", 60, "requests per second")
	deployments = flag.Int("deployments", 1, "number of restarts, and of new executables")
	watchFor    = flag.Duration("watch", 5*time.Second, "how long to measure after each deployment")
	nodeCPUs    = flag.Float64("cpus", 0, "share of a CPU for each node, which needs root; 0 for no limit")
)

const (
	shortEvents, longMeters = 500, 5
	// maxInFlight limits the requests that wait for a response.
	maxInFlight = 1000
)

// A new executable is deployed under traffic. No request may fail, and the long histories must be verified eventually. The test
// logs the latencies. For comparison, it first restarts the same executable, which verifies nothing.
func TestDeploymentUnderTraffic(t *testing.T) {
	first := buildtest.Program(t, "internal/dev/compat/meters")
	restarts, updates := slices.Repeat([]string{first}, *deployments), make([]string, *deployments)
	for i := range updates {
		updates[i] = anotherBuild(t, first, fmt.Sprint("next-", i))
	}
	url := database(t, "meters")
	f := newFleet(t, "--store="+url)
	f.own, f.client.Transport = serveFlags, &http.Transport{MaxIdleConnsPerHost: maxInFlight}
	quotas := newQuotas(t)
	for range fleetNodes {
		f.start(first)
	}

	storeReadings(t, f)
	psql(t, url, "-c", "VACUUM ANALYZE", "-c", "CHECKPOINT") // so that neither runs during the measurement
	store, err := open.ForReading(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // it was only read

	// writerOf returns the part of a snapshot's header that has its stamp, and shows whether it has been verified.
	writerOf := func(meter int) (stamp []byte, isVerified bool) {
		snap, _, err := store.Snapshot(t.Context(), record.ForReading("meter", fmt.Sprint("long-", meter)))
		if err != nil || len(snap.Payload) < 15 {
			t.Fatalf("got the snapshot %q, %v", snap.Payload, err)
		}
		return snap.Payload[11:15], bytes.Equal(snap.Payload[9:11], []byte{0x80, 0})
	}
	firstStamp, _ := writerOf(0)

	for _, n := range f.nodes {
		quotas.limit(n)
	}
	deploy := func(program string) {
		for range fleetNodes {
			f.start(program)
			quotas.limit(f.nodes[len(f.nodes)-1])
			f.stopFirst("deployment")
		}
	}
	watch := func() { wait.Sleep(t.Context(), *watchFor) }

	// One deployment has too few requests for a 99th percentile, so the latencies of several are combined.
	deployEach := func(kind string, programs []string) {
		var during, after []time.Duration
		for _, program := range programs {
			during = append(during, measure(t, f, func() { deploy(program) })...)
			after = append(after, measure(t, f, watch)...)
		}
		logLatencies(t, "during "+kind, during)
		logLatencies(t, "after "+kind, after)
	}

	measure(t, f, watch) // the nodes adjust to their quotas
	deployEach("restarts", restarts)
	deployEach("updates", updates)
	logLatencies(t, "until all are verified", measure(t, f, func() {
		for meter := 0; meter < longMeters && wait.Sleep(t.Context(), time.Second); {
			if stamp, isVerified := writerOf(meter); isVerified && !bytes.Equal(stamp, firstStamp) {
				meter++
			}
		}
	}))
}

// storeReadings creates the histories.
func storeReadings(t *testing.T, f *fleet) {
	g, ctx := errgroup.WithContext(t.Context())
	g.SetLimit(8)
	fill := func(id string, events int) {
		g.Go(func() (err error) {
			for ; events > 0 && err == nil; events -= shortEvents {
				_, err = f.postForNumber(ctx, "/meters/"+id, strconv.Itoa(min(events, shortEvents)))
			}
			return err
		})
	}

	began := time.Now()
	for i := range longMeters {
		fill(fmt.Sprint("long-", i), *longEvents)
	}
	for i := range *shortMeters {
		fill(fmt.Sprint("short-", i), shortEvents)
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
	t.Logf("stored the histories in %v", time.Since(began).Round(time.Second))
}

// measure sends commands at a constant rate until during returns, and returns their latencies. One in twenty is for a long history.
func measure(t *testing.T, f *fleet, during func()) (latencies []time.Duration) {
	var mu sync.Mutex
	var requests errgroup.Group
	requests.SetLimit(maxInFlight)
	sending, stop := context.WithCancel(t.Context())
	defer stop()

	began := time.Now()
	requests.Go(func() error {
		for due := began; wait.Sleep(sending, time.Until(due)); due = due.Add(time.Second / time.Duration(*trafficRate)) {
			id, sent := fmt.Sprint("short-", rand.IntN(*shortMeters)), due
			if rand.IntN(20) == 0 {
				id = fmt.Sprint("long-", rand.IntN(longMeters))
			}
			requests.Go(func() error { //nolint:contextcheck // the request must outlast sending
				_, err := f.postForNumber(t.Context(), "/meters/"+id, "1")
				mu.Lock()
				defer mu.Unlock()
				latencies = append(latencies, time.Since(sent))
				return err
			})
		}
		return nil
	})

	during()
	stop()
	if err := requests.Wait(); err != nil {
		t.Errorf("a request has failed: %v", err)
	}
	return latencies
}

func logLatencies(t *testing.T, phase string, latencies []time.Duration) {
	slices.Sort(latencies)
	percentile := func(p int) time.Duration { return latencies[(len(latencies)-1)*p/100].Round(10 * time.Microsecond) }
	t.Logf("%-22s %6d requests: p50 %v, p95 %v, p99 %v, max %v",
		phase, len(latencies), percentile(50), percentile(95), percentile(99), percentile(100))
}

// quotas holds a cgroup for each port of a fleet.
type quotas struct {
	t      *testing.T
	byPort map[int]*task.Quota
}

// newQuotas must be called before the first node starts, so that the cgroups are removed after the nodes have exited.
func newQuotas(t *testing.T) *quotas {
	q := &quotas{t, map[int]*task.Quota{}}
	t.Cleanup(func() {
		for _, quota := range q.byPort {
			quota.Remove()
		}
	})
	return q
}

// limit applies the flag -cpus to a node.
func (q *quotas) limit(n *process) {
	if *nodeCPUs == 0 {
		return
	}

	quota, err := task.NewQuota(fmt.Sprint("meters-", os.Getpid(), "-", n.port), *nodeCPUs)
	if err == nil {
		q.byPort[n.port] = quota
		err = quota.Add(n.cmd.Process.Pid)
	}
	if err != nil {
		q.t.Fatal(err)
	}
}
