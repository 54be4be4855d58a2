//go:build compat

package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// nginxFiles lets nginx run in a temporary directory. It replaces the start of the block http.
const nginxFiles = `daemon off;
pid nginx.pid;
error_log stderr;
http {
	access_log off;
	client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;`

// removalDelay is how long nginx keeps sending clients to a stopping node. The health checks of HAProxy take as long.
const removalDelay = 4 * time.Second

// proxies are an nginx and an HAProxy in front of the same nodes.
type proxies struct {
	t   *testing.T
	dir string
	// nodes has the addresses of each node, as for serveAt.
	nodes [][]string
	// addrs has the addresses of nginx and of HAProxy.
	addrs []string
	nginx *os.Process
	// retries is set if the proxies repeat failed requests, as they do in the guide.
	retries bool
}

// configFromGuide returns the guide's configuration in a language. edits has pairs of a pattern, which must match, and
// its replacement.
func (p *proxies) configFromGuide(language string, edits ...string) string {
	p.t.Helper()
	page, err := os.ReadFile(filepath.Join(root, "docs/how-to/http.md"))
	if err != nil {
		p.t.Fatal(err)
	}
	_, config, _ := strings.Cut(string(page), "```"+language+"\n")
	config, _, _ = strings.Cut(config, "```")

	for edit := range slices.Chunk(edits, 2) {
		pattern := regexp.MustCompile(edit[0])
		if !pattern.MatchString(config) {
			p.t.Fatalf("the guide's configuration of %s does not match %q", language, pattern)
		}
		config = pattern.ReplaceAllString(config, edit[1])
	}
	return config
}

func startProxies(t *testing.T, nodes [][]string, retries bool) *proxies {
	t.Helper()
	p := &proxies{t: t, dir: t.TempDir(), nodes: nodes, addrs: porttest.Addrs(t, 2), retries: retries}
	var servers strings.Builder
	for i, addrs := range nodes {
		_, management, _ := net.SplitHostPort(addrs[1])
		fmt.Fprintf(&servers, "\tserver node%d %s port %s\n", i, addrs[0], management)
	}
	edits := []string{
		`bind :8080`, "bind " + p.addrs[1],
		`( +server node.*\n)+`, servers.String(),
		`timeout connect 5s`, "timeout connect 1m\n\ttimeout check 1m", // for a slow machine
	}
	if !retries {
		edits = append(edits, `retry-on .*`, "retry-on none")
	}
	p.start("haproxy", "-db", "-f", p.writeFile("haproxy.cfg", p.configFromGuide("haproxy", edits...)))
	p.nginx = p.start("nginx", "-e", "stderr", "-p", p.dir, "-c", p.configureNginx(-1))

	for _, addr := range p.addrs {
		waittest.Until(t, "a proxy to listen", func() bool {
			_, err := exchange(t, http.DefaultClient, "http://"+addr, "")
			return err == nil
		})
	}
	return p
}

func (p *proxies) start(program string, args ...string) *os.Process {
	p.t.Helper()
	cmd := exec.CommandContext(context.WithoutCancel(p.t.Context()), program, args...)
	cmd.Stdout, cmd.Stderr = p.t.Output(), p.t.Output()
	if err := cmd.Start(); err != nil {
		p.t.Fatalf("%v; run this test with '.ci/run proxies'", err)
	}
	p.t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // unlike a kill, it also stops the workers of nginx
		_ = cmd.Wait()
	})
	return cmd.Process
}

func (p *proxies) writeFile(name, text string) string {
	p.t.Helper()
	path := filepath.Join(p.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		p.t.Fatal(err)
	}
	return path
}

// configureNginx writes a configuration that omits one node, or none for -1, and returns its path.
func (p *proxies) configureNginx(omitted int) string {
	p.t.Helper()
	var servers strings.Builder
	for i, addrs := range p.nodes {
		if i != omitted {
			fmt.Fprintf(&servers, "server %s$1 ", addrs[0])
		}
	}
	edits := []string{
		`listen 8080`, "listen " + p.addrs[0],
		`(?: +server [0-9.:]+(.*;)\n)+`, servers.String(),
		`http \{`, nginxFiles,
	}
	if !p.retries {
		edits = append(edits, `proxy_next_upstream .*`, "proxy_next_upstream off;")
	}
	return p.writeFile("nginx.conf", p.configFromGuide("nginx", edits...))
}

// reloadNginx changes the nodes of nginx, whose free version has no active health checks.
func (p *proxies) reloadNginx(omitted int) {
	p.t.Helper()
	p.configureNginx(omitted)
	if err := p.nginx.Signal(syscall.SIGHUP); err != nil {
		p.t.Fatal(err)
	}
}

