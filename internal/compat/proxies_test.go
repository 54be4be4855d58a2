//go:build compat

package compat

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/browsertest"
	"github.com/holdfast-go/holdfast/internal/testkit/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// Neither proxy repeats a failed request, which would hide it from the test.
const (
	nginxConfig = `daemon off;
pid nginx.pid;
error_log stderr;
events {}
http {
	access_log off;
	client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
	upstream nodes { %s }
	server {
		listen %s;
		location / {
			proxy_pass http://nodes;
			proxy_next_upstream off;
			proxy_http_version 1.1;
			proxy_set_header Host $http_host;
			proxy_set_header X-Real-IP $remote_addr;
			proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
			proxy_set_header X-Forwarded-Proto $scheme;
		}
	}
}
`
	haproxyConfig = `defaults
	mode http
	retries 0
	timeout connect 1m
	timeout client 1m
	timeout server 1m
	timeout check 1m
listen nodes
	bind %s
	balance roundrobin
	option forwardfor
	option httpchk GET /ready
	default-server check inter 1s fall 4 rise 1
%s`
)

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
}

func startProxies(t *testing.T, nodes [][]string) *proxies {
	t.Helper()
	p := &proxies{t: t, dir: t.TempDir(), nodes: nodes, addrs: porttest.Addrs(t, 2)}
	var servers strings.Builder
	for i, addrs := range nodes {
		_, management, _ := net.SplitHostPort(addrs[1])
		fmt.Fprintf(&servers, "\tserver node%d %s port %s\n", i, addrs[0], management)
	}
	p.start("haproxy", "-db", "-f", p.writeFile("haproxy.cfg", fmt.Sprintf(haproxyConfig, p.addrs[1], &servers)))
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
			fmt.Fprintf(&servers, "server %s; ", addrs[0])
		}
	}
	return p.writeFile("nginx.conf", fmt.Sprintf(nginxConfig, &servers, p.addrs[0]))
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
	p := startProxies(t, addrs)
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
