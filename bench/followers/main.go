// Command followers measures how a chat's messages reach many clients. It starts the nodes as child processes, connects
// all clients to the first one, and posts messages to one room. It reports the delivery latency, missing, repeated and
// late messages, and that node's memory. With -end, the node is killed or drained after half of the messages.
//
//	go run ./bench/followers -clients 5000 -room 1000
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/wait"
)

// plan is what to do.
type plan struct {
	nodes, clients, room, lines int
	every                       time.Duration
	end                         string
}

func main() {
	var p plan
	flag.IntVar(&p.nodes, "nodes", 3, "processes with a node each")
	flag.IntVar(&p.clients, "clients", 1000, "clients of the first node")
	flag.IntVar(&p.room, "room", 1000, "how many of them are in the one room; others are in rooms of ten")
	flag.IntVar(&p.lines, "lines", 60, "lines to say in the room")
	flag.DurationVar(&p.every, "every", 500*time.Millisecond, "time between two lines")
	flag.StringVar(&p.end, "end", "", "how the first node ends halfway: kill or drain")
	serve := flag.String("serve", "", "be a node with this file as its store")
	peers := flag.String("peers", "", "management addresses of all nodes, this one's first")
	listen := flag.String("listen", "", "address of the node's API")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	run := func() error { return p.run(ctx) }
	if *serve != "" {
		go func() {
			_, _ = io.Copy(io.Discard, os.Stdin)
			os.Exit(1)
		}()
		run = func() error { return serveNode(ctx, *serve, *listen, strings.Split(*peers, ",")) }
	}

	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "followers:", err)
		os.Exit(1)
	}
}

func (p *plan) check() error {
	switch {
	case p.nodes < 1 || p.clients < 1 || p.lines < 2 || p.every <= 0 || p.room < 1 || p.room > p.clients:
		return errors.New("give at least 1 node, 1 client, 2 lines and some time between them, and no more clients in the room than there are")
	case p.end != "" && p.end != "kill" && p.end != "drain":
		return fmt.Errorf("-end is %q: it is kill or drain", p.end)
	case p.end != "" && p.nodes < 2:
		return errors.New("-end needs two nodes")
	}
	return nil
}

// run starts the nodes and clients, posts the lines, and prints the measurements. It fails unless every client in the
// room receives each line once and in order.
func (p *plan) run(ctx context.Context) error {
	if err := p.check(); err != nil {
		return err
	}
	nodes, stop, err := startNodes(ctx, p.nodes)
	if err != nil {
		return err
	}
	defer stop()

	c := newCrowd(p, nodes)
	began := time.Now()
	if err := c.connect(ctx); err != nil {
		return err
	}

	fmt.Printf("%d clients follow after %.1f s; the node has %d MB\n", p.clients, time.Since(began).Seconds(), nodes[0].memory("VmRSS"))
	before := nodes[0].processorTime()
	for i := range p.lines {
		if i == p.lines/2 && p.end != "" {
			nodes[0].end(p.end)
		}
		if err := postLine(ctx, nodes, i); err != nil {
			return err
		}
		if !wait.Sleep(ctx, p.every) {
			return ctx.Err()
		}
	}

	r := c.result(ctx)
	each := float64((nodes[0].processorTime() - before).Microseconds()) / float64(p.lines*p.room)
	fmt.Printf("%d lines to %d clients in the room: %d missing, %d doubled or late, %d connected again\n", p.lines, p.room, r.missing, r.wrong, r.again)
	fmt.Printf("p50 %v, p90 %v, p99 %v, slowest %v; the node had at most %d MB\n", r.quantile(.5), r.quantile(.9), r.quantile(.99), r.quantile(1), r.peak)
	if p.end == "" {
		fmt.Printf("%.0f µs of the node's processor time for each line of a client\n", each)
	}
	if r.missing+r.wrong > 0 {
		return errors.New("not every client got every line once and in order")
	}
	return nil
}

