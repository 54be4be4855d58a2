package bench

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/workflow"
)

// streamsEnv holds a [child] as JSON in a node of BenchmarkStreams.
const streamsEnv = "HOLDFAST_BENCH_STREAMS"

const (
	streamCount = 1000
	valueEvery  = 50 * time.Millisecond
)

// streamPlan is the period in which a step writes values.
type streamPlan struct{ From, Until time.Time }

// streamedValue is a token with the time at which it was written, in Unix microseconds.
type streamedValue struct {
	N    int    `json:"n"`
	At   int64  `json:"at"`
	Text string `json:"text"`
}

// nodeUsage is the total processor time and the current memory of a node.
type nodeUsage struct {
	CPU time.Duration
	// Memory is the memory that the Go runtime has obtained and not released, in bytes.
	Memory uint64
}

// runStreams is a node that prints the address of its API, and then its usage for each line of its input.
func runStreams(spec string) error {
	var c child
	if err := json.Unmarshal([]byte(spec), &c); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	values := workflow.Stream[streamedValue]("values")
	replies := workflow.New("reply", func(ctx context.Context, w *workflow.Run, p streamPlan) (int, error) {
		return workflow.Step(ctx, w, "generate", func(ctx context.Context) (n int, err error) {
			for due := p.From; due.Before(p.Until) && err == nil; due, n = due.Add(valueEvery), n+1 {
				time.Sleep(time.Until(due))
				// The latency counts from the planned time, so it includes the delays of a busy node.
				err = errors.Join(ctx.Err(), values.Write(ctx, streamedValue{n, due.UnixMicro(), " token"}))
			}
			return n, err
		})
	})
	store, err := sqlite.Open(ctx, sqlite.Config{Path: c.Store})
	if err != nil {
		return err
	}
	defer store.Close() //nolint:errcheck // the data is not needed

	node, err := startNode(ctx, c.Targets, c.Port, store, replies)
	if err != nil {
		return err
	}
	m := api.New(node).Public()
	api.Workflow(m, "/replies/{id}", replies)
	api.Output(m, "GET /replies/{id}/values", replies, values)
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer l.Close() //nolint:errcheck // the process exits

	go http.Serve(l, m) //nolint:errcheck // it returns when l is closed
	out := json.NewEncoder(os.Stdout)
	err = out.Encode(l.Addr().String())
	for in := bufio.NewScanner(os.Stdin); err == nil && in.Scan(); {
		cpu, cpuErr := processorTime()
		var mem runtime.MemStats
		runtime.ReadMemStats(&mem)
		err = errors.Join(cpuErr, out.Encode(nodeUsage{cpu, mem.Sys - mem.HeapReleased}))
	}
	return errors.Join(err, node.Shutdown(context.Background()))
}

// BenchmarkStreams runs 1,000 steps on three nodes. Each writes 20 values per second for 20 seconds, and has
// one client, which is connected to any node. It fails if a value is lost, repeated or out of order.
//
// Target: the 99th percentile of the delivery latency is below 250 ms.
func BenchmarkStreams(b *testing.B) {
	const lasts, prepareFor = 20 * time.Second, 12 * time.Second
	ports, targets := freePorts(b, 3)
	file := filepath.Join(b.TempDir(), "journal")
	nodes, addrs := make([]*self, len(ports)), make([]string, len(ports))
	for i, port := range ports {
		nodes[i] = startSelf(b, streamsEnv, child{Targets: targets, Port: port, Store: file})
	}

	for i, n := range nodes {
		n.read(b, &addrs[i])
	}
	usage := func() (sum nodeUsage) {
		for _, n := range nodes {
			var u nodeUsage
			if _, err := fmt.Fprintln(n.in); err != nil {
				b.Fatal(err)
			}
			n.read(b, &u)
			sum.CPU, sum.Memory = sum.CPU+u.CPU, sum.Memory+u.Memory
		}
		return sum
	}
	idle := usage()
	for round := 0; b.Loop(); round++ {
		from, latencies := time.Now().Add(prepareFor), make([][]time.Duration, streamCount)
		var clients sync.WaitGroup
		for i := range streamCount {
			clients.Go(func() {
				time.Sleep(prepareFor / 2 * time.Duration(i) / streamCount)
				first := from.Add(2 * valueEvery * time.Duration(i) / streamCount) // independent steps are not in phase
				var err error
				latencies[i], err = followStream(b.Context(), fmt.Sprintf("http://%s/replies/%d-%d", addrs[i%len(addrs)], round, i), streamPlan{first, first.Add(lasts)})
				if want := int(lasts / valueEvery); err != nil || len(latencies[i]) != want {
					b.Errorf("stream %d: got %d values, %v, want %d", i, len(latencies[i]), err, want)
				}
			})
		}

		time.Sleep(time.Until(from))
		before := usage()
		time.Sleep(time.Until(from.Add(lasts)))
		after := usage()
		clients.Wait()
		all := slices.Concat(latencies...)
		slices.Sort(all)
		if b.Failed() {
			return
		}

		b.ReportMetric(all[len(all)/2].Seconds()*1000, "p50-ms")
		b.ReportMetric(all[len(all)*99/100].Seconds()*1000, "p99-ms")
		b.ReportMetric(float64((after.CPU-before.CPU).Microseconds())/float64(len(all)), "cpu-µs/value")
		b.ReportMetric((after.CPU-before.CPU).Seconds()/lasts.Seconds(), "cores")
		b.ReportMetric(float64(after.Memory)/3e6, "MB/node")
		b.ReportMetric(float64(idle.Memory)/3e6, "idle-MB/node")
		b.ReportMetric(0, "ns/op")
	}
}

// followStream starts a workflow, and returns the latency of each of its values.
func followStream(ctx context.Context, url string, p streamPlan) (latencies []time.Duration, err error) {
	ctx, cancel := context.WithDeadline(ctx, p.Until.Add(time.Minute))
	defer cancel()
	send := func(method, url string, body []byte, want int) (*http.Response, error) {
		r, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
		if err != nil {
			return nil, err
		}
		r.Header.Set("Prefer", "wait=0")
		resp, err := http.DefaultClient.Do(r)
		if err == nil && resp.StatusCode != want {
			return nil, errors.Join(errors.New(method+": status "+strconv.Itoa(resp.StatusCode)), resp.Body.Close())
		}
		return resp, err
	}
	input, err := json.Marshal(p)
	if err != nil {
		return nil, err
	}

	started, err := send(http.MethodPut, url, input, http.StatusAccepted)
	if err != nil {
		return nil, err
	}
	_ = started.Body.Close()
	stream, err := send(http.MethodGet, url+"/values", nil, http.StatusOK)
	if err != nil {
		return nil, err
	}
	defer stream.Body.Close() //nolint:errcheck // it was only read

	lines := bufio.NewScanner(stream.Body)
	for lines.Scan() {
		field, data, _ := strings.Cut(lines.Text(), ": ")
		switch {
		case field == "event" && data == "end":
			return latencies, nil
		case field == "event":
			return latencies, fmt.Errorf("unexpected event %q", data)
		case field != "data":
			continue
		}

		arrived := time.Now()
		var values []streamedValue
		if err := json.Unmarshal([]byte(data), &values); err != nil {
			return latencies, err
		}

		for _, v := range values {
			if v.N != len(latencies) {
				return latencies, fmt.Errorf("value %d is out of order", v.N)
			}
			latencies = append(latencies, arrived.Sub(time.UnixMicro(v.At)))
		}
	}
	return latencies, errors.Join(errors.New("the stream has no end"), lines.Err())
}
