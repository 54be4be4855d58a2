//go:build system || compat || record

package compat

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
)

// chatSecret signs the tokens of the chats.
const chatSecret = "--token-secret=compat-secret-compat-secret-compat-secret"

// chatRecord says what a recorded chat holds.
type chatRecord struct {
	Room string `json:"room"`
	Name string `json:"name"`
	Said []line `json:"said"`
}

type line struct {
	Key    string `json:"key"`
	Text   string `json:"text"`
	Number int    `json:"number"`
}

type message map[string]any

// person is in a chat.
type person struct{ conn *websocket.Conn }

// join connects somebody to the chat of a node.
func join(t *testing.T, n *node, name string) person {
	t.Helper()
	p, err := connect(t.Context(), n.api, name)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.conn.CloseNow() })
	return p
}

func connect(ctx context.Context, api, name string) (p person, err error) {
	body, err := json.Marshal(message{"name": name})
	if err != nil {
		return p, err
	}
	resp, err := http.Post(api+"/join", "application/json", bytes.NewReader(body)) //nolint:noctx // it ends with the node
	if err != nil {
		return p, err
	}
	defer resp.Body.Close() //nolint:errcheck // it was read

	var joined struct {
		Token string `json:"token"`
	}
	if err := json.NewDecoder(resp.Body).Decode(&joined); err != nil {
		return p, fmt.Errorf("joining: got %s, %w", resp.Status, err)
	}

	p.conn, _, err = websocket.Dial(ctx, strings.Replace(api, "http:", "ws:", 1)+"/ws", nil) //nolint:bodyclose // it is the connection
	if err != nil {
		return p, err
	}
	_, err = p.ask(ctx, message{"type": "hello", "token": joined.Token, "protocol": 1}, "welcome")
	return p, err
}

// ask sends a message and waits for one of a type.
func (p person) ask(ctx context.Context, m message, kind string) (message, error) {
	if err := wsjson.Write(ctx, p.conn, m); err != nil {
		return nil, err
	}
	return p.next(ctx, kind)
}

func (p person) next(ctx context.Context, kind string) (message, error) {
	for {
		var m message
		if err := wsjson.Read(ctx, p.conn, &m); err != nil || m["type"] == "error" {
			return m, fmt.Errorf("waiting for %q: got %v, %w", kind, m, cmp.Or(err, errSaid))
		}
		if m["type"] == kind {
			return m, nil
		}
	}
}

var errSaid = errors.New("an error of the chat")

func (p person) tell(t *testing.T, m message) {
	t.Helper()
	if err := wsjson.Write(t.Context(), p.conn, m); err != nil {
		t.Fatal(err)
	}
}

// hear waits for a message of a type.
func (p person) hear(t *testing.T, kind string) message {
	t.Helper()
	m, err := p.next(t.Context(), kind)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// checkChat reads everything that was said, and says the last line again.
func checkChat(t *testing.T, n *node, file string) {
	t.Helper()
	var was chatRecord
	readJSON(t, file, &was)
	p := join(t, n, was.Name)
	lines := map[string]any{}
	note := func(m message) {
		list, _ := m["lines"].([]any)
		for _, l := range list {
			fields, _ := l.(map[string]any)
			lines[fmt.Sprint(fields["id"])] = l
		}
	}
	p.tell(t, message{"type": "join", "room": was.Room, "after": 0})
	note(p.hear(t, "joined"))
	p.tell(t, message{"type": "history", "room": was.Room, "before": len(was.Said) + 1, "limit": 200})
	note(p.hear(t, "history"))
	for _, l := range was.Said {
		same(t, fmt.Sprintf("line %d", l.Number), lines[fmt.Sprint(l.Number)], map[string]any{"key": l.Key, "text": l.Text, "name": was.Name})
	}

	last := was.Said[len(was.Said)-1]
	p.tell(t, message{"type": "say", "room": was.Room, "id": last.Key, "text": last.Text})
	same(t, "the number of a line that is said again", p.hear(t, "said")["line"], float64(last.Number))
	_ = p.conn.CloseNow() // a node that stops waits for clients that do not answer
}

// fillChat says some lines.
func fillChat(t *testing.T, n *node) *chatRecord {
	t.Helper()
	r := &chatRecord{Room: "lobby-1", Name: "Anna é"}
	p := join(t, n, r.Name)
	p.tell(t, message{"type": "join", "room": r.Room})
	p.hear(t, "joined")
	for i := range 25 { // 30 in ten seconds are allowed
		l := line{Key: fmt.Sprintf("k%d", i), Text: fmt.Sprintf("line %d <b>ü👩‍👩‍👧</b>\nand more", i)}
		p.tell(t, message{"type": "say", "room": r.Room, "id": l.Key, "text": l.Text})
		number, _ := p.hear(t, "said")["line"].(float64)
		l.Number = int(number)
		r.Said = append(r.Said, l)
	}
	return r
}
