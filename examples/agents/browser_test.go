//go:build browser

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// puppet is an OpenAI-compatible server whose replies the test dictates.
type puppet struct {
	// requests receives the model of each request, which is the number of the node.
	requests chan string
	// deltas are sent to the current request. An empty one finishes it.
	deltas chan string
}

func (p puppet) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var q struct{ Model string }
	_ = json.NewDecoder(r.Body).Decode(&q) // the test fails without a model
	p.requests <- q.Model
	for {
		select {
		case delta := <-p.deltas:
			if delta == "" {
				_, _ = io.WriteString(w, "data: [DONE]\n\n")
				return
			}
			_, _ = io.WriteString(w, events(`{"delta":`+delta+`}`))
			_ = http.NewResponseController(w).Flush()
		case <-r.Context().Done():
			return
		}
	}
}

func isUp(t *testing.T, address string) bool {
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, address, http.NoBody)
	resp, err := http.DefaultClient.Do(r)
	return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
}

// The page is reloaded during a reply. Then the node that generates the reply and serves the page is stopped.
func TestReplyContinuesAfterReloadAndShutdown(t *testing.T) {
	secret = "the secret of the test"
	p := puppet{make(chan string, 10), make(chan string, 1000)}
	provider := httptest.NewServer(p)
	t.Cleanup(provider.Close)
	program, dir, addrs := buildtest.Program(t, "examples/agents"), t.TempDir(), porttest.Addrs(t, 9)
	web, management, remoting := addrs[:3], addrs[3:6], addrs[6:]
	logOf := func(node int) string { return filepath.Join(dir, fmt.Sprint(node, ".log")) }
	var nodes []*exec.Cmd
	for i := range web {
		cmd := exec.CommandContext(context.Background(), program, "serve", "--api-addr="+web[i], "--management-addr="+management[i], "--cluster-addr="+remoting[i],
			"--contact-points="+strings.Join(management, ","), "--store=sqlite://"+filepath.Join(dir, "journal"), "--advertise=127.0.0.1", "--provider="+provider.URL, "--model="+strconv.Itoa(i))
		output, err := os.Create(logOf(i))
		if err != nil {
			t.Fatal(err)
		}

		cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, append(os.Environ(), "AGENTS_SECRET="+secret), output, output
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, cmd)
		t.Cleanup(func() {
			_, _, _ = cmd.Process.Kill(), cmd.Wait(), output.Close()
			if text, _ := os.ReadFile(logOf(i)); t.Failed() {
				t.Logf("node %d:\n%s", i, text)
			}
		})
	}

	var target atomic.Int64
	balancer := httptest.NewServer(&httputil.ReverseProxy{
		FlushInterval: -1, ErrorLog: log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: web[target.Load()]})
			r.Out.Host = r.In.Host
		},
	})
	t.Cleanup(balancer.Close)
	tab := browsertest.Start(t).Tab(t)
	tab.Allow(`net::ERR_`) // streams are cut
	for i := range web {
		waittest.Until(t, "the nodes are ready", func() bool { return isUp(t, "http://"+management[i]+"/ready") && isUp(t, "http://"+web[i]) })
	}

	tab.Open(balancer.URL + "/#" + token("acme", "anna"))
	tab.Wait(`credits.textContent === "100 credits left"`)
	tab.Fill("#text", "Please count <b>slowly</b>.")
	tab.Click("#send")
	want := ""
	// count continues the reply, and waits until the page shows all of it.
	count := func(numbers int) {
		for range numbers {
			next := fmt.Sprint(len(strings.Fields(want))+1, " ")
			want += next
			p.deltas <- fmt.Sprintf(`{"content":%q}`, next)
		}
		tab.Wait(fmt.Sprintf(`!draft.hidden && draft.textContent === %q`, want))
	}
	count(30)
	node, _ := strconv.Atoi(<-p.requests)
	target.Store(int64(node))
	tab.Reload()
	count(30)
	tab.Screenshot("agents after a reload")

	tab.Wait(`window.shown = [], new MutationObserver(() => shown.push(draft.textContent)).observe(draft, { childList: true }), true`)
	target.Store(int64((node + 1) % len(web)))
	if err := nodes[node].Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}

	waittest.Until(t, "the step has outlived its shard", func() bool {
		count(1)
		text, _ := os.ReadFile(logOf(node))
		return strings.Contains(string(text), "shutdown waits for steps")
	})
	count(15)
	balancer.CloseClientConnections() // the page resumes on another node
	count(15)
	for _, text := range browsertest.Eval[[]string](tab, `shown`) {
		if !strings.HasPrefix(want, text) || len(strings.Fields(text)) < 60 {
			t.Fatalf("during the shutdown, the page has shown %q", text)
		}
	}

	p.deltas <- `{"tool_calls":[{"id":"1","function":{"name":"remember","arguments":"{\"note\":\"likes numbers\"}"}}]}`
	p.deltas <- ""
	tab.Wait(fmt.Sprintf(`!call.hidden && draft.hidden && log.lastChild.textContent === %q && list.textContent.includes("needs approval")`, want))
	if err := nodes[node].Wait(); err != nil || len(p.requests) > 0 {
		t.Errorf("the node has exited with %v, and the reply was requested %d more times", err, len(p.requests))
	}

	tab.Screenshot("agents with a tool call")

	tab.Click("#approve")
	want = ""
	count(5)
	tab.Click("#halt")
	tab.Wait(`log.lastChild.textContent === "Stopped." && log.children[3].textContent === "1 2 3 4 5 " && credits.textContent === "90 credits left"`)
	tab.View(browsertest.View{Width: 390, Height: 700})
	tab.Screenshot("agents on a phone")
}
