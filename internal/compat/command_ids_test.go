//go:build compat

package compat

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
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

// A request runs once for each user during an update from the latest release and its rollback, whichever scheme of command IDs
// that release uses. An erasure on either release reaches the responses that share a secret.
func TestCommandIDsSideBySide(t *testing.T) {
	now, before := serviceOf(t, root, "tills"), serviceOf(t, latest(t).checkout(t), "tills")
	for name, flags := range map[string][]string{"owned": nil, "scoped": {"--scoped"}} {
		t.Run(name, func(t *testing.T) {
			flags := append(flags, "--store=sqlite://"+filepath.Join(t.TempDir(), "journal.db"))
			join := func(through *node, program string) *node {
				return serve(t, program, append(flags, "--no-new-cluster-enabled", "--contact-points="+through.management)...)
			}
			c := &tillClients{t: t}
			older := serve(t, before, flags...)
			c.use(older)
			newer := join(older, now)
			c.use(older, newer)
			older.stop(t)
			c.use(newer)
			older = join(newer, before)
			c.use(newer, older)

			for till := range c.sums {
				if got := (tillRequest{path: fmt.Sprint("/erase/", till), user: "anna", key: "erase"}).send(t, older, "{}"); got != "200 0 " {
					t.Fatalf("erasing till %d: got %s", till, got)
				}
			}

			c.retry([]*node{newer, older}, func(tillRequest) string { return "410 " })
			c = &tillClients{t: t, keys: c.keys}
			c.use(newer, older)
			newer.stop(t)
			c.use(older)
			older.stop(t)
		})
	}
}

// The latest release recognizes the retries of a store that this release has started, although no transition has prepared for it.
func TestCommandIDsAtTheRelease(t *testing.T) {
	now, before := serviceOf(t, root, "tills"), serviceOf(t, latest(t).checkout(t), "tills")
	for name, flags := range map[string][]string{"owned": nil, "scoped": {"--scoped"}} {
		t.Run(name, func(t *testing.T) {
			flags := append(flags, "--store=sqlite://"+filepath.Join(t.TempDir(), "journal.db"))
			c := &tillClients{t: t}
			newer := serve(t, now, flags...)
			c.use(newer)
			newer.stop(t)
			older := serve(t, before, flags...)
			c.use(older)
			older.stop(t)
		})
	}
}

// A command runs once across an update and its rollback if its token is refreshed, or if a function sends it through the
// node. Without the latest release in the cluster, other credentials do not get its reply.
func TestSharedKeysSideBySide(t *testing.T) {
	now, before := serviceOf(t, root, "tills"), serviceOf(t, latest(t).checkout(t), "tills")
	store := "--store=sqlite://" + filepath.Join(t.TempDir(), "journal.db")
	join := func(through *node, program string) *node {
		return serve(t, program, store, "--no-new-cluster-enabled", "--contact-points="+through.management)
	}

	var sent []tillRequest
	use := func(updated bool, nodes ...*node) {
		t.Helper()
		for range 8 {
			for _, route := range []string{"/open/method/", "/open/function/", "/open/node/", "/node/"} {
				q := tillRequest{path: fmt.Sprint(route, len(sent)), user: "anna", key: "key"}
				if got := q.send(t, nodes[len(sent)/4%len(nodes)], "1"); got != "200 1 " {
					t.Fatalf("%+v: got %s, want the sum 1", q, got)
				}
				sent = append(sent, q)
			}
		}

		for _, q := range sent {
			refreshed := strings.HasPrefix(q.path, "/open/")
			if refreshed {
				q.user = fmt.Sprint("token-", len(sent))
			}
			for _, n := range nodes {
				got := q.send(t, n, "1")
				replayed, refused := got == "200 1 ", strings.HasPrefix(got, "409 ")
				if (refreshed && updated && !refused) || (!refreshed && !replayed) || (!replayed && !refused) {
					t.Fatalf("retry of %+v: got %s", q, got)
				}
			}
		}
	}

	older := serve(t, before, store)
	use(false, older)
	newer := join(older, now)
	use(false, older, newer)
	older.stop(t)
	use(true, newer)
	older = join(newer, before)
	use(false, newer, older)
	newer.stop(t)
	use(false, older)

	for _, q := range sent {
		q.key = "next"
		if got := q.send(t, older, "1"); got != "200 2 " {
			t.Errorf("%+v: got %s, want the sum 2", q, got)
		}
	}
	older.stop(t)
}

// A retry is refused if the update from the latest release also changes the kind of its route.
func TestRouteChangesSideBySide(t *testing.T) {
	now, before := serviceOf(t, root, "tills"), serviceOf(t, latest(t).checkout(t), "tills")
	for _, scheme := range [][]string{nil, {"--scoped"}} {
		for _, kinds := range [][2][]string{{nil, {"--swapped"}}, {{"--swapped"}, nil}} {
			flags := append(scheme, "--store=sqlite://"+filepath.Join(t.TempDir(), "journal.db"))
			want := func(n *node, user, key, response string) {
				t.Helper()
				if got := (tillRequest{path: "/changing/a", user: user, key: key}).send(t, n, "1"); !strings.HasPrefix(got, response) {
					t.Errorf("%v, %v: key %s of %s: got %s, want %s", scheme, kinds, key, user, got, response)
				}
			}
			older := serve(t, before, slices.Concat(flags, kinds[0])...)
			want(older, "anna", "k", "200 1 ")
			want(older, "ben", "k", "200 2 ")
			older.stop(t)

			newer := serve(t, now, slices.Concat(flags, kinds[1])...)
			want(newer, "anna", "k", "409 ")
			want(newer, "ben", "k", "409 ")
			want(newer, "carl", "k", "200 3 ")
			newer.stop(t)
		}
	}
}
