//go:build postgres

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/turns"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// BenchmarkSeats compares examples/seats with this program, three processes each on one PostgreSQL:
//
//	pg_virtualenv go test -tags postgres -bench Seats -benchtime 1x ./bench/seats
func BenchmarkSeats(b *testing.B) {
	const clients, shows = 32, 100
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"state":"paid"}`) }))
	defer provider.Close()
	store := (&url.URL{
		Scheme: "postgres", User: url.UserPassword(os.Getenv("PGUSER"), os.Getenv("PGPASSWORD")),
		Host: os.Getenv("PGHOST") + ":" + os.Getenv("PGPORT"), Path: os.Getenv("PGDATABASE"), RawQuery: "sslmode=disable",
	}).String()
	web, nodes := porttest.Addrs(b, 6), porttest.Addrs(b, 3)
	start := func(program, dir string, args ...string) {
		cmd := exec.CommandContext(context.Background(), program, append(args, "-store", store, "-provider", provider.URL)...)
		cmd.Dir, cmd.Stderr = dir, b.Output()
		if err := cmd.Start(); err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		})
	}
	plain, holdfast, dir := buildtest.Program(b, "bench/seats"), buildtest.Program(b, "examples/seats"), b.TempDir()
	for i, node := range nodes {
		_, port, _ := strings.Cut(node, ":")
		start(holdfast, dir, "-http", web[i], "-port", port, "-nodes", strings.Join(nodes, ","))
		start(plain, dir, "-http", web[3+i])
		if i == 0 { // the first process creates the tables
			send(b, "GET", web[3], "/shows", "")
		}
	}

	var sides []turns.Side
	var id atomic.Int64
	for _, load := range []string{"purchases", "reads"} {
		for k, name := range []string{"Holdfast", "PostgreSQL"} {
			addr := web[3*k:]
			if load == "purchases" {
				for i := range shows {
					send(b, "PUT", addr[0], fmt.Sprint("/shows/", i), `{"name":"Hamlet","price":2500,"seats":20000}`)
				}
				send(b, "PUT", addr[0], "/customers/anna", `{"name":"Anna","email":"anna@example.com"}`)
			}

			sides = append(sides, turns.Side{Name: load + "-" + name, Of: len(sides) - k, Run: func(d time.Duration) float64 {
				return turns.Callers(b, clients, d, func(c, _ int) error {
					n := id.Add(1)
					if load == "reads" {
						return try("GET", addr[c%3], fmt.Sprint("/shows/", n%shows), "")
					}
					customer := fmt.Sprint(n % 1000)
					if err := try("PUT", addr[c%3], "/customers/"+customer, `{"name":"Anna","email":"anna@example.com"}`); err != nil {
						return err
					}
					return try("PUT", addr[c%3], fmt.Sprint("/purchases/", n), fmt.Sprintf(`{"customer":"%s","show":"%d","count":2}`, customer, n%shows))
				})
			}})
		}
	}

	for b.Loop() {
		o := turns.Compare(b, turns.Pace{Rounds: 5, Turn: 2 * time.Second}, sides...)
		for n, s := range sides {
			b.ReportMetric(o.Rate[n], s.Name+"/s")
		}
	}
	b.ReportMetric(0, "ns/op") // of no use: an iteration is a comparison
}

var client = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 32}}

func try(method, addr, path, body string) error {
	r, err := http.NewRequestWithContext(context.Background(), method, "http://"+addr+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := client.Do(r)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	if err == nil && resp.StatusCode > http.StatusNoContent {
		err = fmt.Errorf("%s %s: %s %s", method, path, resp.Status, text)
	}
	return err
}

// send repeats a request until the program is up.
func send(b *testing.B, method, addr, path, body string) {
	b.Helper()
	for deadline := time.Now().Add(waittest.Limit(b)); ; {
		err := try(method, addr, path, body)
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			b.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