// placeOrders sends orders through one proxy until stop is set, and counts them. It retries each order from a second
// address, through both proxies.
func (p *proxies) placeOrders(through int, count *atomic.Int64, stop *atomic.Bool) {
	from := func(ip string) *http.Client {
		dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
		return &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}}
	}
	home, mobile := from("127.0.0.2"), from("127.0.0.3")

	for pace := time.Tick(100 * time.Millisecond); !stop.Load(); <-pace {
		key := fmt.Sprint("key-", count.Add(1))
		want, err := exchange(p.t, home, "http://"+p.addrs[through]+"/orders", "1", "Idempotency-Key", key)
		if err != nil {
			p.t.Error(err)
			return
		}
		for _, addr := range p.addrs {
			if got, err := exchange(p.t, mobile, "http://"+addr+"/orders", "1", "Idempotency-Key", key); got != want {
				p.t.Errorf("retry of %s: got %s, %v, want %s", key, got, err, want)
				return
			}
		}
	}
}

// followOrders opens the guide's client 20 times for each proxy. A browser has only six connections to a site, so the
// streams are spread over tabs that share nothing.
func (p *proxies) followOrders() (tabs []*browsertest.Tab) {
	p.t.Helper()
	browser := browsertest.Start(p.t)
	for i := range 8 {
		tab := browser.Tab(p.t)
		tab.Allow(`net::ERR_`) // an EventSource reconnects after a network error
		tab.Open("http://" + p.addrs[i%2])
		browsertest.Eval[bool](tab, `window.shown = Array(5).fill(null);
			shown.forEach((_, i) => new EventSource('/sums/orders').onmessage = e => shown[i] = JSON.parse(e.data));
			true`)
		tab.Wait("shown.every(n => n === 0)")
		tabs = append(tabs, tab)
	}
	return tabs
}

// During a rolling update behind nginx and HAProxy, no request fails, a retry from another address takes effect once,
// and every EventSource ends with the current value.
func TestUpdateBehindProxies(t *testing.T) {
	program := serviceOf(t, root, "orders")
	flags := []string{"--store=sqlite://" + filepath.Join(t.TempDir(), "journal.db"), "--drain-idle=3s"}
	addrs, nodes := make([][]string, 3), make([]*node, 3)
	for i := range nodes {
		addrs[i] = porttest.Addrs(t, 3)
		nodes[i] = serveAt(t, addrs[i], program, ordersFlags(nodes[0], flags...)...)
	}
	p := startProxies(t, addrs, false) // a retry would hide a failed request
	tabs := p.followOrders()

	var orders atomic.Int64
	var clients sync.WaitGroup
	var stop atomic.Bool
	defer clients.Wait()
	defer stop.Store(true)
	for through := range p.addrs {
		clients.Go(func() { p.placeOrders(through, &orders, &stop) })
	}

	for i, old := range nodes {
		if err := old.cmd.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		time.Sleep(removalDelay)
		p.reloadNginx(i)
		<-old.done
		if old.err != nil {
			t.Fatalf("stopping a node: got %v, want status 0", old.err)
		}

		nodes[i] = serveAt(t, addrs[i], program, ordersFlags(nodes[(i+1)%len(nodes)], flags...)...)
		p.reloadNginx(-1)
	}
	stop.Store(true)
	clients.Wait()

	t.Logf("placed %d orders, and sent each three times", orders.Load())
	if t.Failed() {
		return
	}
	awaitSums(t, nodes[0], int(orders.Load()), "orders")
	for _, tab := range tabs {
		tab.Wait(fmt.Sprintf("shown.every(n => n === %d)", orders.Load()))
		tab.Open("about:blank") // the cleanup kills the nodes before it closes the tabs
	}
}

// Each proxy repeats a request with the same key after a 503. It adds that key, unless the request has one or is a webhook.
func TestAddedKeysBehindProxies(t *testing.T) {
	var firstKeys sync.Map // by path
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := r.Header.Get("Idempotency-Key")
		switch first, isRetry := firstKeys.LoadOrStore(r.URL.Path, key); {
		case r.Method == http.MethodGet:
		case !isRetry:
			w.WriteHeader(http.StatusServiceUnavailable)
		case first != key:
			t.Errorf("%s: got the key %q and then %q", r.URL.Path, first, key)
		default:
			_ = json.NewEncoder(w).Encode(key)
		}
	})
	var nodes [][]string
	for range 2 {
		server := httptest.NewServer(handler)
		t.Cleanup(server.Close)
		nodes = append(nodes, slices.Repeat([]string{server.Listener.Addr().String()}, 2))
	}

	for i, addr := range startProxies(t, nodes, true).addrs {
		keyOf := func(name string, header ...string) (key string) {
			body, err := exchange(t, http.DefaultClient, fmt.Sprint("http://", addr, "/", i, name), "1", header...)
			if err == nil {
				err = json.Unmarshal([]byte(body), &key)
			}
			if err != nil {
				t.Error(err)
			}
			return key
		}
		if first, second := keyOf("first"), keyOf("second"); first == "" || first == second {
			t.Errorf("proxy %d: got the keys %q and %q, want different ones", i, first, second)
		}
		for header, want := range map[string]string{"Idempotency-Key": "7", "Webhook-Id": "", "Svix-Id": ""} {
			if got := keyOf(header, header, "7"); got != want {
				t.Errorf("proxy %d with %s: got the key %q, want %q", i, header, got, want)
			}
		}
	}
}
