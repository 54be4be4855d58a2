package api_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/sharding"
)

// pager is a device that receives messages. pagerEvent has one of its changes.
type (
	pager struct {
		Conn, Acked int
		Texts       []string
	}
	pagerEvent struct {
		Connect bool
		Ack     int
		Texts   []string
	}
	pagerMessage struct {
		ID   string `json:"id,omitempty"`
		Do   string `json:"do"`
		Text string `json:"text,omitempty"`
		N    int    `json:"n,omitempty" minimum:"1"`
		From string `json:"from,omitempty" caller:"user"`
	}
)

var (
	errNewer = sharding.Reject("replaced")
	errPager = sharding.Reject("no-pager")
	errLater = sharding.Reject("later")

	pagers = persistence.NewType("pager", func(p pager, e pagerEvent) pager {
		if e.Connect {
			p.Conn++
		}
		return pager{p.Conn, max(p.Acked, e.Ack), slices.Concat(p.Texts, e.Texts)}
	})
	changePager = persistence.Handle(pagers, "change", func(_ pager, e pagerEvent) ([]pagerEvent, error) { return []pagerEvent{e}, nil }, func(p pager) pager { return p })
	erasePager  = persistence.Erase(pagers, "erase", func(_ pager, e []pagerEvent) ([]pagerEvent, error) { return e, nil }, func(pager) bool { return true })
	pagerTexts  = persistence.Query(pagers, "texts", func(p pager, conn int) (out []api.Numbered[string], _ error) {
		if conn != p.Conn {
			return nil, errNewer
		}
		for i := p.Acked; i < len(p.Texts); i++ {
			out = append(out, api.Numbered[string]{N: i + 1, Message: p.Texts[i]})
		}
		return out, nil
	})
)

func receivePager(ctx context.Context, r sharding.Router, id string, _ int, m pagerMessage) (_ *string, err error) {
	switch m.Do {
	case "ack":
		_, err = changePager.Ask(ctx, r, id, pagerEvent{Ack: m.N})
	case "log":
		p, err := changePager.Ask(ctx, r, id+"-log", pagerEvent{Texts: []string{m.Text}})
		return new(fmt.Sprint(p.Texts)), err
	case "call":
		_, err = changePager.Ask(context.Background(), r, m.Text, pagerEvent{Connect: true})
	case "who":
		time.Sleep(time.Duration(m.N) * time.Second)
		return new(m.From + " " + id), ctx.Err()
	case "reject":
		err = errPager
	case "later":
		err = errLater
	case "leave": // Send rejects the connection while the message is still being handled
		_, err = changePager.Ask(ctx, r, id, pagerEvent{Connect: true})
		time.Sleep(3 * time.Second)
		return new("left"), errors.Join(err, ctx.Err())
	case "overload":
		err = sharding.Errorf(sharding.Overloaded, "secret")
	case "panic":
		panic("secret")
	}
	return nil, err
}

func pagerRoutes(m *api.Mux) *api.Mux {
	m.Status(http.StatusNotFound, errPager)
	m.Status(http.StatusServiceUnavailable, errLater)
	m.Origins.AddInsecureBypassPattern("POST /pagers/")
	m.Origins.AddInsecureBypassPattern("/binary/")
	cfg := api.SocketConfig[int, pagerMessage, string]{
		Subprotocols: []string{"pager.v2", "pager.v1"}, MaxMessage: 1000, PerSecond: 5,
		Send: pagerTexts, Receive: receivePager, MessageID: func(m pagerMessage) string { return m.ID },
		Open: func(ctx context.Context, r sharding.Router, id string, h api.Handshake) (int, error) {
			if h.Query.Has("unknown") || h.Subprotocol != "pager.v1" {
				return 0, errPager
			}
			p, err := changePager.Ask(ctx, r, id, pagerEvent{Connect: true})
			return p.Conn, err
		},
	}
	api.Socket(m, "GET /pagers/{id}", cfg)
	api.Socket(m.With(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
			defer cancel()
			next.ServeHTTP(w, r.WithContext(ctx))
		})
	}), "GET /expiring/{id}", cfg)
	patient := m.WithOptions(api.Options{})
	patient.Timeout = 2 * time.Minute
	api.Socket(patient, "GET /patient/{id}", cfg)
	cfg.Reject = func(m pagerMessage, p httpapi.Problem) *string { return new(m.ID + " " + p.Code) }
	api.Socket(m, "GET /lenient/{id}", cfg)
	api.Socket(m, "GET /tenants/{id}", api.SocketConfig[struct{}, string, string]{
		MessageID: func(text string) string { return text },
		Receive: func(ctx context.Context, r sharding.Router, id string, _ struct{}, text string) (*string, error) {
			return receivePager(ctx, r, id, 0, pagerMessage{Do: "log", Text: text})
		},
	})
	api.Socket(m, "GET /binary/{id}", api.SocketConfig[struct{}, []byte, []byte]{
		Receive: func(_ context.Context, _ sharding.Router, _ string, _ struct{}, b []byte) (*[]byte, error) {
			return &b, nil
		},
	})
	return m
}

