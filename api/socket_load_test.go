package api_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
)

// runSockets runs one node with the given routes. The node's metrics are in the registry.
func runSockets(t *testing.T, entities []sharding.Entity, routes func(m *api.Mux), test func(p *paging, registry *prometheus.Registry)) {
	var registry *prometheus.Registry
	holdfasttest.Run(t, holdfasttest.Config{
		Runs: 1, Nodes: 1, Entities: append(entities, pagers),
		Handler: func(n *holdfast.Node) http.Handler {
			m := quietMux(n)
			routes(m)
			return m
		},
		Configure: func(_ int, c *holdfast.Config) {
			registry = prometheus.NewRegistry()
			c.Observe.NoMetrics, c.Observe.Registerer, c.Sockets.Max = false, registry, 10
		},
	}, func(c *holdfasttest.Cluster) {
		p := &paging{Cluster: c}
		defer func() {
			for _, conn := range p.conns {
				_ = conn.CloseNow()
			}
		}()
		test(p, registry)
	})
}

// metricSum adds the counters, or the counts of the histograms, that have all of the label values.
func metricSum(c *holdfasttest.Cluster, registry *prometheus.Registry, name string, values ...string) (sum float64) {
	families, err := registry.Gather()
	if err != nil {
		c.Fatal(err)
	}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			missing := slices.Clone(values)
			for _, label := range m.GetLabel() {
				missing = slices.DeleteFunc(missing, func(v string) bool { return v == label.GetValue() })
			}
			if family.GetName() == name && len(missing) == 0 {
				sum += m.GetCounter().GetValue() + float64(m.GetHistogram().GetSampleCount())
			}
		}
	}
	return sum
}

// slowLink limits a client's bytes per second in each direction. Like a browser, it queues the client's writes.
type slowLink struct {
	http.RoundTripper

	c    *holdfasttest.Cluster
	rate int
	// dead stops the link without closing the connection.
	dead atomic.Bool
}

// RoundTrip implements http.RoundTripper.
func (l *slowLink) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := l.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	conn := &slowConn{ReadCloser: resp.Body, link: l, done: r.Context().Done(), queue: make(chan []byte, 10_000)}
	if out, ok := resp.Body.(io.Writer); ok {
		l.c.Go(func(context.Context) {
			for {
				select {
				case p := <-conn.queue:
					if conn.transmit(len(p)) {
						_, _ = out.Write(p) // the client's next read fails too
					}
				case <-conn.done:
					return
				}
			}
		})
	}
	resp.Body = conn
	return resp, nil
}

type slowConn struct {
	io.ReadCloser

	link  *slowLink
	done  <-chan struct{}
	queue chan []byte
}

func (c *slowConn) transmit(bytes int) bool {
	select {
	case <-time.After(time.Duration(bytes) * time.Second / time.Duration(c.link.rate)):
	case <-c.done: // a client that is closing waits on a mutex, which stops virtual time
	}
	if c.link.dead.Load() {
		<-c.done
	}
	return !c.link.dead.Load()
}

func (c *slowConn) Read(p []byte) (int, error) {
	n, err := c.ReadCloser.Read(p[:min(len(p), 4000)])
	c.transmit(n)
	return n, err
}

func (c *slowConn) Write(p []byte) (int, error) {
	for packet := range slices.Chunk(slices.Clone(p), 1400) {
		c.queue <- packet
	}
	return len(p), nil
}

// openSlowly connects over a slow link, which runs until ctx is done.
func (p *paging) openSlowly(ctx context.Context, path string, rate int) (pagerClient, *slowLink) {
	link := &slowLink{RoundTripper: p.Client().Transport, c: p.Cluster, rate: rate}
	conn, _, err := websocket.Dial(ctx, "ws://localhost"+path, &websocket.DialOptions{HTTPClient: &http.Client{Transport: link}}) //nolint:bodyclose // Dial does
	if err != nil {
		p.Fatal(err)
	}
	conn.SetReadLimit(-1)
	p.conns = append(p.conns, conn)
	return pagerClient{p, conn}, link
}

