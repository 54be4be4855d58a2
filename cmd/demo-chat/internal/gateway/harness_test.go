package gateway_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/gateway"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/protocol"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/room"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/token"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

const secret = "a secret of the tests that is long enough"

func signer(t *testing.T) *token.Signer {
	t.Helper()
	s, err := token.New(secret)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// chat is a cluster of nodes in this process.
type chat struct {
	web      *http.Client
	nodes    []*holdfast.Node
	gateways []*gateway.Gateway
}

// start runs n nodes on an in-memory network; see memnet.Run. If l is nil, it uses the real network, which
// supports subtests and has socket buffers.
func start(t *testing.T, l *memnet.LAN, n int, change func(*gateway.Config)) *chat {
	t.Helper()
	return startWith(t, l, n, change, func(*holdfast.Config) {})
}

// startWith is like start, with additional node settings.
func startWith(t *testing.T, l *memnet.LAN, n int, change func(*gateway.Config), node func(*holdfast.Config), prepare ...func(*gateway.Gateway)) *chat {
	t.Helper()
	store := memory.New()
	c := &chat{web: http.DefaultClient, nodes: make([]*holdfast.Node, n), gateways: make([]*gateway.Gateway, n)}
	ports, on := porttest.Ports, func(ctx context.Context) context.Context { return ctx }
	if l != nil {
		ports, on, c.web = l.Ports, l.On, l.Client()
	}

	mgmt := ports(t, n)
	var targets []string
	for _, p := range mgmt {
		targets = append(targets, fmt.Sprintf("127.0.0.1:%d", p))
	}

	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		found, err := static.Parse(targets...)
		if err != nil {
			t.Fatal(err)
		}
		log := slog.New(slog.DiscardHandler)
		if os.Getenv("HOLDFAST_TEST_LOG") != "" {
			log = slog.New(slog.NewTextHandler(os.Stderr, nil)).With(slog.Int("i", i))
		}

		cfg := gateway.Config{Tokens: signer(t), Store: store, Logger: log, AskTimeout: waittest.Limit(t)}
		if change != nil {
			change(&cfg)
		}
		g, err := gateway.New(cfg)
		if err != nil {
			t.Fatal(err)
		}

		for _, f := range prepare {
			f(g)
		}
		c.gateways[i] = g
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), waittest.Limit(t))
			defer cancel()
			conf := holdfast.Config{
				Cluster: "chat", Entities: []sharding.Entity{g.Rooms()}, Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: mgmt[i], Discovery: found,
				Bootstrap:     bootstrap.Settings{RequiredContactPoints: n, StableMargin: 100 * time.Millisecond},
				ProbeInterval: 50 * time.Millisecond, Logger: log, DrainIdle: 10 * time.Millisecond,
				Sockets: httpapi.SocketsConfig{Spread: 100 * time.Millisecond, Batch: 20 * time.Millisecond},
				HTTP:    &holdfast.HTTP{Addr: "127.0.0.1:0", Handler: func(n *holdfast.Node) http.Handler { return g.Start(n) }},
			}
			node(&conf)
			c.nodes[i], errs[i] = holdfast.Start(on(ctx), conf)
		})
	}

	wg.Wait()
	t.Cleanup(func() {
		var wg sync.WaitGroup
		for i, n := range c.nodes {
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(context.Background(), waittest.Limit(t))
				defer cancel()
				if err := c.gateways[i].Close(ctx); err != nil {
					t.Error(err)
				}
				if n != nil {
					_ = n.Shutdown(ctx) // a test may have stopped it
				}
			})
		}
		wg.Wait()
	})
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	return c
}

func within(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	t.Cleanup(cancel)
	return ctx
}

// answer can hold any message from a node.
type answer struct {
	Type    string            `json:"type"`
	Name    string            `json:"name"`
	Node    string            `json:"node"`
	Room    string            `json:"room"`
	ID      string            `json:"id"`
	Line    uint64            `json:"line"`
	Last    uint64            `json:"last"`
	Lines   []room.Line       `json:"lines"`
	Gap     *protocol.Gap     `json:"gap"`
	Members []protocol.Member `json:"members"`
	Changes []protocol.Member `json:"changes"`
	Names   []string          `json:"names"`
	Code    string            `json:"code"`
	Text    string            `json:"text"`
	Re      string            `json:"re"`
	Retry   bool              `json:"retry"`
	Reason  string            `json:"reason"`
	Within  int64             `json:"reconnectWithin"`
}