// paging is a cluster with pagers. While revoked is set, it rejects every caller.
type paging struct {
	*holdfasttest.Cluster

	revoked atomic.Bool
	conns   []*websocket.Conn
}

func runPaging(t *testing.T, nodes int, test func(p *paging)) {
	p := &paging{}
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: nodes, Entities: []sharding.Entity{pagers}, Handler: func(n *holdfast.Node) http.Handler {
		m := quietMux(n)
		m.Caller = func(r *http.Request) (api.Caller, error) {
			if p.revoked.Load() {
				return api.Caller{}, errors.New("revoked")
			}
			return byToken(r)
		}
		return pagerRoutes(m)
	}}, func(c *holdfasttest.Cluster) {
		p.Cluster, p.conns = c, nil
		p.revoked.Store(false)
		defer func() {
			for _, conn := range p.conns {
				_ = conn.CloseNow()
			}
		}()
		test(p)
	})
}

// dial connects as ann@acme unless the headers override that. It returns the HTTP status, or 0 if there is none.
func (p *paging) dial(path string, header ...string) (pagerClient, int) {
	o := &websocket.DialOptions{HTTPClient: p.Client(), HTTPHeader: http.Header{"Authorization": {"Bearer ann@acme"}}, Subprotocols: []string{"pager.v1"}}
	for pair := range slices.Chunk(header, 2) {
		o.HTTPHeader.Set(pair[0], pair[1])
		if pair[0] == "Sec-WebSocket-Protocol" {
			o.Subprotocols = pair[1:]
		}
	}

	ctx, cancel := context.WithTimeout(p.Context(), 15*time.Second)
	defer cancel()
	conn, resp, err := websocket.Dial(ctx, "ws://localhost"+path, o) //nolint:bodyclose // Dial does
	if err == nil {
		p.conns = append(p.conns, conn)
	} else if resp == nil {
		return pagerClient{}, 0
	}
	return pagerClient{p, conn}, resp.StatusCode
}

func (p *paging) open(path string, header ...string) pagerClient {
	k, status := p.dial(path, header...)
	if k.Conn == nil {
		p.Fatalf("%s: got status %d, want a socket", path, status)
	}
	return k
}

func (p *paging) page(id string, texts ...string) pager {
	state, err := changePager.Ask(p.Context(), p, id, pagerEvent{Texts: texts})
	if err != nil {
		p.Fatal(err)
	}
	return state
}

type pagerClient struct {
	p *paging
	*websocket.Conn
}

func (k pagerClient) send(text string) pagerClient {
	_ = k.Write(k.p.Context(), websocket.MessageText, []byte(text)) // want reports a closed socket
	return k
}

// want reads messages. A close frame is shown as its code and reason, and matches any prefix of that.
func (k pagerClient) want(messages ...string) {
	ctx, cancel := context.WithTimeout(k.p.Context(), 5*time.Minute)
	defer cancel()
	for _, want := range messages {
		_, data, err := k.Read(ctx)
		got := string(data)
		if closed, ok := errors.AsType[websocket.CloseError](err); ok {
			got = fmt.Sprint(int(closed.Code), " ", closed.Reason)
		}
		if (got != want && (err == nil || !strings.HasPrefix(got, want))) || strings.Contains(got, "secret") {
			k.p.Fatalf("got %q, %v, want %q", got, err, want)
		}
	}
}