func transferRoutes(m *api.Mux) {
	api.Socket(m, "GET /transfers/{id}", api.SocketConfig[int, []byte, string]{
		MaxMessage: 1 << 20, Send: pagerTexts,
		Receive: func(context.Context, sharding.Router, string, int, []byte) (*string, error) {
			return new("stored"), nil
		},
	})
	api.HandleFunc(m, "GET /texts/{id}", func(ctx context.Context, r sharding.Router, id string, _ struct{}) ([]api.Numbered[string], error) {
		return pagerTexts.Ask(ctx, r, id, 0)
	})
}

// The client's pongs are queued behind its message, which takes 88 s.
func TestSocketSlowUpload(t *testing.T) {
	runSockets(t, nil, transferRoutes, func(p *paging, _ *prometheus.Registry) {
		ctx, cancel := context.WithCancel(p.Context())
		defer cancel()
		k, _ := p.openSlowly(ctx, "/transfers/1", 8000)
		k.send(strings.Repeat("x", 700_000)).want("stored")
	})
}

// The pings and pongs of both sides have to wait for the message.
func TestSocketSlowDownload(t *testing.T) {
	for _, rate := range []int{32_000, 5000} {
		runSockets(t, nil, transferRoutes, func(p *paging, _ *prometheus.Registry) {
			ctx, cancel := context.WithCancel(p.Context())
			defer cancel()
			large := strings.Repeat("x", 800_000)
			p.page("1", large, "open")
			k, _ := p.openSlowly(ctx, "/transfers/1", rate)
			ponged := make(chan error, 1)
			time.AfterFunc(time.Second, func() { ponged <- k.Ping(ctx) })
			k.want(large, "open")
			k.send("log").want("stored")
			if <-ponged != nil {
				p.Error("the client's ping got no response")
			}
		})
	}
}

func TestStreamSlowDownload(t *testing.T) {
	runSockets(t, nil, transferRoutes, func(p *paging, _ *prometheus.Registry) {
		p.page("1", strings.Repeat("x", 800_000))
		r, _ := http.NewRequestWithContext(p.Context(), http.MethodGet, "http://localhost/texts/1", http.NoBody) // it is valid
		r.Header.Set("Accept", "text/event-stream")
		resp, err := (&slowLink{RoundTripper: p.Client().Transport, c: p.Cluster, rate: 32_000}).RoundTrip(r)
		if err != nil {
			p.Fatal(err)
		}
		defer resp.Body.Close() //nolint:errcheck // it was only read
		if n, err := io.CopyN(io.Discard, resp.Body, 800_000); err != nil {
			p.Errorf("got %d bytes, %v, want the whole event", n, err)
		}
	})
}

func TestSocketDeadPeer(t *testing.T) {
	for name, tt := range map[string]struct{ up, down int }{"idle": {}, "uploading": {up: 700_000}, "downloading": {down: 800_000}} {
		t.Run(name, func(t *testing.T) {
			runSockets(t, nil, transferRoutes, func(p *paging, _ *prometheus.Registry) {
				ctx, cancel := context.WithCancel(p.Context())
				defer cancel()
				p.page("1", strings.Repeat("x", tt.down))
				k, link := p.openSlowly(ctx, "/transfers/1", 8000)
				k.send(strings.Repeat("x", tt.up))
				p.Go(func(context.Context) {
					for err := error(nil); err == nil; {
						_, _, err = k.Read(ctx)
					}
				})
				time.Sleep(30 * time.Second)
				alive := p.Node(0).Sockets().Len()
				link.dead.Store(true)
				time.Sleep(70 * time.Second) // includes 5 s for the closing handshake
				if dead := p.Node(0).Sockets().Len(); alive != 1 || dead != 0 {
					p.Errorf("got %d sockets and then %d, want 1 and 0", alive, dead)
				}
			})
		})
	}
}

