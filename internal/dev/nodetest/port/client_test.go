//go:build system && linux

package port

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

const mib = 1 << 20

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A process is the test's view of the nodes that runProcess has started.
type process struct {
	*os.Process

	t                     *testing.T
	addr, management, log string
}

func spawn(t *testing.T, o options) *process {
	t.Helper()
	text, err := json.Marshal(o)
	check(t, err)
	p := &process{t: t, log: filepath.Join(t.TempDir(), "log")}
	log, err := os.Create(p.log)
	check(t, err)

	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", optionsEnv+"="+string(text))
	cmd.Stderr = log
	_, err = cmd.StdinPipe()
	check(t, err)
	out, err := cmd.StdoutPipe()
	check(t, err)

	check(t, cmd.Start())
	p.Process = cmd.Process
	t.Cleanup(func() {
		_ = cmd.Wait() // it has been killed
		check(t, log.Close())
		if t.Failed() {
			t.Log(p.readLog())
		}
	})

	_, err = fmt.Fscanln(out, &p.addr, &p.management)
	check(t, err)
	return p
}

func (p *process) readLog() string {
	text, err := os.ReadFile(p.log)
	check(p.t, err)
	return string(text)
}

func (p *process) awaitLog(text string) {
	p.t.Helper()
	waittest.Until(p.t, "the log contains "+text, func() bool { return strings.Contains(p.readLog(), text) })
}

// dial opens n connections.
func (p *process) dial(n int) (conns []net.Conn) {
	for range n {
		conn, err := new(net.Dialer).DialContext(p.t.Context(), "tcp", p.addr)
		check(p.t, err)
		p.t.Cleanup(func() { _ = conn.Close() })
		conns = append(conns, conn)
	}
	return conns
}

// send writes a request to each connection, and returns the connections.
func send(conns []net.Conn, path string) []net.Conn {
	for _, conn := range conns {
		_, _ = fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: chat\r\nContent-Length: 0\r\n\r\n", path) // a failure leaves no response
	}
	return conns
}

// countStatuses reads one response from each connection. The status is 0 if there is none.
func (p *process) countStatuses(conns []net.Conn) map[int]int {
	statuses, deadline := map[int]int{}, time.Now().Add(waittest.Limit(p.t))
	for _, conn := range conns {
		check(p.t, conn.SetReadDeadline(deadline))
		res, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			statuses[0]++
			continue
		}
		check(p.t, res.Body.Close())
		statuses[res.StatusCode]++
	}
	return statuses
}

func (p *process) wantOK(conns []net.Conn) {
	p.t.Helper()
	if got := p.countStatuses(conns); got[http.StatusOK] != len(conns) {
		p.t.Fatalf("got the statuses %v, want only 200", got)
	}
}

func (p *process) fetch(client *http.Client, url string) (string, error) {
	req, err := http.NewRequestWithContext(p.t.Context(), http.MethodGet, url, http.NoBody)
	if err != nil {
		return "", err
	}
	res, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close() //nolint:errcheck // it was only read

	body, err := io.ReadAll(res.Body)
	if res.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", res.Status, body)
	}
	return string(body), err
}

// call returns the number with which a route responds, or 0.
func (p *process) call(path string) int64 {
	p.t.Helper()
	body, err := p.fetch(http.DefaultClient, "http://"+p.addr+path)
	check(p.t, err)
	n, _ := strconv.ParseInt(body, 10, 64)
	return n
}

// readMetric returns the value of the first series that matches a pattern.
func (p *process) readMetric(pattern string) int {
	p.t.Helper()
	body, err := p.fetch(http.DefaultClient, "http://"+p.management+"/metrics")
	check(p.t, err)
	match := regexp.MustCompile(`(?m)^` + pattern + `.* (\S+)$`).FindStringSubmatch(body)
	if match == nil {
		p.t.Fatalf("no metric matches %s", pattern)
	}

	n, err := strconv.ParseFloat(match[1], 64)
	check(p.t, err)
	return int(n)
}

func (p *process) countShed(outcome string) int {
	return p.readMetric(`holdfast_http_shed_total.*"` + outcome + `"`)
}

// startPolls starts n requests that wait, and returns when the node has admitted or rejected all of them.
func (p *process) startPolls(n int) (polls []net.Conn) {
	for len(polls) < n {
		polls = append(polls, send(p.dial(100), "/wait")...)
		waittest.Until(p.t, "the polls have arrived", func() bool {
			return p.readMetric("http_server_active_requests")+p.countShed("rejected") >= len(polls)
		})
	}
	return polls
}

func (p *process) releasePolls() { check(p.t, p.Signal(syscall.SIGUSR1)) }

func (p *process) wantMemoryBelow(limit int) {
	p.t.Helper()
	body, err := p.fetch(http.DefaultClient, "http://"+p.management+"/memory")
	check(p.t, err)
	if live, err := strconv.Atoi(body); err != nil || live > limit {
		p.t.Fatalf("got %s live bytes, want at most %d", body, limit)
	}
}