// postLine says a line once, through any node that takes it.
func postLine(ctx context.Context, nodes []*node, i int) error {
	body := fmt.Sprintf(`{"at":%d}`, time.Now().UnixNano())
	for n := 0; ; n++ {
		at := nodes[(i+n)%len(nodes)]
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+at.addr+"/rooms/crowd/lines", strings.NewReader(body))
		if err != nil {
			return err
		}

		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Idempotency-Key", fmt.Sprint("line ", i))
		resp, err := http.DefaultClient.Do(r)
		if err == nil {
			_ = resp.Body.Close()
			switch {
			case resp.StatusCode == http.StatusOK:
				return nil
			case resp.StatusCode < http.StatusInternalServerError:
				return fmt.Errorf("line %d: status %d", i, resp.StatusCode)
			}
		}

		if !wait.Sleep(ctx, 20*time.Millisecond) {
			return errors.Join(err, ctx.Err())
		}
	}
}

// node is a process.
type node struct {
	addr string
	cmd  *exec.Cmd
	peak int
}

// goMemory is what Go may take in a container with 1 GiB: the demos keep to nine tenths.
const goMemory = "GOMEMLIMIT=920MiB"

// startNodes starts n node processes, and waits until they accept connections. The caller must call stop if it is not nil,
// even after an error.
func startNodes(ctx context.Context, n int) (nodes []*node, stop func(), err error) {
	dir, err := os.MkdirTemp("", "followers")
	if err != nil {
		return nil, nil, err
	}
	first, release, err := porttest.Hold(2 * n)
	if err != nil {
		return nil, func() { _ = os.RemoveAll(dir) }, err
	}

	stop = func() {
		defer release()
		for _, n := range nodes {
			_ = n.cmd.Process.Kill()
			_ = n.cmd.Wait()
		}
		_ = os.RemoveAll(dir)
	}

	ports := make([]string, 2*n)
	for i := range ports {
		ports[i] = fmt.Sprint("127.0.0.1:", first+i)
	}

	for i := range n {
		// Each node gets its own address first.
		peers := slices.Concat(ports[i:n], ports[:i])
		self := &node{addr: ports[n+i]}
		self.cmd = exec.CommandContext(ctx, os.Args[0], "-serve", filepath.Join(dir, "rooms.db"), "-listen", self.addr, "-peers", strings.Join(peers, ","))
		self.cmd.Env, self.cmd.Stderr = append(os.Environ(), goMemory), os.Stderr
		if _, err := self.cmd.StdinPipe(); err != nil { // it ends with this process
			return nil, stop, err
		}
		if err := self.cmd.Start(); err != nil {
			return nil, stop, err
		}
		nodes = append(nodes, self)
	}

	for _, n := range nodes {
		for {
			d := net.Dialer{Timeout: time.Second}
			conn, err := d.DialContext(ctx, "tcp", n.addr)
			if err == nil {
				_ = conn.Close()
				break
			}
			if !wait.Sleep(ctx, 50*time.Millisecond) {
				return nil, stop, ctx.Err()
			}
		}
	}
	return nodes, stop, nil
}

func (n *node) end(how string) {
	n.peak = n.memory("VmHWM")
	if how == "kill" {
		_ = n.cmd.Process.Kill()
		return
	}
	_ = n.cmd.Process.Signal(syscall.SIGTERM)
}

// memory returns what Linux says of the process in MB, 0 elsewhere.
func (n *node) memory(field string) int {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.cmd.Process.Pid))
	kb := 0
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, field+":"); ok {
			_, _ = fmt.Sscan(rest, &kb)
		}
	}
	return max(kb>>10, n.peak)
}

// processorTime returns the processor time of the process, 0 where Linux does not tell.
func (n *node) processorTime() time.Duration {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.cmd.Process.Pid))
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:])) // a name may have spaces
	if len(fields) < 13 {
		return 0
	}
	user, _ := strconv.Atoi(fields[11])
	system, _ := strconv.Atoi(fields[12])
	return time.Duration(user+system) * 10 * time.Millisecond
}

// line is what is said.
type line struct {
	At int64 `json:"at"` // Unix time in nanoseconds
}

func (l *line) read(data []byte) bool { return json.Unmarshal(data, l) == nil && l.At > 0 }