// firstMessage opens a socket and reads one message.
func (s site) firstMessage(path string, header ...string) (string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), waittest.Limit(s.t))
	defer cancel()
	o := &websocket.DialOptions{HTTPClient: s.Client(), HTTPHeader: http.Header{}}
	for pair := range slices.Chunk(header, 2) {
		o.HTTPHeader.Set(pair[0], pair[1])
	}
	conn, _, err := websocket.Dial(ctx, s.URL+path, o) //nolint:bodyclose // Dial does
	if err != nil {
		return "", err
	}
	_, data, err := conn.Read(ctx)
	return string(data), errors.Join(err, conn.CloseNow())
}

// A client that sends without reading is dropped before a ping could expire.
func TestSocketBlockedWrite(t *testing.T) {
	runPaging(t, 1, func(p *paging) {
		k, began, data := p.open("/binary/1"), time.Now(), make([]byte, 60_000)
		for range 400 {
			if k.Write(p.Context(), websocket.MessageBinary, data) != nil {
				break
			}
		}
		time.Sleep(11 * time.Second)
		if got := p.Node(0).Sockets().Len(); got != 0 || time.Since(began) > 30*time.Second {
			p.Errorf("got %d sockets after %v, want none", got, time.Since(began))
		}
	})
}

func TestSocketResendsUnacknowledgedMessages(t *testing.T) {
	runPaging(t, 3, func(p *paging) {
		p.page("acme/1", "a")
		first := p.open("/pagers/1")
		first.want("a")
		time.Sleep(5 * time.Second)
		p.page("acme/1", "b", "b")
		began := time.Now()
		first.want("b", "b")
		if time.Since(began) > 100*time.Millisecond {
			p.Errorf("the messages took %v, want at most 100 ms", time.Since(began))
		}
		first.send(`{"do":"ack","n":2}`).send(`{"do":"who"}`).want("ann acme/1")
		second := p.open("/pagers/1")
		first.want("4409 replaced")
		p.page("acme/1", "c")
		second.want("b", "c")
	})
}

// A rejected handshake does not replace the current connection.
func TestSocketHandshake(t *testing.T) {
	runPaging(t, 1, func(p *paging) {
		for _, tt := range []struct {
			path   string
			header []string
			want   int
		}{
			{"/pagers/1", as(""), 401},
			{"/pagers/1", []string{"Origin", "https://other.example"}, 403}, // only a POST is exempt
			{"/binary/1", []string{"Origin", "https://other.example"}, 101},
			{"/pagers/1", []string{"Sec-WebSocket-Protocol", "other"}, 400},
			{"/pagers/1?unknown", nil, 404},
			{"/pagers/%201", nil, 400},
			{"/pagers/acme%2F1", as("eve"), 400},
			{"/pagers/2", []string{"Origin", "http://localhost"}, 101},
		} {
			if _, got := p.dial(tt.path, tt.header...); got != tt.want {
				p.Errorf("%s %q: got %d, want %d", tt.path, tt.header, got, tt.want)
			}
		}

		m := quietMux(p.Node(0))
		m.Caller = byToken
		if w := record(p.Context(), pagerRoutes(m), "GET", "/pagers/1", "", as("ann@acme")...); w.Code != http.StatusUpgradeRequired {
			p.Errorf("a plain GET: got %d %s, want 426", w.Code, w.Body)
		}
		if conn, open := p.page("acme/1").Conn, p.Node(0).Sockets().Len(); conn != 0 || open != 2 {
			p.Errorf("got %d connections of the pager and %d sockets, want 0 and 2", conn, open)
		}
	})
}

func TestSocketBadMessages(t *testing.T) {
	runPaging(t, 1, func(p *paging) {
		bystander := p.open("/binary/1")
		for _, tt := range []struct{ message, closed, lenient string }{
			{`{"do":`, "1007 ", ""},
			{"\xff", "1007 malformed", "1007 malformed"},
			{`{"id":"7","dodo":1}`, "1007 field-unknown", "7 field-unknown"},
			{`{"id":"7","n":-1}`, `1007 field-value: field "n" is invalid: minimum: -1 is less than 1`, ""},
			{`{"id":"7","from":"bob"}`, "1007 field-unknown", "7 field-unknown"},
			{strings.Repeat(" ", 999) + "{}", "1009 too-large", "1009 too-large"},
			{`{"id":"7","do":"reject"}`, "4404 no-pager", "7 no-pager"},
			{`{"do":"later"}`, "4503 later", "4503 later"},
			{`{"do":"overload"}`, "1013 overloaded", "1013 overloaded"},
			{`{"do":"panic"}`, "1011 internal (may have run)", "1011 "},
		} {
			p.open("/pagers/1").send(tt.message).want(tt.closed)
			if tt.lenient == "" {
				continue
			}
			k := p.open("/lenient/1").send(tt.message)
			k.want(tt.lenient)
			if tt.lenient[0] == '7' {
				k.send(`{"do":"who"}`).want("ann acme/1")
			}
		}

		for _, want := range []string{"\xff\x00", ""} {
			_ = bystander.Write(p.Context(), websocket.MessageBinary, []byte(want))
			if kind, got, err := bystander.Read(p.Context()); kind != websocket.MessageBinary || string(got) != want {
				p.Errorf("got %v %q, %v, want binary %q", kind, got, err, want)
			}
		}
	})
}

