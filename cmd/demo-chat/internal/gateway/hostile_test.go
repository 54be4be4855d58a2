package gateway_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/gateway"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/room"
	"github.com/holdfast-go/holdfast/cmd/demo-chat/internal/token"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// hello returns a hello message with a token of the given lifetime.
func hello(t *testing.T, name string, valid time.Duration) string {
	t.Helper()
	return fmt.Sprintf(`{"type":"hello","token":%q}`, signer(t).Sign(token.Claims{Name: name, Exp: time.Now().Add(valid).Unix()}))
}

func TestCloseCodesForInvalidInput(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := start(t, nil, 1, nil)
	witness := c.enter(t, 0, "witness")
	witness.join("lobby")
	other, err := token.New("another secret that is long enough, too")
	if err != nil {
		t.Fatal(err)
	}

	forged := other.Sign(token.Claims{Name: "mallory", Exp: time.Now().Add(time.Hour).Unix()})
	ok := hello(t, "mallory", time.Hour)
	for _, tt := range []struct {
		name   string
		sent   []string
		binary bool
		code   websocket.StatusCode
		reason string
	}{
		{"no hello", []string{`{"type":"join","room":"lobby"}`}, false, 1008, "say hello first"},
		{"hello twice", []string{ok, ok}, false, 1008, "hello was said already"},
		{"another protocol", []string{`{"type":"hello","token":"x","protocol":2}`}, false, 4005, "speaks protocol 1"},
		{"a forged token", []string{fmt.Sprintf(`{"type":"hello","token":%q}`, forged)}, false, 4001, "not one of this chat"},
		{"a token that is none", []string{`{"type":"hello","token":"x.y"}`}, false, 4001, "not one of this chat"},
		{"an expired token", []string{hello(t, "mallory", -time.Minute)}, false, 4001, "expired"},
		{"a token of somebody else to renew", []string{ok, strings.Replace(hello(t, "anna", time.Hour), "hello", "renew", 1)}, false, 4001, "not one of this chat"},
		{"a token that expires meanwhile", []string{hello(t, "mallory", 2*time.Second)}, false, 4001, "expired"},
		{"a room name of 17 KB", []string{ok, `{"type":"join","room":"` + strings.Repeat("a", 17<<10) + `"}`}, false, 1009, ""},
		{"a room name of 1 MB", []string{ok, `{"type":"join","room":"` + strings.Repeat("a", 1<<20) + `"}`}, false, 1009, ""},
		{"a text of 1 MB", []string{ok, `{"type":"say","room":"lobby","id":"1","text":"` + strings.Repeat("a", 1<<20) + `"}`}, false, 1009, ""},
		{"bad UTF-8", []string{ok, "{\"type\":\"join\",\"room\":\"\xff\"}"}, false, 1007, "not valid UTF-8"},
		{"bytes", []string{ok}, true, 1003, "text messages"},
		{"no JSON", []string{ok, `hello`}, false, 1008, "not a JSON object"},
		{"half a message", []string{ok, `{"type":"join","room":`}, false, 1008, "not JSON"},
		{"two messages", []string{ok, `{"type":"join","room":"a"}{}`}, false, 1008, "more after"},
		{"an unknown type", []string{ok, `{"type":"shutdown"}`}, false, 1008, `type "shutdown" is not known`},
		{"an unknown field", []string{ok, `{"type":"join","room":"a","admin":1}`}, false, 1008, `field "admin" is not known`},
		{"a field of another type", []string{ok, `{"type":"join","room":"a","text":"b"}`}, false, 1008, `has no field "text"`},
		{"a field twice", []string{ok, `{"type":"join","room":"a","room":"b"}`}, false, 1008, `"room" is given twice`},
		{"a number for a room", []string{ok, `{"type":"join","room":7}`}, false, 1008, `"room" must be a string`},
		{"a negative line", []string{ok, `{"type":"join","room":"a","after":-1}`}, false, 1008, "from 0 to 2^53-1"},
		{"half a line", []string{ok, `{"type":"join","room":"a","after":1.5}`}, false, 1008, "from 0 to 2^53-1"},
		{"an object for a text", []string{ok, `{"type":"say","room":"a","id":"1","text":{}}`}, false, 1008, `"text" must be a string`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			k := c.dial(t, 0)
			for i, text := range tt.sent {
				kind := websocket.MessageText
				if tt.binary && i == len(tt.sent)-1 {
					kind = websocket.MessageBinary
				}
				if err := k.ws.Write(within(t), kind, []byte(text)); err != nil {
					break // it may have closed already
				}
			}

			if len(tt.sent[len(tt.sent)-1]) >= 1<<20 {
				// The node does not read it to its end, and the client may notice that first.
				for {
					if _, err := k.read(); err != nil {
						if code := websocket.CloseStatus(err); code != tt.code && code != -1 {
							t.Errorf("got %d, want %d or a broken connection", code, tt.code)
						}
						return
					}
				}
			}

			code, reason := k.closes()
			if code != tt.code || !strings.Contains(reason, tt.reason) {
				t.Errorf("got %d %q, want %d %q", code, reason, tt.code, tt.reason)
			}
		})
	}
	witness.say("lobby", "still", "here")
	witness.await("said")
}

