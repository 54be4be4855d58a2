package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestSelectionReportsSilentNodes(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"silent":2}`)
	}))
	defer node.Close()

	var out strings.Builder
	code := run([]string{"workflows", "retry", "transfer", "--why", "mail", "--url", node.URL, "--token", testToken}, nil, &out, &out)
	if code == 0 || !strings.Contains(out.String(), "2 nodes did not respond") || strings.Contains(out.String(), "No workflow") {
		t.Errorf("got the code %d and %q, want an error about the two nodes", code, &out)
	}
}

func TestExportExceedsUsualResponseLimit(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `"`+strings.Repeat("x", maxAnswer)+`"`)
	}))
	defer node.Close()

	var out, errs strings.Builder
	run([]string{"workflows", "export", "transfer", "7", "--url", node.URL, "--token", testToken}, nil, &out, &errs)
	if out.Len() < maxAnswer {
		t.Errorf("got %d bytes and %q, want the whole history", out.Len(), &errs)
	}
}