// Neither the acknowledgments of a long queue nor the allowed rate close a socket.
func TestSocketRateLimit(t *testing.T) {
	runPaging(t, 1, func(p *paging) {
		p.page("acme/1", slices.Repeat([]string{"a"}, 100)...)
		k := p.open("/pagers/1")
		for range 100 {
			k.want("a")
			k.send(`{}`)
		}
		for range 200 {
			k.send(`{"do":"who"}`).want("ann acme/1")
			time.Sleep(time.Second / 5)
		}
		for range 55 {
			k.send(`{}`)
		}
		k.want("4429 too-frequent")
	})
}

// Messages that were sent at the allowed rate may arrive in a burst after the server has been slow.
func TestSocketRateLimitAfterBacklog(t *testing.T) {
	runPaging(t, 1, func(p *paging) {
		k := p.open("/patient/1")
		for range 3 {
			k.send(`{"do":"who","n":9}`)
		}
		for range 100 {
			time.Sleep(time.Second / 4)
			k.send(`{}`)
		}

		k.send(`{"do":"who"}`).want(slices.Repeat([]string{"ann acme/1"}, 4)...)
		for range 30 { // the larger burst expires
			time.Sleep(time.Second)
			k.send(`{"do":"who"}`).want("ann acme/1")
		}

		for range 55 {
			k.send(`{}`)
		}
		k.want("4429 too-frequent")
	})
}

// A message is either finished before its socket closes, or reported as possibly run.
func TestSocketClosesDuringMessage(t *testing.T) {
	runPaging(t, 1, func(p *paging) {
		p.open("/pagers/1").send(`{"do":"leave"}`).send(`{"do":"who"}`).want("left", "4409 replaced")

		idle, busy := p.open("/pagers/2"), p.open("/pagers/3").send(`{"do":"who","n":40}`)
		p.revoked.Store(true)
		busy.want("4401 unauthenticated (may have run)")
		idle.want("4401 unauthenticated: ")
	})
}

// Without a user, a reply is recorded only for equal headers. The commands still take effect once.
func TestSocketMessageIDFromNewAddress(t *testing.T) {
	runPaging(t, 1, func(p *paging) {
		for _, address := range []string{"192.0.2.1", "192.0.2.2"} {
			p.open("/tenants/1", as("@acme", "X-Forwarded-For", address)...).send("a").want("[a]")
		}
	})
}

func TestSocketLifetime(t *testing.T) {
	runPaging(t, 1, func(p *paging) {
		p.open("/pagers/deaf")
		idle, slow := p.open("/pagers/idle"), p.open("/patient/slow")
		p.Go(func(context.Context) {
			for range 10 {
				slow.send(`{"do":"who","n":9}`) // pongs are queued behind these
			}
			slow.want(append(slices.Repeat([]string{"ann acme/slow"}, 10), "4401")...)
		})
		p.Go(func(context.Context) { idle.want("4401 unauthenticated") })
		p.open("/expiring/1").want("1001 expired")
		time.Sleep(40 * time.Second)
		if got := p.Node(0).Sockets().Len(); got != 2 {
			p.Errorf("got %d sockets, want the two that respond to pings", got)
		}

		p.revoked.Store(true)
		time.Sleep(26 * time.Second)
		if got := p.Node(0).Sockets().Len(); got != 0 {
			p.Errorf("got %d sockets after the revocation, want 0", got)
		}
	})
}

