//go:build system || compat || record

package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// bankRecord says what a recorded bank holds.
type bankRecord struct {
	Balances map[string]float64 `json:"balances"`
	// Requests were answered with their reply, and are so again.
	Requests []request `json:"requests"`
	// Statements have the time of each line as it was.
	Statements map[string][]any `json:"statements"`
	// Remittances have ended with a status.
	Remittances map[string]string `json:"remittances"`
	// Interrupted remittances from one account to another were sent at once when the bank
	// was killed. Total is what both accounts hold together.
	Interrupted []string `json:"interrupted"`
	Total       float64  `json:"total"`
}

type request struct {
	Method string         `json:"method"`
	Path   string         `json:"path"`
	Body   map[string]any `json:"body"`
	Key    string         `json:"key"`
	Reply  map[string]any `json:"reply,omitempty"`
}

var longName = strings.Repeat("x", 64)

// ask sends a request to the bank of a node.
func (n *node) ask(r request) (status int, answer map[string]any, err error) {
	var body io.Reader = http.NoBody
	if r.Body != nil {
		data, err := json.Marshal(r.Body)
		if err != nil {
			return 0, nil, err
		}
		body = bytes.NewReader(data)
	}

	req, err := http.NewRequest(r.Method, n.api+r.Path, body) //nolint:noctx // it ends with the node
	if err != nil {
		return 0, nil, err
	}
	req.Header.Set("X-Tenant-Id", "tenant-a")
	if r.Body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if r.Key != "" {
		req.Header.Set("Idempotency-Key", r.Key)
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close() //nolint:errcheck // it was read

	data, err := io.ReadAll(resp.Body)
	if err != nil || len(data) == 0 {
		return resp.StatusCode, nil, err
	}
	return resp.StatusCode, answer, json.Unmarshal(data, &answer)
}

// must is ask for a request that works. It is repeated when the answer says so: an emulated
// store may be slow.
func (n *node) must(t *testing.T, r request) map[string]any {
	t.Helper()
	var status int
	var answer map[string]any
	var err error
	attempts := 0
	waittest.Until(t, r.Method+" "+r.Path, func() bool {
		attempts++
		status, answer, err = n.ask(r)
		return err != nil || answer["retryable"] != true
	})
	if r.Method == http.MethodDelete && status == http.StatusNotFound && attempts > 1 {
		return nil // an earlier attempt has taken effect
	}
	if err != nil || status < 200 || status > 299 {
		t.Fatalf("%s %s %v: got %d %v, %v", r.Method, r.Path, r.Body, status, answer, err)
	}
	return answer
}

func (n *node) get(t *testing.T, path string) map[string]any {
	t.Helper()
	return n.must(t, request{Method: http.MethodGet, Path: path})
}

// without leaves out of an answer what was not in that of the release: it may have more
// fields, not fewer or others.
func without(got, was any) any {
	switch was := was.(type) {
	case map[string]any:
		if got, ok := got.(map[string]any); ok {
			common := map[string]any{}
			for k, v := range was {
				if now, there := got[k]; there {
					common[k] = without(now, v)
				}
			}
			return common
		}
	case []any:
		if got, ok := got.([]any); ok && len(got) == len(was) {
			common := make([]any, len(got))
			for i := range got {
				common[i] = without(got[i], was[i])
			}
			return common
		}
	}
	return got
}

func same(t *testing.T, what string, got, want any) {
	t.Helper()
	got = without(got, want)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s:\ngot  %v\nwant %v", what, got, want)
	}
}

// checkBank asks a node for everything that the record has, and whether life goes on.
func checkBank(t *testing.T, n *node, file string) {
	t.Helper()
	var was bankRecord
	readJSON(t, file, &was)
	for account, balance := range was.Balances {
		same(t, "balance of "+account, n.get(t, "/accounts/"+account)["balance"], balance)
	}

	for _, r := range was.Requests {
		for range 2 { // it must not run
			same(t, "repeat of "+r.Key, n.must(t, r), r.Reply)
		}
	}

	for account, lines := range was.Statements {
		same(t, "history of "+account, n.get(t, "/accounts/"+account+"/transactions?limit=1000&consistent=true")["transactions"], lines)
		same(t, "statement of "+account, toSeconds(n.statement(t, account, lines)["transactions"]), toSeconds(lines))
	}
	for id, status := range was.Remittances {
		same(t, "remittance "+id, n.get(t, "/remittance/"+id)["status"], status)
	}

	for _, id := range was.Interrupted {
		// Those that were begun go on by themselves; the others never arrived.
		waittest.Until(t, "the end of remittance "+id, func() bool {
			status, answer, err := n.ask(request{Method: http.MethodGet, Path: "/remittance/" + id})
			return err == nil && (status == http.StatusNotFound || answer["status"] == "succeeded")
		})
	}

	total := 0.0
	for _, account := range []string{"bob", longName} {
		balance, _ := n.get(t, "/accounts/"+account)["balance"].(float64)
		total += balance
	}

	same(t, "money of the accounts whose remittances were interrupted", total, was.Total)

	after := request{Method: http.MethodPost, Path: "/accounts/carol_1/deposit", Key: "after-the-update", Body: map[string]any{"amount": 7}}
	same(t, "a new deposit", n.must(t, after)["balance"], was.Balances["carol_1"]+7)
	waittest.Until(t, "the new deposit in the view", func() bool {
		answer := n.get(t, "/accounts/carol_1/transactions?limit=1000")
		lines, _ := answer["transactions"].([]any)
		return answer["source"] == "view" && len(lines) == len(was.Statements["carol_1"])+1
	})
	moved := request{Method: http.MethodPut, Path: "/remittance/after-the-update", Body: map[string]any{"sourceAccountNo": "carol_1", "destinationAccountNo": "dave", "amount": 7}}
	same(t, "a new remittance", n.must(t, moved)["status"], "succeeded")
	same(t, "what it has moved", n.get(t, "/accounts/dave")["balance"], 7.0)
}