// An outage of the session store neither closes a socket nor rejects a client's credentials.
func TestSocketCallerOutage(t *testing.T) {
	for name, fail := range map[string]func(ctx context.Context) error{
		"timeout": func(ctx context.Context) error {
			return fmt.Errorf("reading the session: %w", context.DeadlineExceeded)
		},
		"unwrapped": func(ctx context.Context) error { <-ctx.Done(); return errors.New("the query was interrupted") },
		"refused":   func(context.Context) error { return &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED} },
	} {
		t.Run(name, func(t *testing.T) {
			var down, revoked atomic.Bool
			runSockets(t, nil, func(m *api.Mux) {
				m.Caller = func(r *http.Request) (api.Caller, error) {
					if down.Load() {
						return api.Caller{}, fail(r.Context())
					}
					if revoked.Load() {
						return api.Caller{}, errors.New("no such session")
					}
					return api.Caller{User: "front"}, nil
				}
				transferRoutes(m)
			}, func(p *paging, _ *prometheus.Registry) {
				revoked.Store(false)
				k := p.open("/transfers/1")
				down.Store(true)
				if _, status := p.dial("/transfers/2"); status != http.StatusServiceUnavailable && name != "unwrapped" { // a handshake has no deadline
					p.Errorf("a handshake: got status %d, want 503", status)
				}
				time.AfterFunc(90*time.Second, func() { down.Store(false); k.send("log") })
				k.want("stored")
				revoked.Store(true)
				k.want("4401")
			})
		})
	}
}

// The wait for earlier messages counts toward the timeout, except in a prompt batch of a connected client.
func TestSocketMessageDeadline(t *testing.T) {
	type job struct {
		Millis int
		Pad    string
	}
	var done atomic.Int32
	runSockets(t, nil, func(m *api.Mux) {
		api.Socket(m, "GET /jobs/{id}", api.SocketConfig[int, job, string]{
			MaxMessage: 1 << 20,
			Receive: func(ctx context.Context, _ sharding.Router, _ string, _ int, in job) (*string, error) {
				if !wait.Sleep(ctx, time.Duration(in.Millis)*time.Millisecond) {
					return nil, sharding.Errorf(sharding.Timeout, "too slow")
				}
				done.Add(1)
				return nil, nil
			},
		})
	}, func(p *paging, _ *prometheus.Registry) {
		for name, tt := range map[string]struct {
			messages, millis, pad, want int
			every, waits                time.Duration
			leaves, closes              bool
		}{
			"too slow":                       {messages: 1, millis: 11_000},
			"slow batch":                     {messages: 5, millis: 3000, want: 3},
			"slow batch beyond the buffer":   {messages: 5, millis: 3000, pad: 900_000, want: 3},
			"sent while busy":                {messages: 3, millis: 6000, every: 5 * time.Second, want: 3},
			"prompt batch":                   {messages: 50, millis: 300, want: 50},
			"prompt batch beyond the buffer": {messages: 50, millis: 300, pad: 60_000, want: 50},
			"prompt batch without a client":  {messages: 50, millis: 300, leaves: true, want: 33},
			"large messages sent while busy": {messages: 12, millis: 2000, pad: 40_000, every: 1400 * time.Millisecond, want: 12},
			"client leaves during a message": {messages: 50, millis: 300, pad: 2000, waits: 12100 * time.Millisecond, leaves: true, want: 40},
			"close frame after the timeout":  {messages: 50, millis: 300, waits: 12100 * time.Millisecond, closes: true, want: 40},
			"close frame within the timeout": {messages: 40, millis: 300, waits: 9500 * time.Millisecond, closes: true, want: 40},
		} {
			done.Store(0)
			k := p.open("/jobs/1")
			k.CloseRead(p.Context())
			for range tt.messages {
				k.send(fmt.Sprintf(`{"Millis":%d,"Pad":%q}`, tt.millis, strings.Repeat("x", tt.pad)))
				time.Sleep(tt.every)
			}

			time.Sleep(tt.waits)
			if tt.closes {
				_ = k.Close(websocket.StatusNormalClosure, "")
			}
			if tt.leaves {
				_ = k.CloseNow()
			}

			time.Sleep(20 * time.Second)
			if got := int(done.Load()); got != tt.want {
				p.Errorf("%s: got %d handled messages, want %d", name, got, tt.want)
			}
		}
	})
}

