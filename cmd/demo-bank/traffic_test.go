package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

func TestTrafficRetriesWithSameID(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	answers := []int{200, 200, 503, 200, 200, 200, 202, 502, 0, 200, 400, 200} // five deposits, three transfers; 0 is a lost connection
	var urls []string
	bank := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if len(urls) == len(answers) {
			return
		}
		status := answers[len(urls)]
		urls = append(urls, r.Method+" "+r.URL.String())
		if len(urls) == len(answers) {
			stop()
		}
		if status == 0 {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(status)
	}))
	generateTraffic(ctx, bank.URL)
	bank.Close()
	var different int
	for i, url := range urls {
		again := i > 0 && (answers[i-1] == 0 || answers[i-1] == 202 || answers[i-1] >= 500)
		if same := i > 0 && url == urls[i-1]; same != again {
			t.Errorf("request %d: got %s after %s and the status %d", i, url, urls[i-1], answers[i-1])
		}
		if !slices.Contains(urls[:i], url) {
			different++
		}
	}

	if different != 8 {
		t.Errorf("got %d different requests, want 5 deposits and 3 transfers", different)
	}
}
