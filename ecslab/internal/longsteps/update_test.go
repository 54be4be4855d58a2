//go:build linux && ecslab

package longsteps

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/lab"
	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/ecslab/template"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

func TestMain(m *testing.M) { task.Main(m.Run) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startLab runs the program internal/dev/compat/replies on PostgreSQL, and returns the directory of its logs.
func startLab(t *testing.T) (l *lab.Lab, logs string) {
	t.Helper()
	work, err := os.MkdirTemp("", "longsteps") //nolint:usetesting // the logs must outlive a failed test
	check(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the logs are in %s", work)
			return
		}
		_ = os.RemoveAll(work) // running nodes may still write logs
	})
	t.Setenv("CGO_ENABLED", "0")
	image, err := task.FromBinary(filepath.Join(work, "images"), "replies:1", buildtest.Program(t, "internal/dev/compat/replies"), "serve")
	check(t, err)
	image.Env = append(image.Env, // as in the Containerfile
		"HOLDFAST_API_ADDR=0.0.0.0:9001", "HOLDFAST_MANAGEMENT_ADDR=0.0.0.0:9002", "HOLDFAST_CLUSTER_ADDR=0.0.0.0:25520", "HOLDFAST_HEALTHCHECK_ADDR=127.0.0.1:9002")
	text, err := os.ReadFile("../../../deploy/ecs/service.yaml")
	check(t, err)
	text = bytes.ReplaceAll(text, []byte("/demo-bank"), []byte("/replies")) // the container's health check
	stack, err := template.Load(text, template.Input{Parameters: map[string]string{"Image": "replies:1", "Vpc": "vpc-1", "Subnets": "subnet-1,subnet-2,subnet-3"}})
	check(t, err)
	ctx, logs := context.WithoutCancel(t.Context()), filepath.Join(work, "logs")
	l, err = lab.New(ctx, lab.Config{
		Stack: stack, Image: image, Logs: logs, PostgreSQL: true, Compress: 15, CheckInterval: time.Second, Notice: 500 * time.Millisecond,
		Env: map[string]string{"HOLDFAST_STABLE_MARGIN": "1s", "HOLDFAST_DRAIN_IDLE": "2s"},
	})
	check(t, err)
	go func() { _ = l.Run(ctx) }() // it stops when the process exits
	waittest.Nil(t, "the service", func() error { return l.Settled(t.Context()) })
	return l, logs
}

// Thirty one-minute steps each run once while all tasks are replaced, and no request fails.
func TestLongStepsInRollingUpdate(t *testing.T) {
	const steps = 30
	l, logs := startLab(t)
	balancers := l.Endpoints()
	var requests atomic.Int64
	// send never retries. It returns the body of a response with the status 200, or "" for 202.
	send := func(client *http.Client, method, path, body string) string {
		requests.Add(1)
		req, _ := http.NewRequestWithContext(t.Context(), method, "http://"+balancers[rand.IntN(len(balancers))].String()+path, strings.NewReader(body)) // it is valid
		req.Header = http.Header{"Content-Type": {"application/json"}, "Prefer": {"wait=0"}}
		req.GetBody = nil
		resp, err := client.Do(req)
		if err != nil {
			t.Errorf("%s %s: %v", method, path, err)
			return ""
		}
		defer resp.Body.Close() //nolint:errcheck // the body is only read

		text, err := io.ReadAll(resp.Body)
		if err != nil || (resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusAccepted) {
			t.Errorf("%s %s: got %d %s, %v", method, path, resp.StatusCode, text, err)
		}
		if resp.StatusCode != http.StatusOK {
			return ""
		}
		return strings.TrimSpace(string(text))
	}
	newClient := func(keepAlive bool) *http.Client {
		return &http.Client{Transport: &http.Transport{DisableKeepAlives: !keepAlive}, Timeout: waittest.Limit(t)}
	}
	logged := func(text string) (n int) {
		names, _ := filepath.Glob(filepath.Join(logs, "*.log")) // the pattern is valid
		for _, name := range names {
			log, err := os.ReadFile(name)
			check(t, err)
			n += strings.Count(string(log), text)
		}
		return n
	}

	client := newClient(false)
	for i := range steps {
		send(client, http.MethodPut, fmt.Sprint("/replies/", i), `{"steps":1,"seconds":60}`)
	}
	var load sync.WaitGroup
	var stop atomic.Bool
	for i := range 4 {
		load.Go(func() {
			client := newClient(i%2 == 0)
			defer client.CloseIdleConnections()
			for n := 1; !stop.Load() && !t.Failed(); n++ {
				send(client, http.MethodGet, fmt.Sprint("/replies/", n%steps), "")
				send(client, http.MethodPut, fmt.Sprintf("/replies/quick-%d-%d", i, n), `{"steps":0,"seconds":0}`)
				if got := send(client, http.MethodPost, fmt.Sprint("/accounts/load-", i), "1"); got != strconv.Itoa(n) {
					t.Errorf("client %d: got the balance %q, want %d", i, got, n)
				}
				time.Sleep(200 * time.Millisecond)
			}
		})
	}

	began := time.Now()
	err := l.Deploy(t.Context(), lab.AllAtOnce)
	stop.Store(true)
	load.Wait()
	check(t, err)
	t.Logf("the update took %v, with %d requests", time.Since(began).Round(time.Second), requests.Load())

	for i := range steps {
		result := ""
		waittest.Until(t, "a reply", func() bool {
			result = send(client, http.MethodGet, fmt.Sprint("/replies/", i), "")
			return result != "" || t.Failed()
		})
		if attempts := logged(fmt.Sprintf("attempt started: %d/0\n", i)); attempts != 1 || result != "1" {
			t.Errorf("reply %d: got %d attempts and the result %q, want one attempt and one charge", i, attempts, result)
		}
	}

	// Depending on the order of events, an old task is protected or waits during its shutdown.
	waited, protected := logged("shutdown waits for steps"), logged("has outlived its shard")
	t.Logf("the logs have %d lines about a waiting shutdown, and %d about protection for a step", waited, protected)
	if waited+protected == 0 {
		t.Error("no step has outlived its shard")
	}
}
