package api_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

func TestPostReturnsServiceResponse(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch r.URL.Path {
		case "/echo":
			_, _ = io.WriteString(w, `{"cents":7}`)
			if r.Header.Get("Idempotency-Key") != "k" || r.Header.Get("Authorization") != "Bearer x" || string(body) != `{"by":1}` {
				t.Errorf("got %v %s", r.Header, body)
			}
		case "/empty":
			if len(body) > 0 || r.Header.Get("Content-Type") != "" {
				t.Errorf("got body %q", body)
			}
			w.WriteHeader(http.StatusNoContent)
		case "/declined":
			httpapi.WriteProblem(w, httpapi.Problem{Status: http.StatusPaymentRequired, Code: "card-declined"})
		case "/busy":
			httpapi.WriteProblem(w, httpapi.Problem{Status: http.StatusConflict, Retryable: true})
		case "/moved":
			http.Redirect(w, r, "/echo", http.StatusFound)
		case "/html":
			_, _ = io.WriteString(w, "<html>")
		case "/long":
			_, _ = io.WriteString(w, `"`+strings.Repeat("x", 1<<20)+`"`)
		default:
			http.Error(w, "it is broken", http.StatusBadGateway)
		}
	}))
	defer srv.Close()

	auth := func(r *http.Request) { r.Header.Set("Authorization", "Bearer x") }
	if got, err := api.Post[paid](t.Context(), srv.URL+"/echo", "k", order{By: 1}, auth); err != nil || got.Cents != 7 {
		t.Errorf("got %v, %v, want 7 cents", got, err)
	}
	if _, err := api.Post[struct{}](t.Context(), srv.URL+"/empty", "", nil); err != nil {
		t.Error(err)
	}

	for _, tt := range []struct {
		path, want string
		status     int
		final      bool
	}{
		{"/declined", "card-declined", 402, true},
		{"/busy", "Conflict", 409, false},
		{"/moved", "the service is at", 302, true},
		{"/broken", "it is broken", 502, false},
		{"/html", "decoding the response", 0, false},
		{"/long", "larger than", 0, true},
	} {
		_, err := api.Post[paid](t.Context(), srv.URL+tt.path, "k", nil)
		status := 0
		if said, ok := errors.AsType[*api.ServiceError](err); ok {
			status = said.Status
		}
		if err == nil || !strings.Contains(err.Error(), tt.want) || status != tt.status || isFinal(err) != tt.final {
			t.Errorf("%s: got %v with status %d, final %v; want %q, %d, %v", tt.path, err, status, isFinal(err), tt.want, tt.status, tt.final)
		}
		if httpapi.ProblemOf(err).Status != http.StatusInternalServerError {
			t.Errorf("%s: the client of this service would get the answer of the other", tt.path)
		}
	}
}

// isFinal reports whether a step is not tried again.
func isFinal(err error) bool {
	final := workflow.Permanent(errors.New("x"))
	for ; err != nil; err = errors.Unwrap(err) {
		if sameType(err, final) {
			return true
		}
	}
	return false
}

func TestPostErrorHasStatus(t *testing.T) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = io.WriteString(w, "{}")
	}))
	defer provider.Close()
	_, err := api.Post[struct{}](t.Context(), provider.URL, "key", 1)
	if want := "status 503 Service Unavailable: {}"; fmt.Sprint(err) != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

// The text of an error has no credential from a URL, but a program can still inspect the whole URL.
func TestPostErrorOmitsPath(t *testing.T) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("to") == "" {
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("Location", r.FormValue("to"))
		w.WriteHeader(http.StatusFound)
	}))
	defer provider.Close()

	for path, want := range map[string]string{
		"/SECRET?key=SECRET":             provider.URL + `": EOF`,
		"/SECRET\n":                      provider.URL + `": net/url: invalid control character`,
		"/?to=https://other.test/SECRET": `the service is at "https://other.test"`,
		"/?to=/SECRET":                   "status 302",
		"/?to=/SECRET%25":                "failed to parse Location header",
	} {
		_, err := api.Post[struct{}](t.Context(), provider.URL+path, "key", nil)
		if text := fmt.Sprint(err); strings.Contains(text, "SECRET") || !strings.Contains(text, want) {
			t.Errorf("%q: got %v, want %s and no path", path, err, want)
		}

		whole := ""
		if e, ok := errors.AsType[*url.Error](err); ok {
			whole = e.URL
		} else if e, ok := errors.AsType[*api.ServiceError](err); ok {
			whole = e.Detail
		}
		if !strings.Contains(whole, "SECRET") {
			t.Errorf("%q: errors.As got %q, want the whole URL", path, whole)
		}
	}
}

func TestFailedRequestLogsNoPath(t *testing.T) {
	var log strings.Builder
	m := newMux(t)
	m.Logger = slog.New(slog.NewTextHandler(&log, nil))
	api.HandleFunc(m, "POST /notices", func(context.Context, sharding.Router, string, struct{}) (int, error) {
		return 0, &url.Error{Op: "Post", URL: "https://chat.test/SECRET", Err: io.EOF}
	})

	request{"POST", "/notices", "", "", 500, ""}.send(t, m)
	if got := log.String(); strings.Contains(got, "SECRET") || !strings.Contains(got, "chat.test") {
		t.Errorf("got the log %s, want only the host", got)
	}
}

func TestPostReadsProblemWithoutStatus(t *testing.T) {
	for _, tt := range []struct{ kind, body, code string }{
		{"application/problem+json", `{"code":"declined"}`, "declined"},
		{"application/problem+json; charset=utf-8", `{"status":"402","code":"declined"}`, "declined"},
		{"application/problem+json", `{"code":"declined","retryable":true}`, "declined"},
		{"application/problem+json", `{"code":"declined"`, ""},
		{"application/json", `{"code":"declined"}`, ""},
	} {
		provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", tt.kind)
			w.WriteHeader(http.StatusPaymentRequired)
			_, _ = io.WriteString(w, tt.body)
		}))
		_, err := api.Post[paid](t.Context(), provider.URL, "k", nil)
		provider.Close()

		e, ok := errors.AsType[*api.ServiceError](err)
		if !ok || e.Code != tt.code || e.Detail != tt.body || !isFinal(err) {
			t.Errorf("%s %s: got %v, want a final error with the code %q and the body", tt.kind, tt.body, err, tt.code)
		}
	}
}

func TestStoredRedirectOmitsPath(t *testing.T) {
	pay := workflow.New("pay", func(ctx context.Context, w *workflow.Run, _ struct{}) (string, error) {
		_, err := workflow.Step(ctx, w, "post", func(ctx context.Context) (struct{}, error) {
			return api.Post[struct{}](ctx, "https://provider.test", "", nil)
		})
		if restored, ok := errors.AsType[*api.ServiceError](err); ok { // from the history
			return restored.Detail, nil
		}
		return "", err
	})

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{pay}}, func(c *holdfasttest.Cluster) {
		c.Serve("https://provider.test", http.RedirectHandler("https://other.test/SECRET", http.StatusFound))
		if got, err := pay.Run(c.Context(), c, "1", struct{}{}); got != `the service is at "https://other.test"` {
			c.Errorf("got %q, %v, want only the host", got, err)
		}
	})
}
