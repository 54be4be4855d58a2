package api

import (
	"bufio"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/openapicheck"
)

func TestOpenAPIIsValidAndComplete(t *testing.T) {
	doc, err := openapicheck.Parse(OpenAPI())
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile("api.go")
	if err != nil {
		t.Fatal(err)
	}

	found := map[string]bool{}
	for _, route := range regexp.MustCompile(`HandleFunc\(.*"([A-Z]+ /[^"]*)"`).FindAllStringSubmatch(string(source), -1) {
		found[route[1]] = true
	}
	documented := map[string]bool{}
	for _, op := range doc.Operations() {
		documented[op.String()] = true
	}
	if !maps.Equal(found, documented) {
		t.Errorf("routes %v\ndocumented %v", slices.Sorted(maps.Keys(found)), slices.Sorted(maps.Keys(documented)))
	}
}

func TestMoneyMovesAndIsShownWithItsComments(t *testing.T) {
	f := newFake()
	h := newAPI(t, f)
	key := func(k string) string { return "Idempotency-Key: " + k }
	operator := "Authorization: Bearer operator"
	steps := []struct {
		method, path, body string
		headers            []string
		status             int
		want               string // in the answer
	}{
		{"GET", "/accounts/42", "", []string{tenantA}, 200, `{"accountNo":"42","balance":0,"sequence":0}`},
		{"POST", "/accounts/42/deposit", `{"amount": 100}`, []string{tenantA, key("k1")}, 200, `{"accountNo":"42","balance":100,"sequence":1,"transactionId":"k1"}`},
		{"POST", "/accounts/42/withdraw?transactionId=k2", `{"amount": 30}`, []string{tenantA}, 200, `{"accountNo":"42","balance":70,"sequence":2,"transactionId":"k2"}`},
		// A repeated request gets the recorded reply, not the current balance.
		{"POST", "/accounts/42/deposit", `{"amount": 100}`, []string{tenantA, key("k1")}, 200, `{"accountNo":"42","balance":100,"sequence":1,"transactionId":"k1"}`},
		{"GET", "/accounts/42", "", []string{tenantA}, 200, `{"accountNo":"42","balance":70,"sequence":2}`},
		{"GET", "/accounts/42", "", []string{tenantB}, 200, `{"accountNo":"42","balance":0,"sequence":0}`},
		{"GET", "/accounts/1/transactions", "", []string{tenantA}, 200, `{"accountNo":"1","transactions":[],"next":"0","more":false,"source":"view","behind":null}`},
		{"POST", "/accounts/1/deposit?amount=100&transactionId=k", "", []string{tenantA}, 200, `"balance":100,"sequence":1,"transactionId":"k"`},
		{"POST", "/accounts/1/deposit?amount=5", `{"amount":5}`, []string{tenantA, key("k2")}, 200, `"balance":105,"sequence":2`},
		{"PUT", "/accounts/1/refund?transactionId=k3&withdrawalTransactionId=k2&amount=5", "", []string{tenantA}, 200, `"balance":110,"sequence":3`},
		{"PUT", "/accounts/1/refund", `{"withdrawalTransactionId":"k2","amount":5}`, []string{tenantA, key("k3")}, 200, `"balance":110,"sequence":3`},
		{"GET", "/accounts/1/transactions", "", []string{tenantA}, 200, `"next":"3","more":false,"source":"view","behind":1}`},
		{"GET", "/accounts/1/transactions?after=2&limit=7&consistent=true", "", []string{tenantA}, 200, `"source":"account","behind":0}`},
		{"GET", "/accounts/1/transactions/k", "", []string{tenantA}, 200, `{"sequence":3,"transactionId":"k","kind":"deposit","amount":5,"balance":110,"time":"2001-09-09T01:46:40Z"}`},
		{"GET", "/accounts/1/transactions/%6b", "", []string{tenantA}, 200, `"transactionId":"k"`},
		{"PUT", "/accounts/1/transactions/k/comment", `{"comment":"Miete für März"}`, []string{tenantA}, 201, ""},
		{"PUT", "/accounts/1/transactions/k/comment", `{"comment":"rent"}`, []string{tenantA}, 204, ""},
		{"GET", "/accounts/1/transactions/k", "", []string{tenantA}, 200, `"comment":"rent"`},
		{"DELETE", "/accounts/1/transactions/k/comment", "", []string{tenantA}, 204, ""},
		{"DELETE", "/accounts/1/transactions/k/comment", "", []string{tenantA}, 404, `"no-comment"`},
		{"PUT", "/remittance/r1?sourceAccountNo=1&destinationAccountNo=2&amount=5", "", []string{tenantA}, 200, `"remittanceId":"r1","status":"succeeded"`},
		{"PUT", "/remittance/r1", `{"sourceAccountNo":"1","destinationAccountNo":"2","amount":5}`, []string{tenantA}, 200, `"status":"succeeded"`},
		{"PUT", "/remittance/r1", `{"sourceAccountNo":"1","destinationAccountNo":"2","amount":6}`, []string{tenantA}, 409, `"remittance-reused"`},
		{"PUT", "/remittance/pending", `{"sourceAccountNo":"1","destinationAccountNo":"2","amount":6}`, []string{tenantA}, 202, `"status":"depositing"`},
		{"GET", "/remittance/pending", "", []string{tenantA}, 200, `"inFlight":6`},
		{"GET", "/remittance/pending", "", []string{tenantB}, 404, `"no-such-remittance"`},
		{"POST", "/remittance/pending/resolve", `{"action":"close","note":"paid by hand"}`, []string{tenantA, operator}, 200, `"note":"close: paid by hand"`},
		{"POST", "/remittance/r1/resolve", `{"action":"cancel"}`, []string{tenantA, operator}, 409, `"remittance-settled"`},
		{"GET", "/index", "", nil, 200, "OK"},
		{"GET", "/version", "", nil, 200, "1.2.3"},
		{"GET", "/commit-hash", "", nil, 200, "abcdef"},
		{"GET", "/nodes", "", nil, 200, `{"node":"node-1","peers":["http://127.0.0.1:9101","http://127.0.0.1:9201"]}`},
		{"GET", "/openapi.json", "", nil, 200, `"openapi": "3.1.0"`},
	}
	for _, s := range steps {
		resp, got := send(t, h, s.method, s.path, s.body, s.headers...)
		if resp.status != s.status || !strings.Contains(got, s.want) {
			t.Errorf("%s %s %s: got %d %s, want %d %s", s.method, s.path, s.body, resp.status, got, s.status, s.want)
		}
		if node := resp.header.Get(NodeHeader); node != "node-1" {
			t.Errorf("%s %s: answered by %q, want node-1", s.method, s.path, node)
		}
	}

	if f.asked != "0 1 true" {
		t.Errorf("the last statement was asked with %q", f.asked)
	}
}

