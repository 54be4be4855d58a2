package nodetest_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/certtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/openapicheck"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

const operatorToken = "token-of-the-operators"

// console is an operator with a client whose every request and answer is held
// against the OpenAPI document.
type console struct {
	t      *testing.T
	client *http.Client
	doc    *openapicheck.Document
}

func newConsole(t *testing.T, l *memnet.LAN, conf *tls.Config) *console {
	t.Helper()
	doc, err := openapicheck.Parse(httpapi.OpenAPI())
	if err != nil {
		t.Fatal(err)
	}
	transport := memnet.Transport(l.Dial)
	transport.TLSClientConfig, transport.ForceAttemptHTTP2 = conf, true
	t.Cleanup(transport.CloseIdleConnections)
	return &console{t: t, client: &http.Client{Transport: transport, Timeout: 30 * time.Second}, doc: doc}
}

// metrics returns /metrics of a node, which is in Prometheus's format and not in the document.
func (c *console) metrics(n *holdfast.Node) string {
	c.t.Helper()
	req, err := http.NewRequestWithContext(c.t.Context(), http.MethodGet, "https://"+n.ManagementAddr()+"/metrics", http.NoBody)
	if err != nil {
		c.t.Fatal(err)
	}
	resp, err := c.client.Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close() //nolint:errcheck // read only
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	return string(body)
}

// ask sends a form, or nothing, and returns the answer.
func (c *console) ask(method string, n *holdfast.Node, path, form string, header ...string) (status int, body []byte) {
	c.t.Helper()
	req, err := http.NewRequestWithContext(c.t.Context(), method, "https://"+n.ManagementAddr()+path, strings.NewReader(form))
	if err != nil {
		c.t.Fatal(err)
	}

	req.Header.Set("Authorization", "Bearer "+operatorToken)
	if form != "" {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
		if header[i+1] == "" {
			req.Header.Del(header[i])
		}
	}

	resp, err := c.client.Do(req)
	if err != nil {
		c.t.Fatalf("%s %s: %v", method, path, err)
	}
	defer resp.Body.Close() //nolint:errcheck // read only
	if body, err = io.ReadAll(resp.Body); err != nil {
		c.t.Fatalf("%s %s: %v", method, path, err)
	}

	op, ok := c.doc.Find(method, req.URL)
	if !ok {
		c.t.Errorf("%s %s is not documented", method, path)
	} else if err := c.doc.Answer(op, resp.StatusCode, resp.Header.Get("Content-Type"), body); err != nil {
		c.t.Errorf("%s %s answered %d %.300s, which is not as documented: %v", method, path, resp.StatusCode, body, err)
	}
	return resp.StatusCode, body
}

// order gives an order, first as a dry run, which must change nothing.
func (c *console) order(method string, n *holdfast.Node, path, form string) {
	c.t.Helper()
	dry := c.orderOnce(method, n, path+"?dry-run=true", form)
	if !dry.DryRun || len(dry.Changes) == 0 {
		c.t.Errorf("the dry run of %s %s %s got %+v, want changes", method, path, form, dry)
	}
	again := c.orderOnce(method, n, path+"?dry-run=true", form)
	if len(again.Changes) != len(dry.Changes) || (again.Index == dry.Index && !slices.Equal(dry.Changes, again.Changes)) {
		c.t.Errorf("the second dry run of %s got %v, the first %v: it changed something", path, again.Changes, dry.Changes)
	}
	done := c.orderOnce(method, n, path, form)
	if done.DryRun || len(done.Changes) != len(dry.Changes) || done.Index <= dry.Index {
		c.t.Errorf("%s %s %s got %v at %d, want what the dry run said at %d: %v", method, path, form, done.Changes, done.Index, dry.Index, dry.Changes)
	}
}

func (c *console) orderOnce(method string, n *holdfast.Node, path, form string) httpapi.OrderAnswer {
	c.t.Helper()
	status, body := c.ask(method, n, path, form)
	var a httpapi.OrderAnswer
	if err := json.Unmarshal(body, &a); err != nil || status != http.StatusOK {
		c.t.Fatalf("%s %s %s got %d %s: %v", method, path, form, status, body, err)
	}
	return a
}

func (c *console) read(n *holdfast.Node, path string, into any) {
	c.t.Helper()
	status, body := c.ask(http.MethodGet, n, path, "")
	if err := json.Unmarshal(body, into); err != nil || status != http.StatusOK {
		c.t.Fatalf("GET %s got %d %s: %v", path, status, body, err)
	}
}

// shardView is what the tests look at of a shard.
type shardView struct {
	State string `json:"state"`
	Owner *struct {
		ID member.NodeID `json:"id"`
	} `json:"owner"`
	Pinned   *struct{} `json:"pinned"`
	Cordoned bool      `json:"cordoned"`
}

func (s shardView) on(n *holdfast.Node) bool {
	return s.State == "running" && s.Owner != nil && s.Owner.ID == n.Self().ID
}