func TestSocketShutdownFinishesMessage(t *testing.T) {
	runPaging(t, 1, func(p *paging) {
		k := p.open("/pagers/1").send(`{"do":"who","n":3}`)
		time.Sleep(time.Second)
		p.Go(func(context.Context) { p.Replace(0) })
		k.want("ann acme/1", "1012 restart")
	})
}

func TestSocketStaysWithinTenant(t *testing.T) {
	runPaging(t, 1, func(p *paging) {
		ann, bob := p.open("/pagers/1"), p.open("/pagers/1", as("bob@globex")...)
		p.page("acme/1", "for ann")
		p.page("globex/1", "for bob")
		ann.want("for ann")
		bob.want("for bob")
		ann.send(`{"id":"1","do":"log","text":"a"}`).want("[a]")
		bob.send(`{"id":"1","do":"log","text":"b"}`).want("[b]")
		bob.send(`{"do":"call","text":"acme/1"}`).want("1011 ")
		if got := p.page("acme/1").Conn; got != 1 {
			p.Errorf("got connection %d, want the entity unchanged", got)
		}
	})
}

func TestSocketMessageIDAndErasure(t *testing.T) {
	const email = "eve@example.com"
	const message = `{"id":"ü 1","do":"log","text":"` + email + `"}`
	runPaging(t, 1, func(p *paging) {
		for attempt := range 3 {
			p.open(fmt.Sprint("/pagers/1?attempt=", attempt)).send(message).want("[" + email + "]")
		}
		p.open("/pagers/1").send(`{"id":"ü 1","do":"log"}`).want("4422 ")
		p.page("acme/2", email)
		k := p.open("/pagers/2")
		k.want(email)
		for _, id := range []string{"acme/1-log", "acme/2"} {
			if _, err := erasePager.Ask(p.Context(), p, id, []pagerEvent{{Connect: true, Texts: []string{"new"}}}); err != nil {
				p.Fatal(err)
			}
		}

		k.want("new") // it has the number of the erased message
		p.open("/pagers/2").want("new")
		p.open("/pagers/1").send(message).want("4410 response-erased")
		if found := persistencetest.Find(p, email, p.Journal()); len(found) > 0 {
			p.Errorf("got the erased data in %q", found)
		}
	})
}

func TestSocketOrderUnderFaults(t *testing.T) {
	slowtest.Skip(t)
	const total = 60
	runPaging(t, 3, func(p *paging) {
		ctx, cancel := context.WithTimeout(p.Context(), 10*time.Minute)
		defer cancel()
		p.Go(func(context.Context) {
			for n := 1; n <= total && ctx.Err() == nil; time.Sleep(time.Second) {
				if _, err := changePager.Ask(sharding.CommandID(ctx, fmt.Sprint(n)), p, "acme/1", pagerEvent{Texts: []string{fmt.Sprint(n)}}); err == nil {
					n++
				}
			}
		})
		p.Go(func(context.Context) {
			for node := range 3 {
				p.Replace(node)
			}
			p.Kill(0)
			p.Hurt(30 * time.Second)
			p.Heal()
		})
		last := 0
		for ; last < total && ctx.Err() == nil; time.Sleep(time.Second) {
			k, _ := p.dial("/pagers/1")
			attempt, stop := context.WithTimeout(ctx, time.Minute)
			for n := 0; k.Conn != nil && last < total && wsjson.Read(attempt, k.Conn, &n) == nil; last = max(last, n) {
				if n > last+1 {
					p.Errorf("got message %d after %d", n, last)
				}
				k.send(fmt.Sprintf(`{"do":"ack","n":%d}`, n))
			}
			stop()
		}

		if last != total || len(p.conns) < 2 {
			p.Errorf("got %d messages on %d connections, want %d on multiple connections", last, len(p.conns), total)
		}
	})
}

func FuzzSplitID(f *testing.F) {
	for _, tenant := range []string{"acme", "a/b", "%2F", "100%", "%252F/"} {
		f.Add(tenant, "rooms/%2F1")
	}
	f.Add("", "42")
	f.Fuzz(func(t *testing.T, tenant, id string) {
		gotTenant, gotID := api.SplitID(api.Caller{Tenant: tenant}.Scope(id))
		if (gotTenant != tenant || gotID != id) && (tenant != "" || !strings.Contains(id, "/")) {
			t.Errorf("got %q and %q, want %q and %q", gotTenant, gotID, tenant, id)
		}
	})
}