// client is one connection. It collects the lines of all rooms, and who is there.
type client struct {
	t     *testing.T
	ws    *websocket.Conn
	lines map[string][]room.Line
	who   map[string]map[string]int
}

func (c *chat) url(node int) string { return "ws://" + c.nodes[node].APIAddr() + "/ws" }

// dial connects without sending hello.
func (c *chat) dial(t *testing.T, node int) *client {
	t.Helper()
	ws, resp, err := websocket.Dial(within(t), c.url(node), &websocket.DialOptions{HTTPClient: c.web})
	if err != nil {
		t.Fatal(err)
	}
	if resp.Body != nil {
		_ = resp.Body.Close()
	}
	ws.SetReadLimit(8 << 20)
	t.Cleanup(func() { _ = ws.CloseNow() })
	return &client{t: t, ws: ws, lines: map[string][]room.Line{}, who: map[string]map[string]int{}}
}

// enter connects and authenticates.
func (c *chat) enter(t *testing.T, node int, name string) *client {
	t.Helper()
	k := c.dial(t, node)
	k.send(map[string]any{"type": "hello", "token": signer(t).Sign(token.Claims{Name: name, Exp: time.Now().Add(time.Hour).Unix()})})
	if a := k.await("welcome"); a.Name != name || a.Node == "" {
		t.Fatalf("welcome: got %+v, want name %s and a node", a, name)
	}
	return k
}

func (k *client) send(v any) {
	k.t.Helper()
	b, err := json.Marshal(v)
	if err == nil {
		err = k.ws.Write(within(k.t), websocket.MessageText, b)
	}
	if err != nil {
		k.t.Fatal(err)
	}
}

func (k *client) join(id string) answer {
	k.t.Helper()
	k.send(map[string]any{"type": "join", "room": id})
	return k.await("joined")
}

// resume joins the lobby after the given line.
func (k *client) resume(after uint64) answer {
	k.t.Helper()
	k.send(map[string]any{"type": "join", "room": "lobby", "after": after})
	return k.await("joined")
}

func (k *client) say(id, key, text string) {
	k.t.Helper()
	k.send(map[string]any{"type": "say", "room": id, "id": key, "text": text})
}

// read receives the next message and records its content.
func (k *client) read() (answer, error) {
	_, b, err := k.ws.Read(within(k.t))
	if err != nil {
		return answer{}, err
	}
	var a answer
	if err := json.Unmarshal(b, &a); err != nil {
		k.t.Fatalf("got %s: %v", b, err)
	}
	if a.Type == "lines" || a.Type == "joined" {
		k.lines[a.Room] = append(k.lines[a.Room], a.Lines...)
	}
	if k.who[a.Room] == nil {
		k.who[a.Room] = map[string]int{}
	}

	for _, m := range append(a.Members, a.Changes...) {
		k.who[a.Room][m.Name] = m.Devices
	}
	return a, nil
}

// await reads until it receives a message of the given type.
func (k *client) await(kind string) answer {
	k.t.Helper()
	for {
		a, err := k.read()
		if err != nil {
			k.t.Fatalf("waiting for %s: %v", kind, err)
		}
		if a.Type == kind {
			return a
		}
	}
}

// until reads until done.
func (k *client) until(what string, done func() bool) {
	k.t.Helper()
	for !done() {
		if _, err := k.read(); err != nil {
			k.t.Fatalf("waiting for %s: %v", what, err)
		}
	}
}

// texts returns the lobby's lines, and checks that their IDs are consecutive.
func (k *client) texts() []string {
	k.t.Helper()
	var out []string
	for i, l := range k.lines["lobby"] {
		if want := uint64(i) + 1; l.ID != want {
			k.t.Fatalf("line %d has id %d, want %d: %v", i, l.ID, want, k.lines["lobby"])
		}
		out = append(out, l.Text)
	}
	return out
}

// closes reads until the connection closes, and returns the close status.
func (k *client) closes() (websocket.StatusCode, string) {
	k.t.Helper()
	for {
		if _, err := k.read(); err != nil {
			if e, ok := errors.AsType[websocket.CloseError](err); ok {
				return e.Code, e.Reason
			}
			k.t.Fatalf("the connection ended without a close frame: %v", err)
		}
	}
}
