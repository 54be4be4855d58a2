package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
)

// crowd is all clients.
type crowd struct {
	*plan

	nodes []*node
	ready sync.WaitGroup
	stop  context.CancelFunc
	// those who are in the room, and have all lines.
	complete     chan struct{}
	came         []atomic.Int64
	took         [][]time.Duration
	wrong, again atomic.Int64
	connecting   chan struct{}
	firstErr     atomic.Pointer[error]
}

func newCrowd(p *plan, nodes []*node) *crowd {
	return &crowd{
		plan: p, nodes: nodes, complete: make(chan struct{}, p.room), came: make([]atomic.Int64, p.room),
		took: make([][]time.Duration, p.room), connecting: make(chan struct{}, 16),
	}
}

// connect returns when all follow.
func (c *crowd) connect(ctx context.Context) error {
	ctx, c.stop = context.WithCancel(ctx)
	for i := range c.clients {
		c.ready.Add(1)
		go c.follow(ctx, i)
	}
	c.ready.Wait()
	if err := c.firstErr.Load(); err != nil {
		return *err
	}
	return ctx.Err()
}

// client is one of them.
type client struct {
	i     int
	room  string
	last  string // event
	next  uint64
	retry time.Duration
}

func (c *crowd) follow(ctx context.Context, i int) {
	me := &client{i: i, room: "crowd", retry: time.Second}
	if i >= c.room {
		me.room = fmt.Sprint("small-", i/10)
	}
	once := sync.OnceFunc(c.ready.Done)
	defer once()

	for at := 0; ctx.Err() == nil; at++ {
		err := c.read(ctx, me, c.nodes[at%len(c.nodes)].addr, once)
		if ctx.Err() != nil {
			return
		}
		if c.end == "" { // nothing should have ended it
			err = fmt.Errorf("client %d was cut: %w", i, err)
			c.firstErr.CompareAndSwap(nil, &err)
			once()
			return
		}
		c.again.Add(1)
		wait.Sleep(ctx, me.retry)
	}
}

// read follows one connection until it closes. It uses little memory, because there are thousands of clients.
func (c *crowd) read(ctx context.Context, me *client, addr string, ready func()) error {
	c.connecting <- struct{}{}
	through := sync.OnceFunc(func() { <-c.connecting })
	defer through()

	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close() //nolint:errcheck // it was read
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

	last := ""
	if me.last != "" {
		last = "Last-Event-ID: " + me.last + "\r\n"
	}
	if _, err := fmt.Fprintf(conn, "GET /rooms/%s/lines HTTP/1.1\r\nHost: chat\r\nAccept: text/event-stream\r\n%s\r\n", me.room, last); err != nil {
		return err
	}

	lines := bufio.NewReaderSize(conn, 1024)
	state := false
	for {
		text, err := lines.ReadSlice('\n')
		if err != nil {
			return err
		}
		name, value, _ := bytes.Cut(bytes.TrimSpace(text), []byte(": "))
		switch string(name) {
		case "retry":
			through()
			if ms, err := strconv.Atoi(string(value)); err == nil {
				me.retry = time.Duration(ms) * time.Millisecond
			}
		case "event":
			state = true
		case "id":
			me.last = string(value)
		case "data":
			if state {
				me.next, _ = strconv.ParseUint(me.last, 10, 64)
				state = false
				ready()
				continue
			}
			c.recordLine(me, value)
		}
	}
}

func (c *crowd) recordLine(me *client, data []byte) {
	var l line
	n, err := strconv.ParseUint(me.last, 10, 64)
	me.next++
	if err != nil || n != me.next || !l.read(data) {
		c.wrong.Add(1)
		me.next = n
	}
	if me.i >= c.room {
		return
	}
	c.took[me.i] = append(c.took[me.i], time.Since(time.Unix(0, l.At)))
	if c.came[me.i].Add(1) == int64(c.lines) {
		c.complete <- struct{}{}
	}
}

// result of all clients in the room.
type result struct {
	missing, wrong, again int64
	peak                  int
	took                  []time.Duration
}

// patience is for clients that connect again.
const patience = 2 * time.Minute

func (c *crowd) result(ctx context.Context) result {
	late := time.After(patience)
	for range c.room {
		select {
		case <-c.complete:
			continue
		case <-late:
		case <-ctx.Done():
		}
		break
	}

	r := result{wrong: c.wrong.Load(), again: c.again.Load(), peak: c.nodes[0].memory("VmHWM")}
	for i := range c.came {
		came := c.came[i].Load()
		r.missing += int64(c.lines) - came
		r.took = append(r.took, c.took[i][:came]...)
	}

	c.stop()
	slices.Sort(r.took)
	return r
}

func (r *result) quantile(part float64) time.Duration {
	if len(r.took) == 0 {
		return 0
	}
	return r.took[int(part*float64(len(r.took)-1))].Round(100 * time.Microsecond)
}
