// Command sockets measures api.Socket on three processes that share a SQLite journal. It compares the memory per
// socket with a plain WebSocket server, counts the store calls of idle sockets, and measures the latency
// of commands. It then fails unless every command arrives in order through a rolling update and a crash.
//
//	go run ./bench/sockets -sockets 15000 -rate 500
//
// The targets are at most 1.5 times the memory of the plain server, no store calls while idle, and a p99 below
// 100 ms from commit to client. The limit on open files must exceed the number of sockets by about 3,000.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

const nodeCount = 3

type plan struct {
	sockets, rate       int
	idle, load, timeout time.Duration
	faults              bool
}

func main() {
	var p plan
	flag.IntVar(&p.sockets, "sockets", 15_000, "number of sockets, each with its own entity")
	flag.IntVar(&p.rate, "rate", 500, "commands per second")
	flag.DurationVar(&p.idle, "idle", 30*time.Second, "duration of the idle phase")
	flag.DurationVar(&p.load, "load", 20*time.Second, "duration of the latency measurement")
	flag.BoolVar(&p.faults, "faults", true, "finish with a rolling update and a crash")
	flag.DurationVar(&p.timeout, "timeout", 5*time.Minute, "limit for the whole run")
	listen := flag.String("listen", "", "internal: serve at this address")
	store := flag.String("store", "", "internal: the node's journal; without it, the server is the plain one")
	peers := flag.String("peers", "", "internal: the management addresses, starting with the node's own")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	if *listen != "" {
		go func() {
			_, _ = io.Copy(io.Discard, os.Stdin)
			os.Exit(1)
		}()
	}

	var err error
	switch {
	case *listen == "":
		err = p.run(ctx)
	case *store == "":
		err = servePlain(*listen)
	default:
		err = serveNode(ctx, *store, *listen, strings.Split(*peers, ","))
	}

	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "sockets:", err)
		os.Exit(1)
	}
}

// run measures a plain server as the baseline, and then the cluster: idle, under load, and optionally during
// restarts.
func (p plan) run(ctx context.Context) error {
	if p.sockets < nodeCount || p.rate < 1 || p.load < time.Second {
		return errors.New("-sockets must be at least 3, -rate at least 1, and -load at least 1s")
	}
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()

	addrs, err := freeAddrs(ctx, 2*nodeCount+1)
	if err != nil {
		return err
	}
	plain, err := measurePlain(ctx, addrs[2*nodeCount], p.sockets/nodeCount)
	if err != nil {
		return err
	}

	dir, err := os.MkdirTemp("", "sockets")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // it is temporary

	var nodes []*process
	for i := range nodeCount {
		peers := strings.Join(slices.Concat(addrs[i:nodeCount], addrs[:i]), ",")
		n := &process{addr: addrs[nodeCount+i], args: []string{"-store", filepath.Join(dir, "journal"), "-peers", peers}}
		if err := n.start(ctx); err != nil {
			return err
		}
		defer n.stop(os.Kill) //nolint:errcheck // it reports the signal
		nodes = append(nodes, n)
	}

	empty, err := collect(ctx, nodes...)
	if err != nil {
		return err
	}
	f, stop := startFleet(ctx, p.sockets, nodes...)
	defer stop()
	if err := p.measureIdle(ctx, f, empty, plain); err != nil {
		return err
	}
	if err := p.measureLatency(ctx, f); err != nil || !p.faults {
		return err
	}
	return p.restartNodes(ctx, f)
}

// footprint is the memory per socket in KiB.
type footprint struct{ inUse, resident float64 }

func footprintOf(before, after stats, sockets int) footprint {
	return footprint{float64(after.InUse-before.InUse) / 1024 / float64(sockets), float64(after.Resident-before.Resident) / 1024 / float64(sockets)}
}

func measurePlain(ctx context.Context, addr string, sockets int) (footprint, error) {
	server := &process{addr: addr}
	if err := server.start(ctx); err != nil {
		return footprint{}, err
	}
	defer server.stop(os.Kill) //nolint:errcheck // it reports the signal

	before, err := collect(ctx, server)
	if err != nil {
		return footprint{}, err
	}
	f, stop := startFleet(ctx, sockets, server)
	defer stop()
	if err := f.settle(ctx); err != nil {
		return footprint{}, err
	}
	after, err := collect(ctx, server)
	return footprintOf(before, after, sockets), err
}

