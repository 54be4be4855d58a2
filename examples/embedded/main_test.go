//go:build postgres

package main

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal/open"
)

// Usage from a request and from the worker reaches the view, and both programs stop without an error.
func TestServiceAndWorker(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	server, err := pgtest.Start()
	check(err)
	t.Cleanup(func() { check(server.Remove()) })
	url := "postgres://holdfast@" + server.Addr() + "/postgres?sslmode=disable"
	db, err := open.View(url)
	check(err)
	t.Cleanup(func() { check(db.Close()) })
	_, err = db.ExecContext(t.Context(), `CREATE TABLE jobs AS SELECT 'export-1' AS id, 'acme' AS customer, 4 AS units`)
	check(err)

	port := porttest.Row(t, 5)
	o := options{
		database: url, addr: fmt.Sprint("127.0.0.1:", port+4), version: "1",
		host: "127.0.0.1", port: port, peers: fmt.Sprint("static:127.0.0.1:", port+1), nodes: 1,
	}
	start := func(o options) {
		ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
		result := make(chan error, 1)
		go func() { result <- run(ctx, o, slog.New(slog.NewTextHandler(t.Output(), nil))) }()
		t.Cleanup(func() {
			stop()
			check(<-result)
		})
	}
	request := func(method, path, body string) error {
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+o.addr+path, strings.NewReader(body))
		check(err)
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close() //nolint:errcheck // only the status matters
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: got %s, want 200", path, resp.Status)
		}
		return nil
	}
	start(o)
	waittest.Nil(t, "the service to be ready", func() error { return request(http.MethodGet, "/ready", "") })
	check(request(http.MethodPost, "/meters/acme", "3"))
	o.worker, o.port = true, port+2
	start(o)
	waittest.Until(t, "7 units in the view", func() bool {
		var units int
		return db.QueryRowContext(t.Context(), `SELECT sum(units) FROM usage WHERE customer = 'acme'`).Scan(&units) == nil && units == 7
	})
}
