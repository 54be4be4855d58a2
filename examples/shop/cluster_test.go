package main

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/holdfast-go/holdfast/examples/shop/internal/devqueue"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

const (
	testSecret = "only-for-tests"
	nodeEnv    = "SHOP_TEST_NODE"
)

// TestMain runs the shop instead of the tests if a test has started this process as a node.
func TestMain(m *testing.M) {
	if os.Getenv(nodeEnv) != "" {
		go func() { // exit when the test does
			_, _ = io.Copy(io.Discard, os.Stdin)
			os.Exit(1)
		}()
		main()
	}
	m.Run()
}

// cluster is three processes that share a SQLite journal and an embedded NATS server. A process that
// exits is replaced, as it would be by an orchestrator.
type cluster struct {
	t     *testing.T
	queue *devqueue.Queue
	// api and management are the addresses of the nodes.
	api, management []string
	processes       [3]atomic.Pointer[os.Process]
	requests        atomic.Int64
}

func startCluster(t *testing.T) *cluster {
	dir, addrs := t.TempDir(), porttest.Addrs(t, 9)
	q, err := devqueue.Start(t.Context(), filepath.Join(dir, "queue"))
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(q.Close)
	c := &cluster{t: t, queue: q, api: addrs[:3], management: addrs[3:6]}
	for i := range c.processes {
		stopped := make(chan string)
		go func() {
			stopped <- c.supervise(i, "serve", "--data="+dir, "--queue="+q.URL(), "--jwt-secret="+testSecret, "--log-level=warn",
				"--advertise=127.0.0.1", "--api-addr="+c.api[i], "--management-addr="+c.management[i], "--cluster-addr="+addrs[6+i],
				"--contact-points="+strings.Join(c.management, ","), "--required-contact-points=3", "--stable-margin=200ms")
		}()
		t.Cleanup(func() {
			if log := <-stopped; t.Failed() {
				t.Logf("end of the log of node %d:\n%s", i, log[max(0, len(log)-8000):])
			}
		})
	}
	c.awaitReady()
	return c
}

// supervise runs a node until the test finishes, and returns its log.
func (c *cluster) supervise(i int, args ...string) string {
	var log strings.Builder
	for c.t.Context().Err() == nil {
		cmd := exec.CommandContext(c.t.Context(), os.Args[0], args...)
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), nodeEnv+"=1"), &log, &log
		_, err := cmd.StdinPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err == nil {
			c.processes[i].Store(cmd.Process)
			err = cmd.Wait()
		}
		fmt.Fprintln(&log, "the process has exited:", err)
	}
	return log.String()
}

func (c *cluster) awaitReady() {
	for _, addr := range c.management {
		waittest.Until(c.t, "a ready node", func() bool {
			status, _ := c.send("", http.MethodGet, addr+"/ready", "", "")
			return status == http.StatusOK
		})
	}
}

// crash kills a node and waits until its replacement has been started.
func (c *cluster) crash(i int) {
	old := c.processes[i].Load()
	_ = old.Kill() // fails only if the process has just exited
	waittest.Until(c.t, "a new process", func() bool { return c.processes[i].Load() != old })
}

// open sends one request. The caller must close the body.
func (c *cluster) open(token, method, url, body string, header ...string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(c.t.Context(), method, "http://"+url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	if body != "" {
		r.Header.Set("Content-Type", "application/json")
	}

	for i := 0; i < len(header); i += 2 {
		if header[i+1] != "" {
			r.Header.Set(header[i], header[i+1])
		}
	}
	return http.DefaultClient.Do(r)
}

// send returns the status and body of one request. The status is 0 if there is no response.
func (c *cluster) send(token, method, url, body, key string) (int, string) {
	response, err := c.open(token, method, url, body, "Idempotency-Key", key)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, strings.TrimSpace(string(text))
}

// next returns the address of each node in turn.
func (c *cluster) next() string { return c.api[int(c.requests.Add(1))%len(c.api)] }

// user is a client that is signed in.
type user struct {
	*cluster

	token string
}

func (c *cluster) signIn(tenant, name string, staff bool) user {
	token, err := signIn(testSecret, tenant, name, staff)
	if err != nil {
		c.t.Error(err)
	}
	return user{c, token}
}

// do retries a request until it has a final response, and returns the status followed by the body.
func (u user) do(method, path, body string) (response string) {
	key := ""
	if method != http.MethodGet {
		key = rand.Text()
	}
	waittest.Nil(u.t, method+" "+path, func() error {
		status, text := u.send(u.token, method, u.next()+path, body, key)
		response = fmt.Sprint(status, " ", text)
		if status == 0 || status > http.StatusInternalServerError || strings.Contains(text, `"retryable":true`) {
			return fmt.Errorf("got %s", response)
		}
		return nil
	})
	return response
}