func TestTransientErrorKeepsSocketOpen(t *testing.T) {
	t.Parallel()
	c := start(t, nil, 1, nil)
	k := c.enter(t, 0, "mallory")
	k.join("lobby")
	for _, tt := range []struct{ name, sent, code string }{
		{"a room in capitals", `{"type":"join","room":"Lobby"}`, "bad-room"},
		{"a room without a name", `{"type":"join","room":""}`, "bad-room"},
		{"a room of another path", `{"type":"join","room":"../lobby"}`, "bad-room"},
		{"a long room", `{"type":"join","room":"` + strings.Repeat("a", room.MaxRoom+1) + `"}`, "bad-room"},
		{"a room that was not joined", `{"type":"say","room":"other","id":"1","text":"x"}`, "not-joined"},
		{"history of it", `{"type":"history","room":"other","before":1}`, "not-joined"},
		{"nothing", `{"type":"say","room":"lobby","id":"2","text":" \n"}`, "bad-text"},
		{"a long text", `{"type":"say","room":"lobby","id":"3","text":"` + strings.Repeat("a", room.MaxText+1) + `"}`, "bad-text"},
		{"half an emoji", `{"type":"say","room":"lobby","id":"4","text":"a\ud83d"}`, "bad-text"},
		{"a control character", `{"type":"say","room":"lobby","id":"4","text":"\u0007"}`, "bad-text"},
		{"an id with a space", `{"type":"say","room":"lobby","id":"5 5","text":"x"}`, "bad-key"},
		{"a long id", `{"type":"say","room":"lobby","id":"` + strings.Repeat("a", room.MaxKey+1) + `","text":"x"}`, "bad-key"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if err := k.ws.Write(within(t), websocket.MessageText, []byte(tt.sent)); err != nil {
				t.Fatal(err)
			}
			if a := k.await("error"); a.Code != tt.code || a.Retry || a.Text == "" {
				t.Errorf("got %+v, want code %s, not to be tried again", a, tt.code)
			}
		})
	}

	for i := range 7 {
		k.join(fmt.Sprint("room", i))
	}
	k.send(map[string]any{"type": "join", "room": "one-too-many"})
	if a := k.await("error"); a.Code != "too-many-rooms" {
		t.Errorf("the ninth room: got %+v, want too-many-rooms", a)
	}
}

func TestFloodIsRejectedThenDisconnected(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		c := start(t, l, 1, func(cfg *gateway.Config) {
			cfg.SocketRate = gateway.Rate{PerSecond: 0.001, Burst: 5}
		})
		k, witness := c.enter(t, 0, "mallory"), c.enter(t, 0, "witness")
		k.join("lobby")
		witness.join("lobby")
		for i := range 250 {
			b, _ := json.Marshal(map[string]any{"type": "say", "room": "lobby", "id": fmt.Sprint(i), "text": "spam"})
			if k.ws.Write(within(t), websocket.MessageText, b) != nil {
				break // cut already
			}
		}

		refused := 0
		for {
			a, err := k.read()
			if err != nil {
				if code := websocket.CloseStatus(err); code != 4003 {
					t.Errorf("got %v, want close code 4003", err)
				}
				break
			}
			if a.Type == "error" && a.Code == "rate-limited" && a.Retry {
				refused++
			}
		}

		if refused == 0 {
			t.Error("got no refusal before the end, want some")
		}
		witness.say("lobby", "w", "quiet now")
		witness.await("said")
		if n := len(witness.lines["lobby"]); n > 6 {
			t.Errorf("got %d lines, want at most the burst and one's own", n)
		}
	})
}

