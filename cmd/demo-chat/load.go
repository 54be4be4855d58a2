package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/coder/websocket"

	"github.com/holdfast-go/holdfast/app"
)

type loadCmd struct {
	Nodes    app.List      `arg:"--nodes" default:"127.0.0.1:9101,127.0.0.1:9201" help:"Application addresses (host:port) of the nodes. Clients are spread across them."`
	Sockets  int           `arg:"--sockets" default:"5000" help:"Total number of WebSockets."`
	Members  int           `arg:"--members" default:"1000" help:"Number of clients in the measured room. The others are in rooms of ten."`
	Lines    int           `arg:"--lines" default:"100" help:"Number of messages to send to the measured room."`
	Interval time.Duration `arg:"--interval" default:"200ms" help:"Time between messages."`
	Connect  int           `arg:"--connect" default:"32" help:"Number of clients that connect concurrently."`
	Pids     app.List      `arg:"--pids" help:"Process IDs of local nodes whose memory use is reported."`
}

const (
	// loadTimeout limits each step of a client.
	loadTimeout = time.Minute
	// crowd is the room that is measured. small is the number of members in every other room.
	crowd = "crowd"
	small = 10
)

func (c *loadCmd) check() error {
	var errs []error
	for _, f := range []struct {
		flag string
		v    int64
	}{
		{"--sockets", int64(c.Sockets)},
		{"--members", int64(c.Members)},
		{"--lines", int64(c.Lines)},
		{"--interval", int64(c.Interval)},
		{"--connect", int64(c.Connect)},
		{"--nodes", int64(len(c.Nodes))},
	} {
		if f.v < 1 {
			errs = append(errs, app.Usagef("%s must be at least 1", f.flag))
		}
	}

	if c.Members > c.Sockets {
		errs = append(errs, app.Usagef("--members is %d, more than --sockets, %d", c.Members, c.Sockets))
	}
	return errors.Join(errs...)
}

// loadClient is a simulated client.
type loadClient struct {
	ws   *websocket.Conn
	room string
	// took holds the delivery latencies, and seen counts the received lines.
	took []time.Duration
	seen int
}

// run connects the clients, posts lines to one room, and reports the delivery latency. It fails if a member
// misses a line.
func (c *loadCmd) run(ctx context.Context, stdout io.Writer) error {
	if err := c.check(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	begun := time.Now()
	clients, err := c.connect(ctx)
	defer func() {
		for _, k := range clients {
			if k != nil {
				_ = k.ws.CloseNow() // the measurement has finished
			}
		}
	}()
	if err != nil {
		return err
	}

	printLine := func(format string, args ...any) error {
		_, err := fmt.Fprintf(stdout, format+"\n", args...)
		return err
	}
	errs := []error{printLine("%d sockets in %.1f s", len(clients), time.Since(begun).Seconds()), c.printMemory(printLine, "with all sockets")}

	complete := make(chan error, c.Members)
	var wg sync.WaitGroup
	for _, k := range clients {
		wg.Go(func() { k.read(ctx, c.Lines, complete) })
	}

	errs = append(errs, c.postLines(ctx, &wg, clients[0]))
	late := time.NewTimer(loadTimeout)
	defer late.Stop()
	for range c.Members {
		select {
		case err := <-complete:
			errs = append(errs, err)
		case <-late.C:
			errs = append(errs, errors.New("some members are still missing messages a minute after the last one was sent"))
		case <-ctx.Done():
			errs = append(errs, context.Cause(ctx))
		}
		if errs[len(errs)-1] != nil {
			break
		}
	}

	// The readers must have exited before their measurements are collected.
	cancel()
	wg.Wait()
	var all []time.Duration
	for _, k := range clients {
		all = append(all, k.took...)
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}

	slices.Sort(all)
	at := func(q float64) time.Duration { return all[int(q*float64(len(all)-1))].Round(100 * time.Microsecond) }
	return errors.Join(
		printLine("%d lines to %d members: %d of %d came; p50 %v, p90 %v, p99 %v, worst %v", c.Lines, c.Members, len(all), c.Lines*c.Members, at(0.5), at(0.9), at(0.99), at(1)),
		c.printMemory(printLine, "after it"))
}

// connect makes all clients join.
func (c *loadCmd) connect(ctx context.Context) ([]*loadClient, error) {
	clients := make([]*loadClient, c.Sockets)
	errs := make([]error, c.Connect)
	var wg sync.WaitGroup
	for w := range c.Connect {
		wg.Go(func() {
			for i := w; i < c.Sockets && errs[w] == nil; i += c.Connect {
				room := crowd
				if i >= c.Members {
					room = fmt.Sprintf("small-%d", i/small)
				}
				clients[i], errs[w] = connectAndJoin(ctx, c.Nodes[i%len(c.Nodes)], fmt.Sprintf("load %d", i), room)
			}
		})
	}
	wg.Wait()
	return clients, errors.Join(errs...)
}

// connectAndJoin connects one client and joins a room.
func connectAndJoin(ctx context.Context, node, name, room string) (*loadClient, error) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+node+"/join", strings.NewReader(fmt.Sprintf(`{"name":%q}`, name)))
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	var joined struct {
		Token string `json:"token"`
	}
	err = json.NewDecoder(resp.Body).Decode(&joined)
	_, _ = io.Copy(io.Discard, resp.Body) // allows the connection to be reused
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		return nil, err
	}

	ws, upgraded, err := websocket.Dial(ctx, "ws://"+node+"/ws", nil)
	if err != nil {
		return nil, fmt.Errorf("connecting to %s: %w", node, err)
	}
	if upgraded.Body != nil {
		_ = upgraded.Body.Close()
	}

	ws.SetReadLimit(8 << 20)
	k := &loadClient{ws: ws, room: room}
	for _, text := range []string{fmt.Sprintf(`{"type":"hello","token":%q}`, joined.Token), fmt.Sprintf(`{"type":"join","room":%q}`, room)} {
		if err := ws.Write(ctx, websocket.MessageText, []byte(text)); err != nil {
			return k, err
		}
	}

	for {
		_, b, err := ws.Read(ctx)
		if err != nil {
			return k, fmt.Errorf("%s cannot join %s: %w", name, room, err)
		}
		if bytes.Contains(b, []byte(`"type":"joined"`)) {
			return k, nil
		}
	}
}