// With and without IDs, each message takes effect once and in order, although the store is down for half of Mux.Timeout.
func TestSocketSurvivesStoreOutage(t *testing.T) {
	runPaging(t, 1, func(p *paging) {
		plain, identified := p.open("/pagers/1"), p.open("/pagers/2")
		p.StoreDown(5 * time.Second)
		plain.send(`{"do":"log","text":"a"}`).send(`{"do":"log","text":"b"}`)
		identified.send(`{"id":"1","do":"log","text":"a"}`).send(`{"id":"2","do":"log","text":"b"}`)
		plain.want("[a]", "[a b]")
		identified.want("[a]", "[a b]")
	})
}

// Slow functions delay no handshakes unless the store is congested.
func TestSocketThrottlesHandshakes(t *testing.T) {
	runSockets(t, nil, func(m *api.Mux) {
		api.Socket(m, "GET /slow/{id}", api.SocketConfig[int, string, string]{
			Send: pagerTexts,
			Open: func(ctx context.Context, _ sharding.Router, _ string, _ api.Handshake) (int, error) {
				wait.Sleep(ctx, 9*time.Second)
				return 0, errPager
			},
		})
	}, func(p *paging, _ *prometheus.Registry) {
		for _, want := range []int{http.StatusConflict, http.StatusTooManyRequests} {
			p.Go(func(context.Context) { p.dial("/slow/1") })
			time.Sleep(2 * time.Second)
			if _, got := p.dial("/slow/2"); got != want {
				p.Errorf("got status %d, want %d", got, want)
			}
			if want == http.StatusConflict {
				p.Overload(10, 30*time.Second)
				for i := range 600 {
					p.Go(func(ctx context.Context) {
						wait.Sleep(ctx, time.Duration(i)*time.Second/30)
						_, _ = changePager.Ask(ctx, p.Node(0), fmt.Sprint(i), pagerEvent{}) // most calls fail
					})
				}
			}
			time.Sleep(12 * time.Second)
		}
	})
}

// A message with an ID keeps its socket even if the reply of its command is lost.
func TestSocketRepeatsIdentifiedMessage(t *testing.T) {
	var runs atomic.Int32
	runSockets(t, nil, func(m *api.Mux) {
		api.Socket(m, "GET /logs/{id}", api.SocketConfig[int, string, string]{
			MessageID: func(text string) string { return text },
			Receive: func(ctx context.Context, r sharding.Router, id string, _ int, text string) (*string, error) {
				reply, err := receivePager(ctx, r, id, 0, pagerMessage{Do: "log", Text: text})
				if runs.Add(1) < 3 {
					err = sharding.Errorf(sharding.Lost, "the node has crashed")
				}
				return reply, err
			},
		})
	}, func(p *paging, _ *prometheus.Registry) {
		runs.Store(0)
		p.open("/logs/1").send("a").send("b").want("[a]", "[a b]")
	})
}

