//go:build compat

package compat

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
)

// tillRequest is a request to the program tills, with the response to its first attempt.
type tillRequest struct{ path, user, key, response string }

func (q tillRequest) send(t *testing.T, n *node, body string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.api+q.path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}

	req.Header = http.Header{"Authorization": {"Bearer " + q.user}, "Idempotency-Key": {q.key}, "Content-Type": {"application/json"}}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read

	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(resp.StatusCode, " ", strings.Trim(string(text), "\"\n"), " ")
}

// tillClients remembers all requests and the sum of each till.
type tillClients struct {
	t    *testing.T
	sent []tillRequest
	sums [8]int
	keys int
}

// use sends new requests from two users with the same keys, and then repeats all earlier requests on every node.
func (c *tillClients) use(nodes ...*node) {
	c.t.Helper()
	for till := range c.sums {
		for round := range 5 { // enough for the till to share a secret
			c.keys++
			key := fmt.Sprint("key-", c.keys)
			for i, user := range []string{"anna", "ben"} {
				for _, route := range []string{"method", "function"} {
					q := tillRequest{path: fmt.Sprint("/", route, "/", till), user: user, key: key}
					q.response = q.send(c.t, nodes[(till+round+i)%len(nodes)], "1")
					c.sums[till]++
					if !strings.HasPrefix(q.response, fmt.Sprint("200 ", c.sums[till], " ")) {
						c.t.Fatalf("got %+v, want the sum %d", q, c.sums[till])
					}
					c.sent = append(c.sent, q)
				}
			}
		}
	}
	c.retry(nodes, func(q tillRequest) string { return q.response })
}

func (c *tillClients) retry(nodes []*node, want func(tillRequest) string) {
	c.t.Helper()
	for _, q := range c.sent {
		for i, n := range nodes {
			if got := q.send(c.t, n, "1"); !strings.HasPrefix(got, want(q)) {
				c.t.Fatalf("retry of %+v on node %d: got %s, want %s", q, i, got, want(q))
			}
		}
	}
}

// A request runs once for each user during an update from the latest release and its rollback, on nodes with and without
// ScopedCommandIDs. An erasure on either release reaches the responses that share a secret.
func TestCommandIDsSideBySide(t *testing.T) {
	now, before := serviceOf(t, root, "tills"), serviceOf(t, latest(t).checkout(t), "tills")
	store := "--store=sqlite://" + filepath.Join(t.TempDir(), "journal.db")
	join := func(through *node, program string, flags ...string) *node {
		return serve(t, program, append(flags, store, "--no-new-cluster-enabled", "--contact-points="+through.management)...)
	}
	c := &tillClients{t: t}
	older := serve(t, before, store)
	c.use(older)
	scoped := join(older, now, "--scoped")
	c.use(older, scoped)
	plain := join(older, now)
	c.use(older, scoped, plain)
	older.stop(t)
	c.use(scoped, plain)
	older = join(scoped, before)
	plain.stop(t)
	c.use(scoped, older)

	for till := range c.sums {
		if got := (tillRequest{path: fmt.Sprint("/erase/", till), user: "anna", key: "erase"}).send(t, older, "{}"); got != "200 0 " {
			t.Fatalf("erasing till %d: got %s", till, got)
		}
	}

	c.retry([]*node{scoped, older}, func(tillRequest) string { return "410 " })
	c = &tillClients{t: t, keys: c.keys}
	c.use(scoped, older)
	scoped.stop(t)
	c.use(older)
	older.stop(t)
}
