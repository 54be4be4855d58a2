//go:build unix

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/room"
	"github.com/holdfast-go/holdfast/cmd/internal/demotest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// testRole is the environment variable that makes the test binary act as the program.
const testRole = "DEMO_CHAT_TEST_ROLE"

func TestMain(m *testing.M) {
	if os.Getenv(testRole) == "node" {
		setenv("HOLDFAST_CHAT_ASK_TIMEOUT", "1h") // on a busy machine a failover may take long
		main()
	}
	setenv(testRole, "node") // inherited by child processes; parallel tests cannot set it themselves
	os.Exit(m.Run())
}

func setenv(name, value string) {
	if err := os.Setenv(name, value); err != nil {
		panic(err)
	}
}

// devRun is a dev command with processes of this test binary as its nodes.
type devRun struct{ *demotest.Dev }

func startDev(t *testing.T, nodes int, flags ...string) *devRun {
	t.Helper()
	d := &devRun{demotest.Start(t, program(), nodes, t.TempDir()+"/data", append(flags, "--verbose")...)}
	d.Out.Find(t, `Ctrl-C stops`, 1)
	return d
}

// api returns the API address of a node, counting from 1. Node 0 is the load balancer.
func (d *devRun) api(node int) string {
	if node == 0 {
		return fmt.Sprintf("127.0.0.1:%d", d.Base)
	}
	return fmt.Sprintf("127.0.0.1:%d", d.Base+100*node+1)
}

// client is a user's WebSocket.
type client struct {
	t     *testing.T
	ws    *websocket.Conn
	lines []room.Line
}

type answer struct {
	Type  string      `json:"type"`
	Node  string      `json:"node"`
	ID    string      `json:"id"`
	Lines []room.Line `json:"lines"`
}

// enter gets a token, connects to a node, and joins the lobby after the given line.
func (d *devRun) enter(t *testing.T, node int, name string, after int) *client {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+d.api(node)+"/join", strings.NewReader(fmt.Sprintf(`{"name":%q}`, name)))
	if err != nil {
		t.Fatal(err)
	}

	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}

	var joined struct{ Token string }
	err = json.NewDecoder(resp.Body).Decode(&joined)
	_ = resp.Body.Close()
	if err != nil {
		t.Fatal(err)
	}

	ws, r, err := websocket.Dial(ctx, "ws://"+d.api(node)+"/ws", nil)
	if err != nil {
		t.Fatal(err)
	}
	if r.Body != nil {
		_ = r.Body.Close()
	}

	ws.SetReadLimit(8 << 20)
	t.Cleanup(func() { _ = ws.CloseNow() })
	k := &client{t: t, ws: ws}
	k.send(map[string]any{"type": "hello", "token": joined.Token})
	k.send(map[string]any{"type": "join", "room": "lobby", "after": after})
	k.await("joined")
	return k
}

func (k *client) send(v any) {
	k.t.Helper()
	b, err := json.Marshal(v)
	if err == nil {
		err = k.ws.Write(k.t.Context(), websocket.MessageText, b)
	}
	if err != nil {
		k.t.Fatal(err)
	}
}

// await reads until it receives a message of the given type.
func (k *client) await(kind string) {
	k.t.Helper()
	ctx, cancel := context.WithTimeout(k.t.Context(), waittest.Limit(k.t))
	defer cancel()
	for {
		_, b, err := k.ws.Read(ctx)
		if err != nil {
			k.t.Fatalf("waiting for %s: %v", kind, err)
		}
		var a answer
		if err := json.Unmarshal(b, &a); err != nil {
			k.t.Fatal(err)
		}
		if a.Type == "lines" || a.Type == "joined" {
			k.lines = append(k.lines, a.Lines...)
		}
		if a.Type == kind {
			return
		}
	}
}

// awaitLines reads until n lines have come.
func (k *client) awaitLines(n int) {
	k.t.Helper()
	for len(k.lines) < n {
		k.await("lines")
	}
}

func (k *client) say(key, text string) {
	k.t.Helper()
	k.send(map[string]any{"type": "say", "room": "lobby", "id": key, "text": text})
	k.await("said")
}

func (k *client) texts() []string {
	var out []string
	for _, l := range k.lines {
		out = append(out, l.Text)
	}
	return out
}
