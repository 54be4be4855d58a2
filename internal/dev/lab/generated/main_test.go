//go:build linux && (ecslab || kubernetes)

package generated

import (
	"context"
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
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/ecslab/task"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

func TestMain(m *testing.M) { task.Main(m.Run) }

// name is the cluster of testdata/main.go.
const name = "page-visits"

// project is a user's module with its generated files.
type project struct {
	dir   string
	logs  string // kept if the test fails
	image task.Image
}

// newProject creates the module, generates its files and builds its image.
func newProject(t *testing.T) project {
	t.Helper()
	root, err := filepath.Abs("../../../..")
	check(t, err)
	work, err := os.MkdirTemp("", "generated") //nolint:usetesting // the logs must outlive a failed test
	check(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the module and the logs are in %s", work)
			return
		}
		_ = os.RemoveAll(work) // running nodes may still write logs
	})
	p := project{dir: filepath.Join(work, "my service"), logs: filepath.Join(work, "logs")}
	check(t, os.CopyFS(p.dir, os.DirFS("testdata")))
	check(t, os.Mkdir(p.logs, 0o755))

	// There is no container engine here. This one saves the build context, which is its last argument.
	engine, built := filepath.Join(work, "engine"), filepath.Join(work, "context")
	check(t, os.WriteFile(engine, []byte("#!/bin/bash\ncp -r \"${!#}\" \"$CONTEXT\"\n"), 0o700))
	const library = "github.com/holdfast-go/holdfast"
	for _, args := range [][]string{
		{"go", "mod", "init", "example.com/visits"},
		{"go", "mod", "edit", "-require=" + library + "@v0.0.0", "-replace=" + library + "=" + root},
		{"go", "run", "-mod=mod", ".", "deploy-files"},
		{"deploy/ecs/image", name + ":latest"},
		{filepath.Join(built, "holdfast"), "--help"},
	} {
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Dir = p.dir
		cmd.Env = append(cmd.Environ(), "GOPROXY=off", "GOSUMDB=off", "GOWORK=off", "CONTAINER_ENGINE="+engine, "CONTEXT="+built)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}

	p.image, err = task.FromBinary(filepath.Join(work, "images"), name, filepath.Join(built, name), "serve")
	check(t, err)
	containerfile, err := os.ReadFile(filepath.Join(built, "Containerfile"))
	check(t, err)
	for _, want := range []string{"COPY " + name + " /" + name + "\n", `ENTRYPOINT ["/` + name + `"]`, `CMD ["serve"]`} {
		if !strings.Contains(string(containerfile), want) {
			t.Fatalf("the Containerfile lacks %q:\n%s", want, containerfile)
		}
	}

	p.image.Env = nil
	for _, m := range regexp.MustCompile(`(?m)^ENV (.*)$`).FindAllStringSubmatch(string(containerfile), -1) {
		p.image.Env = append(p.image.Env, strings.Fields(m[1])...)
	}
	return p
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// underLoad calls update while clients send requests, half of them on persistent connections.
// Requests are never retried. Each client increments its own entity, so every reply must be the
// previous one plus one. endpoint returns the address for a new connection.
func underLoad(t *testing.T, endpoint func() (string, error), update func()) {
	t.Helper()
	const clients = 8
	var wg sync.WaitGroup
	var requests atomic.Int64
	var stop atomic.Bool
	for i := range clients {
		transport := &http.Transport{DisableKeepAlives: i%2 == 0, DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			addr, err := endpoint()
			if err != nil {
				return nil, err
			}
			return new(net.Dialer).DialContext(ctx, network, addr)
		}}
		wg.Go(func() {
			defer transport.CloseIdleConnections()
			client := &http.Client{Transport: transport, Timeout: waittest.Limit(t)}
			tick := time.NewTicker(100 * time.Millisecond)
			defer tick.Stop()
			for want := 1; !stop.Load(); want++ {
				if got, err := visit(t.Context(), client, i); err != nil || got != strconv.Itoa(want) {
					t.Errorf("client %d: got %q, %v, want %d", i, got, err, want)
					return
				}
				requests.Add(1)
				<-tick.C
			}
		})
	}
	defer wg.Wait()
	defer stop.Store(true)

	update()
	t.Logf("%d requests succeeded during the update", requests.Load())
	if requests.Load() < clients {
		t.Error("the update finished without load")
	}
}

func visit(ctx context.Context, client *http.Client, page int) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprintf("http://%s/pages/%d/visits", name, page), strings.NewReader("1"))
	if err != nil {
		return "", err
	}
	resp, err := client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close() //nolint:errcheck // the body is only read
	body, err := io.ReadAll(resp.Body)
	return strings.TrimSpace(string(body)), err
}
