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

// send returns the status and the body of the response. header has pairs of names and values.
func (q tillRequest) send(t *testing.T, n *node, body string, header ...string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.api+q.path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}

	req.Header = http.Header{"Authorization": {"Bearer " + q.user}, "Idempotency-Key": {q.key}, "Content-Type": {"application/json"}}
	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}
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

// serveTills starts a node of each release on one store. The older one runs the program without the upgrade step.
func serveTills(t *testing.T, olderFlags ...string) (older, newer *node) {
	t.Helper()
	now, before := serviceOf(t, root, "tills"), serviceOf(t, latest(t).checkout(t), "tills")
	store := "--store=sqlite://" + filepath.Join(t.TempDir(), "journal.db")
	older = serve(t, before, append(olderFlags, store, "--undeclared")...)
	return older, serve(t, now, store, "--no-new-cluster-enabled", "--contact-points="+older.management)
}

// A request takes effect once, whichever release serves its first attempt and its retry. With the same headers, the retry of a
// finished request gets the first response from this release.
func TestRetriedRequestsSideBySide(t *testing.T) {
	older, newer := serveTills(t)
	tills, refused := 0, map[string]int{}
	check := func(route string, first, second *node, fails, changes bool) {
		tills++
		q := tillRequest{path: fmt.Sprint(route, tills), user: "anna", key: "key"}
		name := fmt.Sprintf("%s, retry on the newer node %t, failed %t, other headers %t", q.path, second == newer, fails, changes)
		var firstHeader, secondHeader []string
		if fails {
			firstHeader = []string{"User-Agent", "fail"}
		}
		if changes {
			secondHeader = []string{"Cookie", "AWSALB=2", "X-Attempt", "2"}
		}

		q.response = q.send(t, first, "1", firstHeader...)
		switch got := q.send(t, second, "1", secondHeader...); {
		case got == q.response && !fails, strings.HasPrefix(got, "200 1 ") && (fails || changes):
		case strings.HasPrefix(got, "409 ") && strings.Contains(got, `"mayHaveRun":true`) && (fails || changes || second == older):
			refused[fmt.Sprintf("newer node %t, failed %t, other headers %t", second == newer, fails, changes)]++
		default:
			t.Errorf("%s: got %s and then %s", name, q.response, got)
		}

		caller := strings.Split(route, "/")[1]
		next := tillRequest{path: fmt.Sprint("/", caller, "/method/", tills), user: "anna", key: "next"}
		if got := next.send(t, newer, "1"); got != "200 2 " {
			t.Errorf("%s: the next deposit got %s, want the sum 2", name, got)
		}
	}

	for _, caller := range []string{"plain", "none", "public", "tenant", "name", "user", "read"} {
		for _, route := range []string{"method", "function", "node", "generated"} {
			for i := 0; i < 8 && (caller != "plain" || route == "method"); i++ {
				first, second := older, newer
				if i&1 != 0 {
					first, second = newer, older
				}
				check("/"+caller+"/"+route+"/", first, second, i&2 != 0 && route != "method", i&4 != 0)
			}
		}
	}
	t.Logf("of %d retries, these were refused: %v", tills, refused)
}

// If a function of the latest release has sent a generated ID through the node, retries with other headers do not run.
func TestGeneratedIDThroughNodeSideBySide(t *testing.T) {
	older, newer := serveTills(t)
	for _, caller := range []string{"none", "public", "tenant", "name", "read"} {
		q := tillRequest{path: "/" + caller + "/generated-node/" + caller, user: "anna", key: "key"}
		q.response = q.send(t, older, "1")
		for _, cookie := range []string{"AWSALB=2", "AWSALB=3"} {
			if got := q.send(t, newer, "1", "Cookie", cookie); !strings.HasPrefix(got, "409 ") {
				t.Errorf("%+v with %s: got %s, want 409", q, cookie, got)
			}
		}
		if got := q.send(t, newer, "1"); got != q.response || !strings.HasPrefix(got, "200 1 ") {
			t.Errorf("%+v with the same headers: got %s, want the first response", q, got)
		}
	}
}

// Users with the same key stay independent. An erasure on either release reaches the responses that share a secret.
func TestUsersAndErasureSideBySide(t *testing.T) {
	older, newer := serveTills(t)
	nodes := []*node{older, newer}
	for till := range 8 {
		var sent []tillRequest
		for round := range 5 { // enough for the till to share a secret
			for i, user := range []string{"anna", "ben"} {
				for _, route := range []string{"method", "function"} {
					q := tillRequest{path: fmt.Sprint("/user/", route, "/", till), user: user, key: fmt.Sprint("key-", round)}
					q.response = q.send(t, nodes[(till+round+i)%2], "1")
					sent = append(sent, q)
					if !strings.HasPrefix(q.response, fmt.Sprint("200 ", len(sent), " ")) {
						t.Fatalf("got %+v, want the sum %d", q, len(sent))
					}
				}
			}
		}

		retry := func(want func(tillRequest) string) {
			for _, q := range sent {
				for i, n := range nodes {
					if got := q.send(t, n, "1"); !strings.HasPrefix(got, want(q)) {
						t.Fatalf("retry of %+v on node %d: got %s, want %s", q, i, got, want(q))
					}
				}
			}
		}
		retry(func(q tillRequest) string { return q.response })
		erase := tillRequest{path: fmt.Sprint("/user/erase/", till), user: "anna", key: "erase"}
		if got := erase.send(t, nodes[till%2], "{}"); got != "200 0 " {
			t.Fatalf("erasing till %d: got %s", till, got)
		}
		retry(func(tillRequest) string { return "410 " })
	}
}

// A retry is refused if the update from the latest release, or its rollback, also changes the kind of its route.
func TestRouteChangesSideBySide(t *testing.T) {
	older, newer := serveTills(t, "--swapped")
	for till, nodes := range [][2]*node{{older, newer}, {newer, older}} {
		want := func(n *node, user, response string) {
			t.Helper()
			q := tillRequest{path: fmt.Sprint("/user/changing/", till), user: user, key: "key"}
			if got := q.send(t, n, "1"); !strings.HasPrefix(got, response) {
				t.Errorf("%+v: got %s, want %s", q, got, response)
			}
		}
		want(nodes[0], "anna", "200 1 ")
		want(nodes[0], "ben", "200 2 ")
		want(nodes[1], "anna", "409 ")
		want(nodes[1], "ben", "409 ")
		want(nodes[1], "carl", "200 3 ")
	}
}
