//go:build postgres

package postgres_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// bankNode is a process of the demo.
type bankNode struct {
	api, management string
	process         *exec.Cmd
}

// TestBankKeepsItsMoneyInPostgreSQL: three nodes that share nothing but the
// database, of which one is killed.
func TestBankKeepsItsMoneyInPostgreSQL(t *testing.T) {
	execSQL(t, "CREATE DATABASE bank")
	t.Cleanup(func() { execSQL(t, "DROP DATABASE bank") }) // after the nodes
	store := fmt.Sprintf("postgres://holdfast@%s/bank?sslmode=disable", server.Addr())
	nodes := startBank(t, buildtest.Program(t, "cmd/demo-bank"), 3, store)
	balance := 0
	for n := range 12 {
		balance += 10
		got, err := nodes[n%3].deposit(t, fmt.Sprint("key-", n))
		if err != nil || got != balance {
			t.Fatalf("deposit %d: got balance %d %v, want %d", n, got, err, balance)
		}
	}

	if got, err := nodes[1].deposit(t, "key-3"); err != nil || got != 40 { // the first reply
		t.Errorf("a repeat: got balance %d %v, want 40", got, err)
	}
	if err := nodes[0].process.Process.Kill(); err != nil {
		t.Fatal(err)
	}

	_ = nodes[0].process.Wait() // killed
	for n := range 12 {
		balance += 10
		key := fmt.Sprint("after-", n)
		waittest.Until(t, "a deposit after the kill", func() bool {
			got, err := nodes[1+n%2].deposit(t, key)
			if err == nil && got != balance {
				t.Fatalf("deposit %s: got balance %d, want %d", key, got, balance)
			}
			return err == nil
		})
	}

	waittest.Until(t, "every deposit in the view of statements", func() bool {
		body, err := fetch(t.Context(), http.MethodGet, "http://"+nodes[1].api+"/accounts/42/transactions?limit=100", nil, map[string]string{"X-Tenant-Id": "tenant-a"})
		var page struct {
			Source       string
			Behind       int
			Transactions []struct{ Amount int }
		}
		return err == nil && json.Unmarshal(body, &page) == nil && page.Source == "view" && page.Behind == 0 && len(page.Transactions) == 24
	})
}

func startBank(t *testing.T, binary string, count int, store string) []*bankNode {
	t.Helper()
	ports := porttest.Addrs(t, 3*count)
	processes := startAll(t, binary, count, func(n int) []string {
		return []string{
			"serve", "--store", store, "--advertise", "127.0.0.1",
			"--api-addr", ports[n], "--management-addr", ports[count+n], "--cluster-addr", ports[2*count+n],
			"--contact-points", strings.Join(ports[count:2*count], ","), "--stable-margin", "100ms", "--drain-idle", "10ms", "--log-level", "warn",
		}
	})
	var nodes []*bankNode
	for n, p := range processes {
		nodes = append(nodes, &bankNode{api: ports[n], management: ports[count+n], process: p})
	}

	for _, n := range nodes {
		waittest.Until(t, "the node is ready", func() bool {
			_, err := fetch(t.Context(), http.MethodGet, "http://"+n.management+"/ready", nil, nil)
			return err == nil
		})
	}
	return nodes
}

// startAll runs processes of a program until the end of the test.
func startAll(tb testing.TB, binary string, count int, args func(n int) []string) (all []*exec.Cmd) {
	tb.Helper()
	for n := range count {
		p := exec.CommandContext(context.Background(), binary, args(n)...) // ended by a signal
		p.Stdout, p.Stderr = os.Stderr, os.Stderr
		if err := p.Start(); err != nil {
			tb.Fatal(err)
		}

		tb.Cleanup(func() {
			if p.ProcessState != nil {
				return // killed by the test
			}
			late := time.AfterFunc(waittest.Limit(tb), func() { _ = p.Process.Kill() })
			defer late.Stop()
			if err := p.Wait(); err != nil {
				tb.Errorf("%s %d: %v", filepath.Base(binary), n, err)
			}
		})
		// Runs before: all are told, then waited for.
		defer tb.Cleanup(func() { _ = p.Process.Signal(os.Interrupt) })
		all = append(all, p)
	}
	return all
}

// deposit puts 10 into the one account of these tests.
func (n *bankNode) deposit(t *testing.T, key string) (balance int, err error) {
	t.Helper()
	body, err := fetch(t.Context(), http.MethodPost, "http://"+n.api+"/accounts/42/deposit",
		strings.NewReader(`{"amount": 10}`),
		map[string]string{"X-Tenant-Id": "tenant-a", "Idempotency-Key": key, "Content-Type": "application/json"})
	if err != nil {
		return 0, err
	}
	var reply struct{ Balance int }
	if err := json.Unmarshal(body, &reply); err != nil {
		return 0, err
	}
	return reply.Balance, nil
}

func fetch(ctx context.Context, method, url string, body io.Reader, header map[string]string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		return nil, err
	}

	for k, v := range header {
		req.Header.Set(k, v)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}

	text, err := io.ReadAll(resp.Body)
	err = errors.Join(err, resp.Body.Close())
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s: %s", method, url, resp.Status, text)
	}
	return text, err
}
