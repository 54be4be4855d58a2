package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

// These tests send no signals and open no connections. TestKillTasksGuide runs the command in the lab's containers.

func TestFaultArguments(t *testing.T) {
	peers := []netip.Addr{netip.MustParseAddr("192.0.2.1")}
	for _, tt := range []struct {
		allowed string
		cmd     faultCmd
		want    string
	}{
		{"true", faultCmd{"cut", peers, time.Second}, "<nil>"},
		{"", faultCmd{"kill", nil, time.Second}, "Faults=true"},
		{"false", faultCmd{"kill", nil, time.Second}, "Faults=true"},
		{"true", faultCmd{"pause", nil, time.Hour}, "at most 5m"},
		{"true", faultCmd{"pause", nil, 0}, "positive"},
		{"true", faultCmd{"cut", nil, time.Second}, "requires the IP address"},
		{"true", faultCmd{"kill", peers, time.Second}, "takes no addresses"},
	} {
		if got := fmt.Sprint(tt.cmd.validate(tt.allowed)); !strings.Contains(got, tt.want) {
			t.Errorf("%v with %q: got %s, want %s", tt.cmd, tt.allowed, got, tt.want)
		}
	}
}

func TestFindNodeProcess(t *testing.T) {
	for want, processes := range map[string][]string{
		"2 <nil>":            {"/dev/init -- /shop serve", "/shop serve --flag", "/shop healthcheck", ""},
		"InitProcessEnabled": {"/shop serve"},
		"found 0":            {"/dev/init -- /shop", "/shop"},
		"found 2":            {"/sbin/init", "/shop serve", "/bank serve"},
	} {
		proc := fstest.MapFS{}
		for i, line := range processes {
			proc[fmt.Sprintf("%d/cmdline", i+1)] = &fstest.MapFile{Data: []byte(strings.ReplaceAll(line+" ", " ", "\x00"))}
		}
		if got := fmt.Sprint(findNodeProcess(proc)); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", processes, got, want)
		}
	}
}

// scriptedAgent responds with a list of status codes and then with 200. It records the requests and their times.
type scriptedAgent struct {
	codes    []int
	started  time.Time
	requests []string
}

func (a *scriptedAgent) RoundTrip(r *http.Request) (*http.Response, error) {
	w, action := httptest.NewRecorder(), path.Base(r.URL.Path)
	if len(a.requests) < len(a.codes) {
		w.WriteHeader(a.codes[len(a.requests)])
	}
	a.requests = append(a.requests, fmt.Sprint(action, "@", time.Since(a.started)))

	_, err := fmt.Fprintf(w, `{"Status":%q}`, map[string]string{"start": "running", "stop": "stopped"}[action])
	return w.Result(), err
}

func TestFaultCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, tt := range map[string]struct {
			codes     []int
			probe     error
			confirmed bool
			want      string
		}{
			"success":        {nil, os.ErrDeadlineExceeded, true, "[start@0s stop@15s]"},
			"throttled":      {[]int{429, 200, 429, 500}, os.ErrDeadlineExceeded, true, "[start@0s start@5.5s stop@20.5s stop@26s stop@31.5s]"},
			"another fault":  {[]int{409}, os.ErrDeadlineExceeded, false, "[start@0s]"},
			"unknown result": {[]int{500}, os.ErrDeadlineExceeded, false, "[start@0s stop@0s]"},
			"no effect":      {nil, syscall.ECONNREFUSED, false, "[start@0s stop@0s]"},
		} {
			agent := &scriptedAgent{codes: tt.codes, started: time.Now()}
			c := faultCmd{"cut", []netip.Addr{netip.MustParseAddr("192.0.2.1")}, 15 * time.Second}
			loss := &packetLoss{agent: "http://agent.test", peers: c.Peers, transport: agent}
			loss.dial = func(context.Context, string, string) (net.Conn, error) { return nil, tt.probe }

			var out strings.Builder
			err := c.hold(t.Context(), &out, loss.start, loss.stop)
			if (err == nil) != tt.confirmed || strings.Contains(out.String(), faultConfirmed) != tt.confirmed || fmt.Sprint(agent.requests) != tt.want {
				t.Errorf("%s: got %v, %q and %v, want confirmed=%v and %s", name, err, &out, agent.requests, tt.confirmed, tt.want)
			}
		}
	})
}