// events follows the events of a node until the test ends.
func (c *console) events(n *holdfast.Node) <-chan httpapi.Event {
	c.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+n.ManagementAddr()+"/cluster/domain-events", nil)
	if err != nil {
		c.t.Fatal(err)
	}

	resp, err := (&http.Client{Transport: c.client.Transport}).Do(req) //nolint:bodyclose // when the test ends
	if err != nil {
		c.t.Fatal(err)
	}
	out := make(chan httpapi.Event, 1000)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer close(out)
		lines := bufio.NewScanner(resp.Body)
		lines.Buffer(nil, 1<<20)
		for lines.Scan() {
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				var ev httpapi.Event
				if err := json.Unmarshal([]byte(data), &ev); err != nil {
					c.t.Errorf("event %s: %v", data, err)
				}
				out <- ev
			}
		}
	}()
	c.t.Cleanup(func() {
		cancel()
		_ = resp.Body.Close()
		<-done
	})
	return out
}

// saw waits for an event about a member.
func saw(t *testing.T, events <-chan httpapi.Event, want httpapi.EventType, id member.NodeID) {
	t.Helper()
	limit := time.After(30 * time.Second)
	for {
		select {
		case ev, ok := <-events:
			if !ok {
				t.Fatalf("the stream ended before %s of %s", want, id)
			}
			if ev.Type == want && ev.Member != nil && ev.Member.ID == id {
				return
			}
		case <-limit:
			t.Fatalf("no %s of %s was seen", want, id)
		}
	}
}