func TestSocketMetrics(t *testing.T) {
	runSockets(t, nil, func(m *api.Mux) {
		m.Caller = byToken
		pagerRoutes(m)
	}, func(p *paging, registry *prometheus.Registry) {
		const route = "/pagers/{id}"
		p.open("/pagers/1").send(`{"do":"who"}`).send(`{"dodo":1}`).want("ann acme/1", "1007")
		p.open("/pagers/2").send(`{"do":"reject"}`).want("4404")
		p.open("/pagers/3").send(`{"do":"overload"}`).want("1013")
		p.open("/pagers/4").send(`{"do":"panic"}`).want("1011")
		_ = p.open("/pagers/5").Close(4777, "") // the metrics show the result
		_ = p.open("/pagers/6").CloseNow()
		time.Sleep(time.Second)
		for i := range 11 {
			p.dial(fmt.Sprint("/pagers/full-", i))
		}

		for name, values := range map[string][]string{
			"holdfast_socket_message_duration_seconds": {"ok", "malformed", "rejected", "unavailable", "failed"},
			"holdfast_socket_closes_total":             {"1000", "1006", "1007", "1011", "1013", "4404"},
			"holdfast_socket_rejections_total":         {"count"},
		} {
			for _, value := range values {
				if got := metricSum(p.Cluster, registry, name, route, value); got != 1 {
					p.Errorf("%s with %s: got %v, want 1", name, value, got)
				}
			}
		}
	})
}

// Handshakes that are still in progress count against the limit.
func TestSocketLimitIncludesHandshakes(t *testing.T) {
	runSockets(t, nil, func(m *api.Mux) {
		api.Socket(m, "GET /slow/{id}", api.SocketConfig[int, string, string]{
			Send: pagerTexts,
			Open: func(ctx context.Context, _ sharding.Router, _ string, _ api.Handshake) (int, error) {
				wait.Sleep(ctx, 5*time.Second)
				return 0, errPager
			},
		})
	}, func(p *paging, _ *prometheus.Registry) {
		for range 10 {
			p.Go(func(context.Context) { p.dial("/slow/1") })
		}
		time.Sleep(time.Second)
		_, resp, err := websocket.Dial(p.Context(), "ws://localhost/slow/1", &websocket.DialOptions{HTTPClient: p.Client()}) //nolint:bodyclose // Dial does
		if resp == nil || resp.StatusCode != http.StatusServiceUnavailable || resp.Header.Get("Retry-After") == "" {
			p.Fatalf("got %v, want status 503 with Retry-After", err)
		}
		time.Sleep(5 * time.Second)
		if got := p.Node(0).Sockets().Len(); got != 0 {
			p.Errorf("got %d sockets after the handshakes have failed, want 0", got)
		}
	})
}

func TestBadTimestamp(t *testing.T) {
	type reading struct {
		At time.Time `json:"at"`
	}
	runSockets(t, nil, func(m *api.Mux) {
		f := func(context.Context, sharding.Router, string, reading) (int, error) { return 0, nil }
		api.HandleFunc(m, "POST /readings", f)
		api.HandleFunc(m, "GET /readings", f)
		api.Socket(m, "GET /readings/{id}", api.SocketConfig[int, reading, string]{
			Receive: func(context.Context, sharding.Router, string, int, reading) (*string, error) { return nil, nil },
		})
	}, func(p *paging, _ *prometheus.Registry) {
		const want = "an RFC 3339 timestamp, such as 2026-03-01T14:30:00Z"
		p.open("/readings/1").send(`{"at":"noon"}`).want(`1007 field-value: field "at" is invalid: want ` + want + `; got "noon"`)
		for _, tt := range []struct{ method, query, body string }{
			{"POST", "", `{"at":"2026-03-01 14:30"}`}, {"POST", "", `{"at":"2026-13-01T14:30:00Z"}`}, {"POST", "", `{"at":1772375400}`}, {"GET", "?at=noon", ""},
		} {
			r, _ := http.NewRequestWithContext(p.Context(), tt.method, "http://localhost/readings"+tt.query, strings.NewReader(tt.body)) // it is valid
			resp, err := p.Client().Do(r)
			if err != nil {
				p.Fatal(err)
			}
			var problem httpapi.Problem
			err = errors.Join(json.NewDecoder(resp.Body).Decode(&problem), resp.Body.Close())
			if err != nil || problem.Field != "at" || !strings.Contains(problem.Detail, want) || strings.Contains(problem.Detail, "2006") {
				p.Errorf("%v: got %+v, %v, want %q", tt, problem, err, want)
			}
		}
	})
}