// sentAt precedes the timestamp in the text of a line.
const sentAt = "sent at "

// read receives messages until the connection closes. A member of the measured room signals when it has
// received all lines.
func (k *loadClient) read(ctx context.Context, lines int, complete chan<- error) {
	for {
		_, b, err := k.ws.Read(ctx)
		now := time.Now()
		if err != nil {
			if k.room == crowd && k.seen < lines {
				complete <- fmt.Errorf("a member was disconnected: %w", err)
			}
			return
		}

		if k.room != crowd || !bytes.HasPrefix(b, []byte(`{"type":"lines"`)) {
			continue
		}
		for {
			_, rest, found := bytes.Cut(b, []byte(sentAt))
			if !found {
				break
			}
			b = rest
			digits := b[:max(0, bytes.IndexByte(b, '"'))]
			if ns, err := strconv.ParseInt(string(digits), 10, 64); err == nil {
				k.took = append(k.took, now.Sub(time.Unix(0, ns)))
				k.seen++
			}
			if k.seen == lines {
				complete <- nil
			}
		}
	}
}

// postLines posts the lines under multiple names, to stay within the rate limit. These clients keep reading until
// ctx is done.
func (c *loadCmd) postLines(ctx context.Context, wg *sync.WaitGroup, first *loadClient) error {
	const each = 25 // lines per person
	k := first
	tick := time.NewTicker(c.Interval)
	defer tick.Stop()
	for i := range c.Lines {
		if i%each == each-1 {
			other, err := connectAndJoin(ctx, c.Nodes[i%len(c.Nodes)], fmt.Sprintf("speaker %d", i), crowd)
			if err != nil {
				return err
			}
			other.room = "" // it does not count as a member
			wg.Go(func() {
				other.read(ctx, c.Lines, nil)
				_ = other.ws.CloseNow()
			})
			k = other
		}

		select {
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}

		now := time.Now().UnixNano()
		text := fmt.Sprintf(`{"type":"say","room":%q,"id":"%d","text":"%s%d"}`, crowd, now, sentAt, now)
		if err := k.ws.Write(ctx, websocket.MessageText, []byte(text)); err != nil {
			return err
		}
	}
	return nil
}

// printMemory prints the memory use of the nodes on this machine.
func (c *loadCmd) printMemory(tell func(string, ...any) error, when string) error {
	var errs []error
	for _, pid := range c.Pids {
		b, err := os.ReadFile("/proc/" + pid + "/status")
		if err != nil {
			errs = append(errs, fmt.Errorf("memory of %s: %w", pid, err))
			continue
		}
		for line := range strings.Lines(string(b)) {
			if name, value, ok := strings.Cut(line, ":"); ok && (name == "VmRSS" || name == "VmHWM") {
				errs = append(errs, tell("process %s, %s: %s %s", pid, when, name, strings.TrimSpace(value)))
			}
		}
	}
	return errors.Join(errs...)
}