func TestNameRateLimitSpansSockets(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		c := start(t, l, 1, func(cfg *gateway.Config) {
			cfg.NameRate = gateway.Rate{PerSecond: 0.001, Burst: 6}
		})
		var all []*client
		for range 3 {
			k := c.enter(t, 0, "mallory")
			k.join("lobby")
			all = append(all, k)
		}

		for i, k := range all {
			k.say("lobby", fmt.Sprint(i), "x")
			k.await("said")
		}
		all[0].say("lobby", "more", "x")
		if a := all[0].await("error"); a.Code != "rate-limited" {
			t.Errorf("got %+v, want rate-limited", a)
		}

		for range 32 - len(all) {
			c.enter(t, 0, "mallory")
		}
		k := c.dial(t, 0)
		if err := k.ws.Write(within(t), websocket.MessageText, []byte(hello(t, "mallory", time.Hour))); err != nil {
			t.Fatal(err)
		}
		if code, reason := k.closes(); code != 1013 {
			t.Errorf("the 33rd socket of a name: got %d %q, want 1013", code, reason)
		}
	})
}

// A socket that never reads is disconnected, and does not delay other clients.
func TestStalledReaderIsDisconnected(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	fast := gateway.Rate{PerSecond: 1e6, Burst: 1e6}
	c := start(t, nil, 1, func(cfg *gateway.Config) {
		cfg.SocketRate, cfg.NameRate, cfg.QueueMessages, cfg.Work, cfg.WriteTimeout = fast, fast, 16, 1000, 2*time.Second
	})
	k, witness := c.enter(t, 0, "mallory"), c.enter(t, 0, "witness")
	k.join("lobby")
	witness.join("lobby")
	for i := range 25 {
		witness.say("lobby", fmt.Sprint(i), strings.Repeat("x", room.MaxText))
		witness.await("said")
	}

	// The client repeatedly requests 50 KB and never reads.
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()
	for c.gateways[0].Stats().Slow == 0 && ctx.Err() == nil {
		if err := k.ws.Write(ctx, websocket.MessageText, []byte(`{"type":"history","room":"lobby","before":26}`)); err != nil {
			break // cut off
		}
	}

	witness.until("mallory's end", func() bool {
		if c.gateways[0].Stats().Sockets == 1 {
			return true
		}
		witness.send(map[string]any{"type": "history", "room": "lobby", "before": 2, "limit": 1}) // which is answered, and asked again
		return false
	})
	if s := c.gateways[0].Stats(); s.Sockets != 1 || s.Slow != 1 || s.Queued > 1<<20 {
		t.Errorf("got %+v, want the witness alone, a slow socket counted, and its queue gone", s)
	}
}

func TestDisconnectWithoutHello(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		c := start(t, l, 1, nil)
		if code, reason := c.dial(t, 0).closes(); code != 4004 || !strings.Contains(reason, "no hello") {
			t.Errorf("got %d %q, want 4004", code, reason)
		}
	})
}

func TestIdleSocketIsDisconnected(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		c := start(t, l, 1, func(cfg *gateway.Config) { cfg.IdleTimeout = 500 * time.Millisecond })
		k := c.dial(t, 0)
		if err := k.ws.Write(within(t), websocket.MessageText, []byte(hello(t, "anna", time.Hour))); err != nil {
			t.Fatal(err)
		}
		if code, reason := k.closes(); code != 4004 || !strings.Contains(reason, "too long") {
			t.Errorf("got %d %q, want 4004", code, reason)
		}
	})
}

