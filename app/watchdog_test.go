package app

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchdog(t *testing.T) {
	const long = 3 * time.Minute
	for _, tt := range []struct {
		name  string
		alive func(since time.Duration) bool
		hung  time.Duration // 0 for never
	}{
		{"alive", func(time.Duration) bool { return true }, 0},
		{"never alive", func(time.Duration) bool { return false }, long},
		{"hangs after an hour", func(d time.Duration) bool { return d <= time.Hour }, time.Hour + long},
		{"recovers just in time", func(d time.Duration) bool { return d%long == 0 }, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
				defer cancel()
				began := time.Now()
				err := watchAlive(ctx, long, func(context.Context) error {
					if tt.alive(time.Since(began)) {
						return nil
					}
					return errors.New("no answer")
				})
				if tt.hung == 0 {
					if err != nil {
						t.Errorf("got %v after %v, want it left alone", err, time.Since(began))
					}
					return
				}

				own, ok := errors.AsType[*exitError](err)
				if !ok || own.code != 16 || !strings.Contains(err.Error(), "no answer") || time.Since(began) != tt.hung {
					t.Errorf("got %v after %v, want exit code 16 after %v with the reason", err, time.Since(began), tt.hung)
				}
			})
		})
	}
}

func TestProbeOfOwnListener(t *testing.T) {
	var path string
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { path = r.URL.Path }))
	defer server.Close()
	_, port := splitAddr(server.Listener.Addr().String())
	for _, listen := range []string{loopback, "0.0.0.0", "", "::"} {
		path = ""
		h := healthcheck{Addr: localAddr(listen, port), Timeout: 10 * time.Second}
		if err := h.probe(t.Context()); err != nil || path != "/alive" {
			t.Errorf("%s: got %v and path %q, want /alive asked", listen, err, path)
		}
	}
}
