package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"
)

// events returns a response with one server-sent event for each choice.
func events(choices ...string) (body string) {
	for _, choice := range choices {
		body += `data: {"choices":[` + choice + "]}\r\n\r\n"
	}
	return body
}

func TestOpenAIProvider(t *testing.T) {
	const done = "data: [DONE]\n\n"
	hello := events(`{"delta":{"role":"assistant","content":null}}`, `{"delta":{"content":"Hel"}}`, `{"delta":{"content":"lo"}}`)
	for name, tt := range map[string]struct {
		status        int
		body          string
		text, failure string
		call          *Call
	}{
		"text":         {body: ": keep-alive\n\n" + hello + events("") + done, text: "Hello"},
		"without DONE": {body: hello + events(`{"delta":{},"finish_reason":"stop"}`), text: "Hello"},
		"tool calls": {
			body: events(
				`{"delta":{"tool_calls":[{"index":0,"id":"c1","function":{"name":"remember","arguments":"{\"no"}}]}}`,
				`{"delta":{"tool_calls":[{"index":0,"function":{"arguments":"te\":\"tea\"}"}}]}}`,
				`{"delta":{"tool_calls":[{"index":1,"id":"c2","function":{"name":"other","arguments":"{}"}}]}}`) + done,
			call: &Call{"c1", "remember", `{"note":"tea"}`, ""},
		},
		"first index is 1": {
			body: events(
				`{"delta":{"tool_calls":[{"index":1,"id":"c1","function":{"name":"remember","arguments":"{"}}]}}`,
				`{"delta":{"tool_calls":[{"index":2,"id":"c2","function":{"name":"other"}},{"index":1,"function":{"arguments":"}"}}]}}`) + done,
			call: &Call{"c1", "remember", "{}", ""},
		},
		"filtered":       {body: events(`{"delta":{},"finish_reason":"content_filter"}`) + done, failure: "content_filter"},
		"no tokens left": {body: events(`{"delta":{},"finish_reason":"length"}`), failure: "length"},
		"truncated text": {body: hello + events(`{"delta":{},"finish_reason":"length"}`) + done, text: "Hello"},
		"too long":       {body: events(`{"delta":{"content":"` + strings.Repeat("a", maxReply+1) + `"}}`), text: "\n[The reply was too long, and has been cut off.]"},
		"interrupted":    {body: hello, text: "Hello", failure: "incomplete"},
		"error event":    {body: `data: {"error":{"message":"overloaded"}}` + "\n\n" + done, failure: "overloaded"},
		"error status":   {status: http.StatusUnauthorized, body: "wrong key", failure: "401 Unauthorized: wrong key"},
	} {
		t.Run(name, func(t *testing.T) {
			mux := http.NewServeMux()
			mux.HandleFunc("GET /v1/models", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"data":[{"id":"tiny"}]}`) })
			mux.HandleFunc("POST /v1/chat/completions", func(w http.ResponseWriter, r *http.Request) {
				var q struct {
					Model    string
					Stream   bool
					Messages []chatMessage
				}
				err := json.NewDecoder(r.Body).Decode(&q)
				got := fmt.Sprint(r.Header.Get("Authorization"), " ", q.Model, " ", q.Stream)
				for _, m := range q.Messages {
					got += fmt.Sprint(" ", m.Role, len(m.ToolCalls), m.ToolCallID)
				}
				if want := "Bearer key tiny true system0 user0 assistant1 tool0c0 assistant0 user0"; err != nil || got != want || !strings.HasSuffix(q.Messages[0].Content, "\nlikes tea") {
					t.Errorf("got the request %q, %v, want %q with the note", got, err, want)
				}
				w.WriteHeader(max(tt.status, http.StatusOK))
				_, _ = io.WriteString(w, tt.body)
			})
			server := httptest.NewServer(mux)
			defer server.Close()

			p, err := newOpenAI(server.URL+"/v1/", "", "key")
			if err != nil {
				t.Fatal(err)
			}
			var text strings.Builder
			call, err := p.Complete(t.Context(), []string{"likes tea"}, []Message{
				{Role: "tool", Text: "its call has left the window"},
				{Role: "user", Text: "hi"},
				{Role: "assistant", Call: &Call{ID: "c0"}},
				{Role: "tool", Text: "saved"},
				{Role: "assistant", Text: "not approved", Call: &Call{ID: "c9"}},
				{Role: "status", Text: "stopped"},
				{Role: "user", Text: "again"},
			}, func(piece string) { text.WriteString(piece) })
			if text.String() != tt.text || !reflect.DeepEqual(call, tt.call) || (err == nil) != (tt.failure == "") || !strings.Contains(fmt.Sprint(err), tt.failure) {
				t.Errorf("got %q, %+v, %v, want %q, %+v, %q", &text, call, err, tt.text, tt.call, tt.failure)
			}
		})
	}
}

func TestUnknownFieldsOfToolCall(t *testing.T) {
	const sent = `{"extra_content":{"google":{"thought_signature":"c2ln"}},"function":{"arguments":"{}","n":12345678901234567890,"name":"remember"},"id":"c1","type":"function"}`
	call, err := readCompletion(strings.NewReader(events(
		`{"delta":{"tool_calls":[`+sent+`]}}`, `{"delta":{"tool_calls":[{"extra_content":null,"function":null}]},"finish_reason":"tool_calls"}`)), nil)
	if err != nil {
		t.Fatal(err)
	}
	got, err := json.Marshal(chatOf(nil, []Message{{Role: "assistant", Call: call}, {Role: "tool"}})[1].ToolCalls[0])
	if string(got) != sent || err != nil {
		t.Errorf("got %s, %v, want %s", got, err, sent)
	}
}

// inProcess is an HTTP transport that calls a handler, so that it works in virtual time.
type inProcess http.HandlerFunc

func (f inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	f(w, r)
	return w.Result(), nil
}

// TestThrottledAndFilteredTurn checks that a turn waits as the provider asks, and that an empty reply is free.
func TestThrottledAndFilteredTurn(t *testing.T) {
	var sent []time.Time
	http.DefaultClient.Transport = inProcess(func(w http.ResponseWriter, _ *http.Request) {
		sent = append(sent, time.Now())
		if len(sent) == maxAttempts {
			_, _ = io.WriteString(w, events(`{"delta":{},"finish_reason":"content_filter"}`))
			return
		}
		w.Header().Set("Retry-After", []string{"7", time.Now().Add(8 * time.Second).UTC().Format(http.TimeFormat)}[len(sent)-1])
		w.WriteHeader(http.StatusTooManyRequests)
	})
	defer func() { http.DefaultClient.Transport = nil }()

	simulate(t, 1, func(s service) {
		model = openAI{url: "http://127.0.0.1", model: "tiny"}
		s.say("1", "hello")
		s.until("1", finished)
		s.wantTotals(0, trialCredits)
	})
	if len(sent) != maxAttempts || min(sent[1].Sub(sent[0]), sent[2].Sub(sent[1])) < 7*time.Second {
		t.Errorf("got requests at %v, want three that are 7 s apart", sent)
	}
}

// A reply that the provider has lost never reaches the user, so a turn is charged if and only if a retry delivers one.
func TestTurnAfterLostReply(t *testing.T) {
	defer func() { http.DefaultClient.Transport = nil }()
	for status, cost := range map[int]int{
		http.StatusGatewayTimeout: price, http.StatusTooManyRequests: price, http.StatusConflict: 0, http.StatusUnauthorized: 0,
	} {
		requests := 0
		http.DefaultClient.Transport = inProcess(func(w http.ResponseWriter, _ *http.Request) {
			requests++
			switch requests {
			case 1: // the body is lost
			case 2:
				w.WriteHeader(status)
			default:
				_, _ = io.WriteString(w, events(`{"delta":{"content":"hi"},"finish_reason":"stop"}`))
			}
		})

		simulate(t, 1, func(s service) {
			model = openAI{url: "http://127.0.0.1", model: "tiny"}
			s.say("1", "hello")
			if messages := s.until("1", finished).Messages; (messages[1].Text == "hi") != (cost > 0) {
				s.Errorf("status %d: got %+v, want a reply only if it is charged", status, messages)
			}
			s.wantTotals(0, trialCredits-cost)
		})
	}
}