func TestDisconnectWithoutPong(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		c := start(t, l, 1, func(cfg *gateway.Config) {
			cfg.PingEvery = 200 * time.Millisecond
		})
		anna := c.enter(t, 0, "anna") // reads, so that the library answers
		anna.join("lobby")
		mute := c.enter(t, 0, "mute") // does not read any more
		mute.join("lobby")
		anna.until("mute to come", func() bool { return anna.who["lobby"]["mute"] == 1 })
		anna.until("mute to go", func() bool { return anna.who["lobby"]["mute"] == 0 })
	})
}

func TestNonWebSocketRequests(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := startWith(t, nil, 1, nil, func(cfg *holdfast.Config) { cfg.Sockets.Max = 1 })
	base := "http://" + c.nodes[0].APIAddr()
	do := func(method, path, contentType, body string, header ...string) (int, string) {
		t.Helper()
		req, err := http.NewRequestWithContext(within(t), method, base+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}

		req.Close = true
		req.Header.Set("Content-Type", contentType)
		for i := 0; i+1 < len(header); i += 2 {
			req.Header.Set(header[i], header[i+1])
		}

		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		return resp.StatusCode, string(b)
	}
	upgrade := []string{"Connection", "Upgrade", "Upgrade", "websocket", "Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA=="}
	for _, tt := range []struct {
		name, method, path, kind, body string
		header                         []string
		status                         int
		want                           string
	}{
		{"join", "POST", "/join", "application/json", `{"name":" anna "}`, nil, 200, `"name":"anna"`},
		{"a name in two pieces", "POST", "/join", "application/json", `{"name":"Rene\u0301\u00a0B"}`, nil, 200, `"name":"René B"`},
		{"a family", "POST", "/join", "application/json", `{"name":"👩\u200d👩\u200d👧"}`, nil, 200, "\"name\":\"👩\u200d👩\u200d👧\""},
		{"half an emoji", "POST", "/join", "application/json", `{"name":"anna\ud83d"}`, nil, 400, `half of a character`},
		{"no name", "POST", "/join", "application/json", `{}`, nil, 422, "bad-name"},
		{"a name of control characters", "POST", "/join", "application/json", `{"name":"a\u0000b"}`, nil, 422, "bad-name"},
		{"a name that runs backwards", "POST", "/join", "application/json", `{"name":"a\u202eb"}`, nil, 422, "bad-name"},
		{"a long name", "POST", "/join", "application/json", `{"name":"` + strings.Repeat("a", room.MaxName+1) + `"}`, nil, 422, "bad-name"},
		{"more than a name", "POST", "/join", "application/json", `{"name":"anna","role":"admin"}`, nil, 422, "field-unknown"},
		{"another content type", "POST", "/join", "text/plain", `{"name":"anna"}`, nil, 415, "content-type"},
		{"a body of 1 MB", "POST", "/join", "application/json", `{"name":"` + strings.Repeat("a", 1<<20) + `"}`, nil, 413, "body-too-large"},
		{"renew without a token", "POST", "/renew", "", "", nil, 401, "bad-token"},
		{"renew with an expired one", "POST", "/renew", "", "", []string{"Authorization", "Bearer " + signer(t).Sign(token.Claims{Name: "anna", Exp: 1})}, 401, "expired"},
		{"no such path", "GET", "/rooms", "", "", nil, 404, "no-such-route"},
		{"another method", "GET", "/join", "", "", nil, 405, "method-not-allowed"},
		{"the socket without an upgrade", "GET", "/ws", "", "", nil, 426, ""},
		{"the page of another site", "GET", "/ws", "", "", append([]string{"Origin", "https://evil.example"}, upgrade...), 403, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if status, body := do(tt.method, tt.path, tt.kind, tt.body, tt.header...); status != tt.status || !strings.Contains(body, tt.want) {
				t.Errorf("got %d %s, want %d with %q", status, body, tt.status, tt.want)
			}
		})
	}

	c.enter(t, 0, "anna")
	if status, body := do("GET", "/ws", "", "", upgrade...); status != 503 || !strings.Contains(body, "too-many-sockets") {
		t.Errorf("one socket too many: got %d %s, want 503", status, body)
	}
}