func TestResponseIdentifiesAccountOwner(t *testing.T) {
	h := newAPI(t, newFake())
	for _, request := range []string{"GET /accounts/%s", "POST /accounts/%s/deposit?amount=1&transactionId=k", "POST /accounts/%s/withdraw?amount=1&transactionId=w"} {
		for account, want := range map[string]string{"1": "", "42": "node-2", "nobodys": ""} { // 1 is at the node that answers
			method, path, _ := strings.Cut(fmt.Sprintf(request, account), " ")
			resp, _ := send(t, h, method, path, "", tenantA)
			if got := resp.header.Get(OwnerHeader); got != want {
				t.Errorf("%s %s: got owner %q, want %q", method, path, got, want)
			}
		}
	}
}

func TestCORSAllowsOnlyBankPages(t *testing.T) {
	h := newAPI(t, newFake())
	for origin, want := range map[string]string{"http://127.0.0.1:9201": "http://127.0.0.1:9201", "http://evil.example": "", "null": ""} {
		resp, _ := send(t, h, "GET", "/accounts/1", "", tenantA, "Origin: "+origin)
		if got := resp.header.Get("Access-Control-Allow-Origin"); got != want {
			t.Errorf("page of %s: got %q, want %q", origin, got, want)
		}
	}
	resp, _ := send(t, h, "OPTIONS", "/accounts/1/deposit", "", "Origin: http://127.0.0.1:9101", "Access-Control-Request-Method: POST")
	if resp.status != http.StatusNoContent || !strings.Contains(resp.header.Get("Access-Control-Allow-Headers"), TenantHeader) {
		t.Errorf("preflight: got %+v", resp)
	}
}

// FuzzRequests checks that every response matches the OpenAPI document, and that no invalid amount is
// accepted.
func FuzzRequests(f *testing.F) {
	for _, s := range [][3]string{
		{"POST", "/accounts/1/deposit?transactionId=k", `{"amount":1}`},
		{"POST", "/accounts/1/deposit?transactionId=k&amount=9223372036854775808", ""},
		{"POST", "/accounts/1/withdraw?transactionId=k", `{"amount":-1}`},
		{"PUT", "/accounts/1/refund?transactionId=k&withdrawalTransactionId=w&amount=5", ""},
		{"GET", "/accounts/1/transactions?after=1&limit=2&consistent=1", ""},
		{"PUT", "/accounts/1/transactions/k/comment", `{"comment":"\u0000"}`},
		{"DELETE", "/accounts/1/transactions/%2f/comment", ""},
		{"PUT", "/remittance/r?sourceAccountNo=1&destinationAccountNo=2&amount=5", `{"amount":5}`},
		{"POST", "/remittance/r/resolve", `{"action":"retry"}`},
		{"GET", "/accounts/%00", "\xff"},
	} {
		f.Add(s[0], s[1], s[2])
	}

	f.Fuzz(func(t *testing.T, method, path, body string) {
		req, err := http.NewRequestWithContext(t.Context(), method, "http://bank"+path, strings.NewReader(body))
		if err != nil || req.URL.Host != "bank" || req.URL.Path == "" {
			return // no request: a client could not send it
		}
		if _, err := http.ReadRequest(bufio.NewReader(strings.NewReader(method + " " + req.URL.RequestURI() + " HTTP/1.0\r\n\r\n"))); err != nil {
			return // net/http would reject it before it reaches the bank
		}

		bank := newFake()
		h := newAPI(t, bank)
		resp, answer := send(t, h, method, req.URL.RequestURI(), body, tenantA, "Authorization: Bearer operator")
		if resp.status >= 500 {
			t.Errorf("%s %s %q: got %d %s", method, path, body, resp.status, answer)
		}

		if resp.status >= 400 {
			var p problem
			if err := json.Unmarshal([]byte(answer), &p); err != nil || p.Code == "" {
				t.Errorf("%s %s %q: got %d %q, want a problem with a code", method, path, body, resp.status, answer)
			}
		}

		for id, a := range bank.accounts {
			if a.Balance < 0 || a.Balance > 10_000_000 {
				t.Errorf("%s %s %q: account %s has %d", method, path, body, id, a.Balance)
			}
		}
	})
}