func (p plan) measureIdle(ctx context.Context, f *fleet, empty stats, plain footprint) error {
	began := time.Now()
	if err := f.settle(ctx); err != nil {
		return err
	}
	fmt.Printf("connected: %d sockets in %.1f s\n", p.sockets, time.Since(began).Seconds())
	before, err := collect(ctx, f.servers...)
	if err != nil {
		return err
	}

	fmt.Printf("idle: the nodes use %.2f cores\n", coresDuring(f.servers, func() { wait.Sleep(ctx, p.idle) }))
	after, err := collect(ctx, f.servers...)
	if err != nil {
		return err
	}

	own := footprintOf(empty, after, p.sockets)
	fmt.Printf("heap and stacks per socket and entity: %.1f KiB, plain %.1f KiB, ratio %.2f\n", own.inUse, plain.inUse, own.inUse/plain.inUse)
	fmt.Printf("resident memory per socket and entity: %.1f KiB, plain %.1f KiB, ratio %.2f\n", own.resident, plain.resident, own.resident/plain.resident)
	fmt.Printf("store calls: %d to connect, %d while idle for %v\n", before.StoreCalls-empty.StoreCalls, after.StoreCalls-before.StoreCalls, p.idle)
	return nil
}

func (p plan) measureLatency(ctx context.Context, f *fleet) error {
	phase, cancel := context.WithTimeout(ctx, p.load)
	defer cancel()
	cores := coresDuring(f.servers, func() { f.operate(ctx, p.rate, phase.Done()) })
	if err := f.settle(ctx); err != nil {
		return err
	}

	s, err := collect(ctx, f.servers...)
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()

	fmt.Printf("load: %.0f commands per second, the nodes use %.2f cores\n", float64(len(f.arrived))/p.load.Seconds(), cores)
	fmt.Println("commit to client:", percentiles(s.Commits, f.arrived))
	fmt.Println("request to client:", percentiles(f.requested, f.arrived))
	return nil
}

func percentiles(from, to map[int]time.Time) string {
	var all []time.Duration
	for serial, end := range to {
		if start, ok := from[serial]; ok {
			all = append(all, end.Sub(start).Round(100*time.Microsecond))
		}
	}
	if len(all) == 0 {
		return "no commands"
	}
	slices.Sort(all)
	return fmt.Sprintf("p50 %v, p99 %v, maximum %v (%d commands)", all[len(all)/2], all[len(all)*99/100], all[len(all)-1], len(all))
}

// restartNodes replaces each node gracefully and then kills one, under load.
func (p plan) restartNodes(ctx context.Context, f *fleet) error {
	var operator sync.WaitGroup
	phase, finish := context.WithCancel(ctx)
	defer finish()
	began, earlier := time.Now(), len(f.requested)
	operator.Go(func() { f.operate(ctx, p.rate, phase.Done()) })
	for i, how := range []os.Signal{syscall.SIGTERM, syscall.SIGTERM, syscall.SIGTERM, os.Kill} {
		n, signaled := f.servers[i%nodeCount], time.Now()
		n.restarting.Store(true)
		if err := n.stop(how); err != nil && how != os.Kill {
			return fmt.Errorf("node %d has not stopped gracefully: %w", i, errors.Join(err, ctx.Err()))
		}
		stopped := time.Now()
		if err := n.start(ctx); err != nil {
			return err
		}
		if _, err := collect(ctx, n); err != nil {
			return err
		}
		n.restarting.Store(false)
		fmt.Printf("node %d %v: stopped in %.1f s, replaced in %.1f s\n", i%nodeCount, how, stopped.Sub(signaled).Seconds(), time.Since(stopped).Seconds())
	}

	wait.Sleep(ctx, 5*time.Second)
	finish()
	operator.Wait()
	if err := f.settle(ctx); err != nil {
		return err
	}

	fmt.Printf("rolling update and kill -9: all %d commands arrived in order, with %d repeats and %d reconnections, in %.0f s\n",
		len(f.requested)-earlier, f.repeated.Load(), f.connections.Load()-int64(p.sockets), time.Since(began).Seconds())
	return nil
}