func TestAdminOperationsThroughManagementAPI(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		dir := t.TempDir()
		in := func(name string) string { return filepath.Join(dir, name) }
		authority := certtest.New(t, "ca")
		certtest.Write(t, in("ca.pem"), authority.PEM)
		for _, name := range []string{"node", "ops", "guest"} {
			cert, key := authority.Issue(t, name, "127.0.0.1")
			certtest.Write(t, in(name+".crt"), cert)
			certtest.Write(t, in(name+".key"), key)
		}

		tokens := in("tokens")
		certtest.Write(t, tokens, []byte(operatorToken+"\n"))
		nodes := startClusterWith(t, l, 3, newBank(), memory.New(), func(c *holdfast.Config) {
			c.Management = holdfast.Management{
				TokenFile: tokens,
				TLS:       httpapi.TLS{CertFile: in("node.crt"), KeyFile: in("node.key"), ClientCAFile: in("ca.pem"), ClientNames: []string{"ops"}},
			}
		})
		pool := x509.NewCertPool()
		pool.AppendCertsFromPEM(authority.PEM)
		c := newConsole(t, l, &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12})
		a, b, last := nodes[0], nodes[1], nodes[2]
		events := c.events(a)

		// Reads, from any node.
		for i, n := range nodes {
			var list httpapi.MemberList
			c.read(n, "/cluster/members", &list)
			if len(list.Members) != 3 || list.Self != n.Self().ID || list.Leader == "" {
				t.Errorf("node %d: members got %+v, want 3 and a leader", i, list)
			}
			for _, path := range []string{
				"/startup", "/alive", "/ready", "/openapi.json", "/bootstrap/seed-nodes", "/cluster/members?status=up", "/cluster/members/" + string(b.Self().ID),
				"/cluster/shards", "/cluster/shards/account?state=running", "/cluster/shards/account/7", "/cluster/shards/account/7/why", "/cluster/placement",
				"/cluster/projections", "/cluster/entities/hot?n=5", "/cluster/moves?n=5", "/cluster/node", "/cluster/sbr/decisions", "/", "/ui/main.js", "/debug/pprof",
			} {
				if status, body := c.ask(http.MethodGet, n, path, ""); status != http.StatusOK {
					t.Errorf("node %d: %s got %d %s", i, path, status, body)
				}
			}
		}

		if status, body := c.ask(http.MethodPost, a, "/cluster/sbr/simulate", "", "Content-Type", "application/json"); status != http.StatusBadRequest {
			t.Errorf("an empty simulation got %d %s", status, body)
		}
		waittest.Until(t, "that the first node votes, and knows who does", func() bool {
			var list httpapi.MemberList
			c.read(a, "/cluster/members", &list)
			return !list.VotersDerived && slices.ContainsFunc(list.Members, func(m httpapi.MemberEntry) bool { return m.Voter })
		})
		status, body := c.ask(http.MethodPost, a, "/cluster/sbr/simulate", `{"partition":"*"}`, "Content-Type", "application/json")
		for _, want := range []string{`"survivor":"*"`, `"store":true`, `"votersFrom":"raft"`} {
			if status != http.StatusOK || !bytes.Contains(body, []byte(want)) {
				t.Errorf("a simulation got %d %s, want %s", status, body, want)
			}
		}

		// Who may not.
		const rebalance = "/cluster/rebalance"
		if status, _ := c.ask(http.MethodPost, a, rebalance, "", "Authorization", ""); status != http.StatusUnauthorized {
			t.Errorf("an order without a token got %d, want 401", status)
		}

		for name, want := range map[string]int{"ops": http.StatusOK, "guest": http.StatusForbidden} {
			pair, err := tls.LoadX509KeyPair(in(name+".crt"), in(name+".key"))
			if err != nil {
				t.Fatal(err)
			}
			holder := newConsole(t, l, &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12})
			if status, body := holder.ask(http.MethodPost, a, rebalance+"?dry-run=true", "", "Authorization", ""); status != want {
				t.Errorf("the certificate of %s got %d %s, want %d", name, status, body, want)
			}
		}

		// Shards.
		shard := func(n *holdfast.Node) (s shardView) {
			c.read(n, "/cluster/shards/account/7", &s)
			return s
		}
		waittest.Until(t, "shard 7 running", func() bool { return shard(a).State == "running" })
		to, other := a, b
		if shard(a).on(a) {
			to, other = b, a
		}

		const path = "/cluster/shards/account/7"
		c.order(http.MethodPut, last, path, "operation=move&node="+to.Self().Addr)
		waittest.Until(t, "the move", func() bool { return shard(b).on(to) })
		c.order(http.MethodPut, a, path, "operation=pin&node="+string(other.Self().ID))
		waittest.Until(t, "the pinned shard where it is to be", func() bool { s := shard(last); return s.on(other) && s.Pinned != nil })
		c.order(http.MethodPut, b, path, "operation=unpin")
		c.order(http.MethodPut, b, path, "operation=cordon")
		if s := shard(b); s.Pinned != nil || !s.Cordoned {
			t.Errorf("after unpin and cordon got %+v", s)
		}

		c.order(http.MethodPut, b, path, "operation=uncordon")
		if again := c.orderOnce(http.MethodPut, b, path, "operation=uncordon"); len(again.Changes) != 0 {
			t.Errorf("what was so already changed: %+v", again)
		}
		c.orderOnce(http.MethodPost, a, rebalance, "")
		why := ""
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(why)
			}
		})
		waittest.Until(t, "why in words", func() bool {
			_, text := c.ask(http.MethodGet, a, path+"/why", "", "Accept", "text/plain")
			why = string(text)
			return strings.Contains(why, "account/7 is being served")
		})

		// Nodes.
		owned := func(n *holdfast.Node) (shards int, cordon string) {
			var p struct {
				Nodes []struct {
					ID     member.NodeID `json:"id"`
					Shards int           `json:"shards"`
					Cordon string        `json:"cordon"`
				} `json:"nodes"`
			}
			c.read(a, "/cluster/placement", &p)
			for _, e := range p.Nodes {
				if e.ID == n.Self().ID {
					return e.Shards, e.Cordon
				}
			}
			return -1, "gone"
		}
		node := "/cluster/members/" + string(b.Self().ID)
		c.order(http.MethodPut, a, node, "operation=cordon")
		if shards, cordon := owned(b); shards == 0 || cordon != "cordoned" {
			t.Errorf("a cordoned node got %d shards, %s", shards, cordon)
		}

		c.order(http.MethodPut, last, node, "operation=drain")
		waittest.Until(t, "the drained node without shards", func() bool { shards, cordon := owned(b); return shards == 0 && cordon == "draining" })
		if status, body := c.ask(http.MethodGet, b, "/ready", ""); status != http.StatusServiceUnavailable || !bytes.Contains(body, []byte("drained by an operator")) {
			t.Errorf("/ready of the drained node got %d %s, want 503", status, body)
		}
		if !strings.Contains(c.metrics(b), "\nholdfast_drained 1\n") {
			t.Error("/metrics of the drained node does not say so")
		}

		c.order(http.MethodPut, a, node, "operation=uncordon")
		waittest.Until(t, "the node ready again", func() bool { ok, _ := b.Ready(t.Context()); return ok })
		waittest.Until(t, "shards back on the node", func() bool { shards, _ := owned(b); return shards > 0 })

		// Members.
		c.order(http.MethodPut, a, "/cluster/members/"+last.Self().Addr, "operation=down")
		saw(t, events, httpapi.MemberDowned, last.Self().ID)
		<-last.Done()
		if last.ExitCode() == 0 {
			t.Error("a node that was downed exits with 0")
		}

		c.order(http.MethodDelete, a, node, "")
		saw(t, events, httpapi.MemberLeft, b.Self().ID)
		saw(t, events, httpapi.MemberRemoved, b.Self().ID)
		<-b.Done()
		status, body = c.ask(http.MethodDelete, a, "/cluster/members/"+string(a.Self().ID), "")
		if status != http.StatusConflict || !bytes.Contains(body, []byte(`"mayHaveRun":false`)) {
			t.Errorf("having the last node leave got %d %s, want a refusal with its reason", status, body)
		}
	})
}
