//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/certtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// TestNodesOfTheReleaseAndOfThisVersionServeSideBySide updates a bank node by node from
// the latest release, and takes the update back. No request fails, and no money is lost.
func TestNodesOfTheReleaseAndOfThisVersionServeSideBySide(t *testing.T) {
	today := built(t, "demo-bank")
	before := filepath.Join(t.TempDir(), "demo-bank")
	build(t, latest(t).checkout(t), "demo-bank", before)

	dir, ca := t.TempDir(), certtest.New(t, "bank")
	cert, key := ca.Issue(t, "127.0.0.1")
	var tls []string
	for name, data := range map[string][]byte{"cert": cert, "key": key, "ca": ca.PEM} {
		certtest.Write(t, filepath.Join(dir, name), data)
		tls = append(tls, "--cluster-tls-"+name+"="+filepath.Join(dir, name))
	}

	for name, flags := range map[string][]string{"TCP": nil, "gRPC": {"--grpc"}, "TLS": tls, "gRPC with TLS": append([]string{"--grpc"}, tls...)} {
		t.Run(name, func(t *testing.T) { updateAndRollBack(t, before, today, flags) })
	}
}

func updateAndRollBack(t *testing.T, before, today string, flags []string) {
	data, points := t.TempDir(), []string{}
	start := func(program string) *node { // the first forms a cluster, the others find it by those before them
		addrs := porttest.Addrs(t, 3)
		points = append(points, addrs[1])
		args := []string{"--data=" + data, "--contact-points=" + strings.Join(points, ","), "--required-contact-points=1"}
		return serveAt(t, addrs, program, append(args, flags...)...)
	}
	accounts, moved := &counted{}, &remitted{}

	old1, old2 := start(before), start(before)
	accounts.pay(t, old1, old2)
	moved.remit(t, old1, old2)
	new1 := start(today)
	accounts.pay(t, old1, old2, new1)
	moved.remit(t, old1, old2, new1)
	accounts.payWhile(t, new1, func() { old1.stop(t) })
	new2 := start(today)
	accounts.pay(t, old2, new1, new2)
	moved.remit(t, old2, new1, new2)
	accounts.payWhile(t, new1, func() { old2.stop(t) })
	accounts.pay(t, new1, new2)
	waittest.Until(t, "a remittance that is a workflow", func() bool {
		moved.remit(t, new1, new2)
		var workflow struct{ Stage string }
		_, err := management(new2, fmt.Sprintf("/workflows/transfer/tenant-a%%2Fr%d", moved.last), &workflow)
		return err == nil && workflow.Stage == "done"
	})

	old3 := start(before) // the update is taken back
	accounts.pay(t, new1, new2, old3)
	moved.repeat(t, old3, new1)
	moved.remit(t, new1, new2, old3)
	accounts.payWhile(t, old3, func() { new1.stop(t) })
	accounts.payWhile(t, old3, func() { new2.stop(t) })
	accounts.pay(t, old3)
	moved.repeat(t, old3)
	moved.remit(t, old3)
	old3.stop(t)
}

// remitted are remittances of 1 each from one account to another.
type remitted struct{ last int }

// remit makes one by each node, and asks all nodes for it.
func (m *remitted) remit(t *testing.T, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		m.last++
		if m.last == 1 {
			n.must(t, request{Method: http.MethodPost, Path: "/accounts/rich/deposit", Key: "first", Body: map[string]any{"amount": 1000}})
		}
		path := fmt.Sprint("/remittance/r", m.last)
		for _, other := range append([]*node{n}, nodes...) {
			same(t, path, other.must(t, transferOf(path))["status"], "succeeded")
			same(t, path, other.get(t, path)["status"], "succeeded")
		}
	}
	m.check(t, nodes[0])
}

// repeat asks nodes once more for all that were made.
func (m *remitted) repeat(t *testing.T, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		for i := range m.last {
			path := fmt.Sprint("/remittance/r", i+1)
			same(t, path, n.must(t, transferOf(path))["status"], "succeeded")
		}
	}
	m.check(t, nodes[0])
}

func (m *remitted) check(t *testing.T, n *node) {
	t.Helper()
	same(t, "balance of the source", n.get(t, "/accounts/rich")["balance"], float64(1000-m.last))
	same(t, "balance of the destination", n.get(t, "/accounts/poor")["balance"], float64(m.last))
}

func transferOf(path string) request {
	return request{Method: http.MethodPut, Path: path, Body: map[string]any{"sourceAccountNo": "rich", "destinationAccountNo": "poor", "amount": 1}}
}

// management asks the management port of a node.
func management(n *node, path string, answer any) (status int, err error) {
	resp, err := http.Get("http://" + n.management + path) //nolint:noctx // it ends with the node
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close() //nolint:errcheck // it was read
	return resp.StatusCode, json.NewDecoder(resp.Body).Decode(answer)
}

// latest returns the last release.
func latest(t *testing.T) release {
	t.Helper()
	folders, err := filepath.Glob("testdata/release*")
	if err != nil || len(folders) == 0 {
		t.Fatalf("got %d releases, %v", len(folders), err)
	}
	last := 0
	for _, f := range folders {
		var number int
		if _, err := fmt.Sscanf(filepath.Base(f), "release%d", &number); err != nil {
			t.Fatalf("%s: %v", f, err)
		}
		last = max(last, number)
	}
	return release(fmt.Sprintf("release%d", last))
}

// commit is what the README of a release names.
func (r release) commit(t *testing.T) string {
	t.Helper()
	readme, err := os.ReadFile(r.path("README.md"))
	commit := regexp.MustCompile(`\b[0-9a-f]{40}\b`).Find(readme)
	if err != nil || commit == nil {
		t.Fatalf("%s names no commit: %v", r.path("README.md"), err)
	}
	return string(commit)
}

// checkout returns a folder with the sources of a release.
func (r release) checkout(t *testing.T) string {
	t.Helper()
	commit, checkout := r.commit(t), t.TempDir()
	archive := filepath.Join(checkout, "release.tar")
	for _, command := range [][]string{
		{"git", "-C", root, "archive", "--output", archive, commit},
		{"tar", "-xf", archive, "-C", checkout},
	} {
		if out, err := exec.CommandContext(t.Context(), command[0], command[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s\nThe release is built from the history: a shallow clone gets it by 'git fetch --unshallow'.", command, err, out)
		}
	}
	return checkout
}

// counted are accounts that got the same number of deposits each.
type counted struct{ deposits int }

// pay deposits on every account by each of the nodes, whichever has the account.
func (c *counted) pay(t *testing.T, nodes ...*node) {
	t.Helper()
	const accounts = 30
	for _, n := range nodes {
		c.deposits++
		for a := range accounts {
			path, key := fmt.Sprintf("/accounts/%d", a), fmt.Sprintf("k%d", c.deposits)
			deposit := request{Method: http.MethodPost, Path: path + "/deposit", Key: key, Body: map[string]any{"amount": 1}}
			for range 2 { // the repeat changes nothing
				same(t, path, n.must(t, deposit)["balance"], float64(c.deposits))
			}
			same(t, path, n.get(t, path)["balance"], float64(c.deposits))
		}
	}
}

// payWhile goes on with deposits by a node until something has happened.
func (c *counted) payWhile(t *testing.T, n *node, happens func()) {
	t.Helper()
	happened := make(chan struct{})
	go func() {
		defer close(happened)
		happens()
	}()
	for {
		select {
		case <-happened:
			return
		default:
			c.pay(t, n)
		}
	}
}
