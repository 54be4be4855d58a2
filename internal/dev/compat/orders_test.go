//go:build compat

package compat

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

const ordersSecret = "whsec_c2VjcmV0IG9mIHRoZSB0ZXN0"

// joinOrders starts a node of the program orders. It forms a cluster if through is nil.
func joinOrders(t *testing.T, program string, through *node, args ...string) *node {
	t.Helper()
	return serve(t, program, ordersFlags(through, args...)...)
}

func ordersFlags(through *node, args ...string) []string {
	flags := append([]string{"--secret=" + ordersSecret}, args...)
	if through != nil {
		flags = append(flags, "--no-new-cluster-enabled", "--contact-points="+through.management)
	}
	return flags
}

// exchange sends one request, which is a GET if body is empty. It returns an error unless the status is 2xx. header has
// pairs of names and values.
func exchange(t *testing.T, client *http.Client, url, body string, header ...string) (string, error) {
	t.Helper()
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}

	resp, err := client.Do(r)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: status %d: %s", method, url, resp.StatusCode, text)
	}
	return strings.TrimSpace(string(text)), err
}

func mustExchange(t *testing.T, url, body string, header ...string) string {
	t.Helper()
	text, err := exchange(t, http.DefaultClient, url, body, header...)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func deliverWebhook(t *testing.T, url, id, body string) {
	t.Helper()
	signer, err := standardwebhooks.NewWebhook(ordersSecret)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	signature, err := signer.Sign(id, now, []byte(body))
	if err != nil {
		t.Fatal(err)
	}
	mustExchange(t, url, body, "Webhook-Id", id, "Webhook-Timestamp", fmt.Sprint(now.Unix()), "Webhook-Signature", signature)
}

// awaitSums waits until each sum has reached want, and fails if it is larger.
func awaitSums(t *testing.T, n *node, want int, ids ...string) {
	t.Helper()
	for _, id := range ids {
		got := 0
		waittest.Until(t, fmt.Sprint("the sum ", id, " to reach ", want), func() bool {
			text, _ := exchange(t, http.DefaultClient, n.api+"/sums/"+id, "") // it fails during a failover
			got, _ = strconv.Atoi(text)
			return got >= want
		})
		if got != want {
			t.Errorf("sum %s: got %d, want %d", id, got, want)
		}
	}
}

// redeliveries is a client that sends new requests and webhooks, and repeats all earlier ones.
type redeliveries struct {
	t    *testing.T
	sent []sentOrder
}

type sentOrder struct{ key, response string }

// run sends new work to each node, and then repeats all work on each node.
func (c *redeliveries) run(nodes ...*node) {
	c.t.Helper()
	for _, n := range nodes {
		c.sent = append(c.sent, sentOrder{key: fmt.Sprint("key-", len(c.sent))})
		c.send(n, &c.sent[len(c.sent)-1])
	}
	for _, n := range nodes {
		for i := range c.sent {
			c.send(n, &c.sent[i])
		}
	}
	awaitSums(c.t, nodes[0], len(c.sent), "orders", "method", "first", "second", "signaled")
}

func (c *redeliveries) send(n *node, o *sentOrder) {
	c.t.Helper()
	addresses := []string{"", "192.0.2.1", "198.51.100.7"}
	for i := range addresses {
		address := addresses[(i+len(c.sent))%len(addresses)] // the first attempt may have any of them
		header := []string{"Idempotency-Key", o.key}
		if address != "" {
			header = append(header, "X-Forwarded-For", address)
		}
		got := mustExchange(c.t, n.api+"/orders", "1", header...)
		if o.response == "" {
			o.response = got
		}
		if got != o.response {
			c.t.Errorf("%+v from %q: got the order %s", *o, address, got)
		}
		mustExchange(c.t, n.api+"/sums/method", "1", header...)
	}
	deliverWebhook(c.t, n.api+"/events", o.key, "1")
	deliverWebhook(c.t, n.api+"/repayments/debt", o.key, "1")
}

// Keys and webhooks take effect once, whichever release receives the first attempt and the retry.
func TestKeysAndWebhooksSideBySide(t *testing.T) {
	now, before := serviceOf(t, root, "orders"), serviceOf(t, latest(t).checkout(t), "orders")
	store := "--store=sqlite://" + filepath.Join(t.TempDir(), "journal.db")
	c := redeliveries{t: t}

	nodes := []*node{joinOrders(t, before, nil, store)}
	nodes = append(nodes, joinOrders(t, before, nodes[0], store))
	mustExchange(t, nodes[0].api+"/debts/debt", "0")
	c.run(nodes...)

	for _, program := range []string{now, now, before, before} { // an update and a rollback
		added := joinOrders(t, program, nodes[1], store)
		nodes[0].stop(t)
		nodes = []*node{nodes[1], added}
		c.run(nodes...)
	}
}

// The provider has its acknowledgment, so the second command must run without a redelivery.
func TestWebhookSurvivesKillOnPostgreSQL(t *testing.T) {
	program, pause := serviceOf(t, root, "orders"), filepath.Join(t.TempDir(), "pause")
	if err := os.WriteFile(pause, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	flags := []string{"--store=" + database(t, "webhooks"), "--pause=" + pause}
	first := joinOrders(t, program, nil, flags...)
	nodes := []*node{first, joinOrders(t, program, first, flags...), joinOrders(t, program, first, flags...)}

	deliverWebhook(t, first.api+"/events", "message", "100")
	paused := -1
	waittest.Until(t, "the first command", func() bool {
		paused = slices.IndexFunc(nodes, func(n *node) bool { return strings.Contains(n.String(), "between its commands") })
		return paused >= 0
	})
	awaitSums(t, first, 100, "first")
	awaitSums(t, first, 0, "second")

	nodes[paused].kill()
	survivor := nodes[(paused+1)%len(nodes)]
	awaitSums(t, survivor, 100, "second", "first")

	deliverWebhook(t, survivor.api+"/events", "message", "100")
	deliverWebhook(t, survivor.api+"/events", "message", "999")
	deliverWebhook(t, survivor.api+"/events", "another", "1")
	awaitSums(t, survivor, 101, "second", "first")
}