// statement returns that of the view, once it has so many lines as it should.
func (n *node) statement(t *testing.T, account string, lines []any) map[string]any {
	t.Helper()
	var answer map[string]any
	waittest.Until(t, "the view of "+account, func() bool {
		answer = n.get(t, "/accounts/"+account+"/transactions?limit=1000")
		got, _ := answer["transactions"].([]any)
		return answer["source"] == "view" && len(got) >= len(lines)
	})
	return answer
}

// toSeconds cuts the times of a statement: a view has them less precisely.
func toSeconds(lines any) any {
	list, _ := lines.([]any)
	var cut []any
	for _, l := range list {
		l, _ := l.(map[string]any)
		l = maps.Clone(l)
		if at, ok := l["time"].(string); ok {
			l["time"] = at[:len(time.DateTime)]
		}
		cut = append(cut, l)
	}
	return cut
}

// fillBank makes a bank of everything that is stored, kills it in the middle of
// remittances, and returns what it held.
func fillBank(t *testing.T, n *node) *bankRecord {
	t.Helper()
	r := &bankRecord{Balances: map[string]float64{}, Statements: map[string][]any{}, Remittances: map[string]string{}}
	order := func(method, path, key string, body map[string]any) {
		q := request{Method: method, Path: path, Key: key, Body: body}
		q.Reply = n.must(t, q)
		r.Requests = append(r.Requests, q)
	}
	const events = 130 // a snapshot comes every 100
	for i := range events {
		order(http.MethodPost, "/accounts/alice/deposit", fmt.Sprintf("a-%d", i), map[string]any{"amount": 10 + i})
	}

	r.Requests = append(r.Requests[:3], r.Requests[events-1])
	order(http.MethodPost, "/accounts/alice/withdraw", "w 1/a?", map[string]any{"amount": 300})
	order(http.MethodPut, "/accounts/alice/refund", "r-1", map[string]any{"amount": 100, "withdrawalTransactionId": "w 1/a?"})
	comment := func(method, line, text string) {
		q := request{Method: method, Path: "/accounts/alice/transactions/" + line + "/comment"}
		if text != "" {
			q.Body = map[string]any{"comment": text}
		}
		n.must(t, q)
	}
	comment(http.MethodPut, "a-1", "Miete – “März” 👩‍👩‍👧 <b>&amp; é é")
	comment(http.MethodPut, "a-2", "goes")
	comment(http.MethodDelete, "a-2", "")
	for _, account := range []string{"bob", "carol_1", longName} {
		order(http.MethodPost, "/accounts/"+account+"/deposit", "first", map[string]any{"amount": 5000})
	}

	remit := func(id, from, to string, amount int) (int, error) {
		status, _, err := n.ask(request{Method: http.MethodPut, Path: "/remittance/" + id, Body: map[string]any{"sourceAccountNo": from, "destinationAccountNo": to, "amount": amount}})
		return status, err
	}
	for id, want := range map[string]int{"paid": http.StatusOK, "refused": http.StatusBadRequest} {
		from, amount := "alice", 250
		if id == "refused" {
			from, amount = "carol_1", 99_999
		}
		var status int
		var err error
		waittest.Until(t, "the remittance has finished", func() bool {
			status, err = remit(id, from, "bob", amount)
			return status != http.StatusAccepted // the response if the store is slow
		})
		if status != want || err != nil {
			t.Fatalf("remittance %s: got %d, %v, want %d", id, status, err, want)
		}
		r.Remittances[id] = fmt.Sprint(n.get(t, "/remittance/"+id)["status"])
	}

	for _, account := range []string{"alice", "carol_1"} {
		r.Balances[account], _ = n.get(t, "/accounts/"+account)["balance"].(float64)
		r.Statements[account], _ = n.get(t, "/accounts/"+account+"/transactions?limit=1000&consistent=true")["transactions"].([]any)
	}
	for _, account := range []string{"bob", longName} {
		balance, _ := n.get(t, "/accounts/"+account)["balance"].(float64)
		r.Total += balance
	}

	answered := make(chan struct{}, 80)
	for i := range cap(answered) {
		id := fmt.Sprintf("cut-%d", i)
		r.Interrupted = append(r.Interrupted, id)
		go func() {
			_, _ = remit(id, "bob", longName, 1) // most get no answer
			answered <- struct{}{}
		}()
	}

	<-answered
	n.kill()
	for range cap(answered) - 1 {
		<-answered
	}
	return r
}

func readJSON(t *testing.T, file string, to any) {
	t.Helper()
	data, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(data, to)
	}
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
}
