package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/holdfast-go/holdfast/internal/wait"
)

const (
	maxDials    = 128
	maxRequests = 1000
)

// fleet is the devices, and the operator who sends them commands.
type fleet struct {
	size    int
	servers []*process
	web     *http.Client
	dials   chan struct{}
	running sync.WaitGroup

	connected, connections, repeated, misordered atomic.Int64

	mu sync.Mutex
	// requested and arrived have the times of the commands, by serial number.
	requested, arrived map[int]time.Time
}

// startFleet connects devices, which run until stop is called.
func startFleet(ctx context.Context, size int, servers ...*process) (f *fleet, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	f = &fleet{
		size: size, servers: servers, dials: make(chan struct{}, maxDials), requested: map[int]time.Time{}, arrived: map[int]time.Time{},
		web: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: maxRequests / len(servers)}},
	}
	for id := range size {
		f.running.Go(func() { f.runDevice(ctx, id) })
	}
	return f, func() { cancel(); f.running.Wait() }
}

// pick selects a server, as a load balancer would.
func (f *fleet) pick() int {
	for {
		if i := rand.N(len(f.servers)); !f.servers[i].restarting.Load() {
			return i
		}
	}
}

func (f *fleet) runDevice(ctx context.Context, id int) {
	last := 0
	for server := id % len(f.servers); ctx.Err() == nil; server = f.pick() {
		f.dials <- struct{}{}
		conn, _, err := websocket.Dial(ctx, fmt.Sprintf("ws://%s/devices/%d", f.servers[server].addr, id), nil) //nolint:bodyclose // Dial does
		<-f.dials
		if err == nil {
			f.connections.Add(1)
			f.connected.Add(1)
			for c := (command{}); wsjson.Read(ctx, conn, &c) == nil; last = max(last, c.N) {
				f.record(c, last)
				_ = wsjson.Write(ctx, conn, c.N) // the next read fails too
			}
			f.connected.Add(-1)
			_ = conn.CloseNow()
		}
		wait.Sleep(ctx, rand.N(time.Second))
	}
}

func (f *fleet) record(c command, last int) {
	if c.N <= last {
		f.repeated.Add(1)
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, queuedTwice := f.arrived[c.Serial]; queuedTwice || c.N != last+1 {
		f.misordered.Add(1)
	}
	f.arrived[c.Serial] = time.Now()
}

// operate sends commands to random devices until done is closed, and retries each until it succeeds. It falls
// below the rate while maxRequests commands are in flight.
func (f *fleet) operate(ctx context.Context, perSecond int, done <-chan struct{}) {
	var requests sync.WaitGroup
	defer requests.Wait()
	slots := make(chan struct{}, maxRequests)
	for due := time.Now(); wait.Sleep(ctx, time.Until(due)); due = due.Add(time.Second / time.Duration(perSecond)) {
		select {
		case <-done:
			return
		case slots <- struct{}{}:
		}

		if time.Since(due) > time.Second {
			due = time.Now()
		}
		f.mu.Lock()
		serial, id := len(f.requested)+1, rand.N(f.size)
		f.requested[serial] = due
		f.mu.Unlock()

		requests.Go(func() {
			defer func() { <-slots }()
			_ = wait.Until(ctx, 100*time.Millisecond, func(ctx context.Context) error { // settle reports the missing command
				return request(ctx, f.web, http.MethodPost, fmt.Sprintf("%s/devices/%d/%d", f.servers[f.pick()].addr, id, serial), new(int))
			})
		})
	}
}

// settle waits until all devices are connected and all commands have arrived.
func (f *fleet) settle(ctx context.Context) error {
	return wait.Until(ctx, 100*time.Millisecond, func(context.Context) error {
		f.mu.Lock()
		defer f.mu.Unlock()
		if n := f.misordered.Load(); n > 0 {
			return wait.Final(fmt.Errorf("%d commands arrived out of order or were queued twice", n))
		}
		if offline, missing := f.size-int(f.connected.Load()), len(f.requested)-len(f.arrived); offline > 0 || missing > 0 {
			return fmt.Errorf("%d devices are offline and %d commands are missing", offline, missing)
		}
		return nil
	})
}
