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
			call: &Call{"c1", "remember", `{"note":"tea"}`},
		},
		"too long":     {body: events(`{"delta":{"content":"` + strings.Repeat("a", maxReply+1) + `"}}`), text: "\n[The reply was too long, and has been cut off.]"},
		"interrupted":  {body: hello, text: "Hello", failure: "incomplete"},
		"error event":  {body: `data: {"error":{"message":"overloaded"}}` + "\n\n" + done, failure: "overloaded"},
		"error status": {status: http.StatusUnauthorized, body: "wrong key", failure: "401 Unauthorized: wrong key"},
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
