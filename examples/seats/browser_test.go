//go:build browser

package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/browsertest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// service is the program on three nodes, behind a load balancer.
type service struct {
	t     *testing.T
	url   string
	start []func() *exec.Cmd
	nodes []*exec.Cmd
}

func startService(t *testing.T) *service {
	t.Helper()
	b := &bank{done: map[string]string{}}
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer, _ := b.RoundTrip(r)
		w.WriteHeader(answer.StatusCode)
		_, _ = io.Copy(w, answer.Body)
		_ = answer.Body.Close()
	}))
	t.Cleanup(provider.Close)
	program, dir, ports := buildtest.Program(t, "examples/seats"), t.TempDir(), porttest.Addrs(t, 6)
	web, management := ports[:3], ports[3:]
	s := &service{t: t}
	for i := range web {
		_, port, _ := strings.Cut(management[i], ":")
		s.start = append(s.start, func() *exec.Cmd {
			cmd := exec.CommandContext(context.Background(), program, "-http", web[i], "-port", port, "-nodes", strings.Join(management, ","), "-provider", provider.URL)
			cmd.Dir, cmd.Stderr = dir, t.Output()
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			return cmd
		})
		s.nodes = append(s.nodes, s.start[i]())
		t.Cleanup(func() { s.kill(i) })
	}

	var turn atomic.Uint64
	balancer := httptest.NewServer(&httputil.ReverseProxy{
		FlushInterval: -1, ErrorLog: log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			for range web {
				to := web[turn.Add(1)%uint64(len(web))]
				if conn, err := net.DialTimeout("tcp", to, time.Second); err == nil { //nolint:noctx // it has a deadline
					_ = conn.Close()
					r.SetURL(&url.URL{Scheme: "http", Host: to})
					break
				}
			}
			r.Out.Host = r.In.Host
		},
	})
	t.Cleanup(balancer.Close)
	s.url = balancer.URL
	return s
}

func (s *service) kill(i int) {
	_ = s.nodes[i].Process.Kill()
	_ = s.nodes[i].Wait()
}

// send repeats a request until it is answered, as clients do, and returns the status.
func (s *service) send(method, path, body string) int {
	for deadline := time.Now().Add(waittest.Limit(s.t)); ; {
		r, err := http.NewRequestWithContext(s.t.Context(), method, s.url+path, strings.NewReader(body))
		if err != nil {
			s.t.Error(err)
			return 0
		}

		resp, err := http.DefaultClient.Do(r)
		if err == nil {
			text, _ := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if resp.StatusCode < 500 && resp.StatusCode != http.StatusAccepted {
				return resp.StatusCode
			}
			err = fmt.Errorf("%s %s", resp.Status, text)
		}

		if time.Now().After(deadline) {
			s.t.Errorf("%s %s: %v", method, path, err)
			return 0
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// TestPageShowsSeatsDuringCrashes: two people look at a show while others buy seats, and each
// node is killed in turn.
func TestPageShowsSeatsDuringCrashes(t *testing.T) {
	s := startService(t)
	if got := s.send("PUT", "/shows/hamlet", `{"name":"Hamlet","price":2500,"seats":60}`); got != http.StatusOK {
		t.Fatalf("opening a show: got %d, want 200", got)
	}
	s.send("PUT", "/customers/anna", `{"name":"Anna","email":"anna@example.com"}`)
	browser := browsertest.Start(t)
	anna, ben := browser.Tab(t), browser.Tab(t)
	for _, tab := range []*browsertest.Tab{anna, ben} {
		tab.Allow(`net::ERR_|: 50[0-9]|Failed to load resource`) // nodes are killed
		tab.Open(s.url)
		tab.Wait(`document.querySelectorAll("#plan button").length === 60`)
	}

	ben.Wait(`window.first = plan.firstChild`)
	anna.Click("#plan button:nth-child(60)")
	anna.Wait(`said.textContent === "Seat 60 is yours for ten minutes."`)
	ben.Wait(`document.querySelector("#plan button:nth-child(60)").disabled && free.textContent === "59"`)
	if !browsertest.Eval[bool](ben, `first.isConnected`) {
		t.Fatal("an update replaced the button of another seat, which loses a click on it")
	}

	ben.Screenshot("seats")
	anna.Screenshot("checkout")
	anna.Wait(`checkout.elements.name.value = "Anna", checkout.elements.email.value = "anna@example.com", !checkout.hidden`)
	anna.Click("#buy")
	anna.Wait(`said.textContent === "You have bought seat 60." && checkout.hidden`)

	var buyers sync.WaitGroup
	for i := range 25 {
		buyers.Go(func() {
			if got := s.send("PUT", fmt.Sprintf("/purchases/%d", i), `{"customer":"anna","show":"hamlet","count":2}`); got != http.StatusOK {
				t.Errorf("purchase %d: got %d, want 200", i, got)
			}
		})
	}

	for i := range s.nodes {
		s.kill(i)
		ben.Click(fmt.Sprintf("#plan button:nth-child(%d)", 59-i)) // the page continues on any node, and releases its previous hold
		ben.Wait(fmt.Sprintf(`said.textContent === "Seat %d is yours for ten minutes."`, 59-i))
		anna.Wait(fmt.Sprintf(`document.querySelector("#plan button:nth-child(%d)").disabled`, 59-i))
		s.nodes[i] = s.start[i]()
		s.send("GET", "/shows/hamlet", "")
	}

	buyers.Wait()
	for _, tab := range []*browsertest.Tab{anna, ben} {
		tab.Wait(`free.textContent === "8" && document.querySelectorAll("#plan button:disabled").length === 52`)
	}
	ben.Screenshot("seats afterwards")
}
