package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/openapicheck"
	"github.com/holdfast-go/holdfast/sharding"
)

// fake is a bank in memory that also fails on demand.
type fake struct {
	accounts map[string]bank.Account
	replies  map[string]reply
	fail     error
	// asked records the arguments of the last Statement call.
	asked       string
	comments    map[string]string
	remittances map[string]bank.Remittance
	// hang makes every call block until its ctx is done.
	hang bool
}

type reply struct {
	command   string
	statement bank.Statement
}

func newFake() *fake {
	return &fake{accounts: map[string]bank.Account{}, replies: map[string]reply{}, comments: map[string]string{}, remittances: map[string]bank.Remittance{}}
}

func (f *fake) call(ctx context.Context, tenant, no, key, command string, decide func(bank.Account) ([]bank.Event, error)) (bank.Statement, error) {
	id := tenant + "/" + no
	shardingError := func(code sharding.Code, err error) error {
		return &sharding.Error{Code: code, Type: "account", ID: id, Err: err}
	}
	if f.hang {
		<-ctx.Done()
		return bank.Statement{}, shardingError(sharding.Timeout, ctx.Err())
	}
	if f.fail != nil {
		return bank.Statement{}, f.fail
	}

	if r, ok := f.replies[id+key]; ok && key != "" {
		if r.command != command {
			return bank.Statement{}, shardingError(sharding.CommandReused, nil)
		}
		return r.statement, nil
	}

	a := f.accounts[id]
	events, err := decide(a)
	if err != nil {
		return bank.Statement{}, shardingError(sharding.Rejected, err)
	}

	for _, e := range events {
		a = a.Apply(e)
	}
	if len(events) > 0 {
		f.accounts[id] = a
	}
	f.replies[id+key] = reply{command, a.Statement()}
	return a.Statement(), nil
}

func (f *fake) Balance(ctx context.Context, tenant, no string) (bank.Statement, error) {
	return f.call(ctx, tenant, no, "", "", func(bank.Account) ([]bank.Event, error) { return nil, nil })
}

func (f *fake) Deposit(ctx context.Context, tenant, no, key string, amount int64) (bank.Statement, error) {
	return f.call(ctx, tenant, no, key, fmt.Sprint("deposit", amount), func(a bank.Account) ([]bank.Event, error) {
		return a.Deposit(bank.Deposit{Amount: amount})
	})
}

func (f *fake) Withdraw(ctx context.Context, tenant, no, key string, amount int64) (bank.Statement, error) {
	return f.call(ctx, tenant, no, key, fmt.Sprint("withdraw", amount), func(a bank.Account) ([]bank.Event, error) {
		return a.Withdraw(bank.Withdraw{Amount: amount})
	})
}

func (f *fake) Refund(ctx context.Context, tenant, no, key, withdrawal string, amount int64) (bank.Statement, error) {
	return f.call(ctx, tenant, no, key, fmt.Sprint("refund", withdrawal, amount), func(a bank.Account) ([]bank.Event, error) {
		return a.Refund(bank.Refund{Amount: amount, Of: a.Sequence})
	})
}

func (f *fake) Statement(ctx context.Context, tenant, no string, after uint64, limit int, consistent bool) (bank.Page, error) {
	f.asked = fmt.Sprint(after, limit, consistent)
	s, err := f.Balance(ctx, tenant, no)
	p := bank.Page{Sequence: s.Sequence, Seen: s.Sequence, Consistent: consistent}
	if !consistent {
		p.Seen = max(p.Seen, 1) - 1
	}
	if s.Sequence > 0 {
		p.Lines = []bank.Line{{Sequence: s.Sequence, Posted: bank.Posted{Amount: 5, Kind: bank.Deposited, Balance: s.Balance, Origin: bank.Origin{ID: "k"}}, Time: time.Unix(1e9, 0)}}
	}
	return p, err
}

func (f *fake) Find(ctx context.Context, tenant, no, id string) (bank.Line, error) {
	p, err := f.Statement(ctx, tenant, no, 0, 1, true)
	if err != nil || id != "k" || len(p.Lines) == 0 {
		return bank.Line{}, errors.Join(err, &sharding.Error{Code: sharding.Rejected, Err: bank.ErrNoTransaction})
	}
	p.Lines[0].Comment = f.comments[tenant+"/"+no]
	return p.Lines[0], nil
}

func (f *fake) Comment(ctx context.Context, tenant, no, id, text string) (bool, error) {
	l, err := f.Find(ctx, tenant, no, id)
	if err == nil && l.Comment == "" && text == "" {
		err = &sharding.Error{Code: sharding.Rejected, Err: bank.ErrNoComment}
	}
	if err == nil {
		f.comments[tenant+"/"+no] = text
	}
	return l.Comment != "", err
}

func (f *fake) Remit(_ context.Context, tenant, id string, q bank.Remit) (bank.Remittance, error) {
	if f.fail != nil {
		return bank.Remittance{}, f.fail
	}
	r := bank.Remittance{Remit: q, Stage: bank.Succeeded, Begun: time.Unix(1e9, 0), Deadline: time.Unix(2e9, 0), Sequence: 2}
	switch id {
	case "pending":
		r.Stage, r.Next = bank.Depositing, time.Unix(1e9, 0)
	case "short":
		r.Stage, r.Reason = bank.Failed, "short-balance"
	}
	if old, ok := f.remittances[tenant+"/"+id]; ok && old.Amount != r.Amount {
		return r, &sharding.Error{Code: sharding.Rejected, Err: bank.ErrRemittanceReused}
	}
	f.remittances[tenant+"/"+id] = r
	return r, nil
}

func (f *fake) Status(_ context.Context, tenant, id string) (bank.Remittance, error) {
	r, ok := f.remittances[tenant+"/"+id]
	if !ok {
		return r, &sharding.Error{Code: sharding.Rejected, Err: bank.ErrNoRemittance}
	}
	return r, f.fail
}

func (f *fake) Resolve(ctx context.Context, tenant, id string, q bank.Resolve) (bank.Remittance, error) {
	r, err := f.Status(ctx, tenant, id)
	if err == nil && r.Settled() {
		err = &sharding.Error{Code: sharding.Rejected, Err: bank.ErrSettled}
	}
	r.Note = string(q.Action) + ": " + q.Note
	return r, err
}

func newAPI(t *testing.T, f *fake) http.Handler {
	t.Helper()
	routes, err := New(Config{
		Bank: f, Remittances: f, Version: "1.2.3", Commit: "abcdef", Node: func() string { return "node-1" },
		Owner: func(_, accountNo string) string { return map[string]string{"1": "node-1", "42": "node-2"}[accountNo] },
		Tenant: func(_ context.Context, name string) bool {
			return name == "tenant-a" || name == "tenant-b" || name == "a%b"
		},
		Operator: func(r *http.Request) bool { return r.Header.Get("Authorization") == "Bearer operator" },
		Peers:    []string{"http://127.0.0.1:9101", "http://127.0.0.1:9201"},
	})
	if err != nil {
		t.Fatal(err)
	}
	return routes(nil)
}

var document = sync.OnceValues(func() (*openapicheck.Document, error) { return openapicheck.Parse(OpenAPI()) })

// checkDocumented validates a response against the OpenAPI document.
func checkDocumented(t *testing.T, r *http.Request, w *httptest.ResponseRecorder) {
	t.Helper()
	doc, err := document()
	if err != nil {
		t.Fatal(err)
	}
	op, ok := doc.Find(r.Method, r.URL)
	if !ok || w.Code == http.StatusNoContent || w.Body.Len() == 0 {
		if ok && w.Code != http.StatusNoContent && w.Code != http.StatusCreated {
			t.Errorf("%s: got %d without a body", op, w.Code)
		}
		return
	}
	if err := doc.Answer(op, w.Code, w.Header().Get("Content-Type"), w.Body.Bytes()); err != nil {
		t.Errorf("%s: %v: %s", op, err, w.Body)
	}
}

type response struct {
	status int
	header http.Header
}

// send runs one request; headers are "Name: value".
func send(t *testing.T, h http.Handler, method, path, body string, headers ...string) (response, string) {
	t.Helper()
	req := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body))
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ": ")
		req.Header.Add(name, value)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, req)
	checkDocumented(t, req, w)
	return response{w.Code, w.Header()}, w.Body.String()
}

const (
	tenantA = "X-Tenant-Id: tenant-a"
	tenantB = "X-Tenant-Id: tenant-b"
)

// problem is a decoded error response.
type problem struct {
	Status     int    `json:"status"`
	Code       string `json:"code"`
	Field      string `json:"field"`
	Retryable  bool   `json:"retryable"`
	MayHaveRun bool   `json:"mayHaveRun"`
}

func readProblem(t *testing.T, resp response, body string) problem {
	t.Helper()
	var p problem
	if err := json.Unmarshal([]byte(body), &p); err != nil || resp.header.Get("Content-Type") != "application/problem+json" {
		t.Fatalf("got %d %s %q, want problem+json", resp.status, resp.header.Get("Content-Type"), body)
	}
	if p.Status != resp.status {
		t.Errorf("status in the body: got %d, want %d", p.Status, resp.status)
	}
	return p
}

func TestBadRequestsAreRefused(t *testing.T) {
	const (
		deposit  = "/accounts/42/deposit"
		withdraw = "/accounts/42/withdraw"
		refund   = "/accounts/42/refund"
		lines    = "/accounts/42/transactions"
		key      = "Idempotency-Key: k"
	)
	good := []string{tenantA, key}
	operator := []string{tenantA, "Authorization: Bearer operator"}
	tests := []struct {
		name, method, path, body string
		headers                  []string
		status                   int
		code, field              string
	}{
		{"no tenant", "GET", "/accounts/42", "", nil, 400, "unknown-tenant", "X-Tenant-Id"},
		{"unknown tenant", "POST", deposit, `{"amount":1}`, []string{"X-Tenant-Id: tenant-c", key}, 400, "unknown-tenant", "X-Tenant-Id"},
		{"tenant in another case", "GET", "/accounts/42", "", []string{"X-Tenant-Id: Tenant-A"}, 400, "unknown-tenant", "X-Tenant-Id"},

		{"two tenants", "GET", "/accounts/42", "", []string{tenantA, tenantB}, 400, "unknown-tenant", "X-Tenant-Id"},

		{"fraction in the query", "POST", deposit + "?amount=1.5", "", good, 422, "field-type", "amount"},
		{"sign in the query", "POST", deposit + "?amount=%2B1", "", good, 422, "field-type", "amount"},
		{"exponent in the query", "POST", deposit + "?amount=1e3", "", good, 422, "field-type", "amount"},
		{"hexadecimal in the query", "POST", deposit + "?amount=0x10", "", good, 422, "field-type", "amount"},
		{"no amount in the query", "POST", deposit + "?amount=", "", good, 422, "field-type", "amount"},
		{"negative in the query", "POST", deposit + "?amount=-1", "", good, 422, "amount-out-of-range", "amount"},
		{"more than 64 bits in the query", "POST", deposit + "?amount=18446744073709551617", "", good, 422, "amount-out-of-range", "amount"},
		{"two amounts", "POST", deposit + "?amount=1&amount=2", "", good, 422, "field-twice", "amount"},
		{"another amount in the body", "POST", deposit + "?amount=1", `{"amount":2}`, good, 422, "field-twice", "amount"},
		{"a query that is not escaped", "POST", deposit + "?amount=%zz", `{"amount":2}`, good, 400, "query", ""},
		{"bad UTF-8", "POST", deposit, "{\"amount\":1,\"\xff\":1}", good, 400, "body-not-utf8", ""},

		{"refund without a withdrawal", "PUT", refund, `{"amount":1}`, good, 422, "field-missing", "withdrawalTransactionId"},
		{"refund of a withdrawal without a name", "PUT", refund, `{"amount":1,"withdrawalTransactionId":""}`, good, 422, "transaction-id", "withdrawalTransactionId"},
		{"refund without an amount", "PUT", refund, `{"withdrawalTransactionId":"w"}`, good, 422, "field-missing", "amount"},
		{"refund without a key", "PUT", refund, `{"amount":1,"withdrawalTransactionId":"w"}`, []string{tenantA}, 422, "idempotency-key", "Idempotency-Key"},

		{"statement of no lines", "GET", lines + "?limit=0", "", []string{tenantA}, 422, "limit-out-of-range", "limit"},
		{"statement of too many lines", "GET", lines + "?limit=1001", "", []string{tenantA}, 422, "limit-out-of-range", "limit"},
		{"statement after a negative line", "GET", lines + "?after=-1", "", []string{tenantA}, 422, "parameter", "after"},
		{"statement after a line of 70 digits", "GET", lines + "?after=" + strings.Repeat("9", 70), "", []string{tenantA}, 422, "parameter", "after"},
		{"statement with another parameter", "GET", lines + "?offset=0", "", []string{tenantA}, 422, "parameter", "offset"},
		{"statement that is perhaps consistent", "GET", lines + "?consistent=maybe", "", []string{tenantA}, 422, "parameter", "consistent"},
		{"statement with two limits", "GET", lines + "?limit=1&limit=1", "", []string{tenantA}, 422, "field-twice", "limit"},

		{"no such transaction", "GET", lines + "/none", "", []string{tenantA}, 404, "no-such-transaction", ""},
		{"transaction of bad UTF-8", "GET", lines + "/%ff", "", []string{tenantA}, 422, "transaction-id", ""},
		{"comment on nothing", "PUT", lines + "/none/comment", `{"comment":"x"}`, []string{tenantA}, 404, "no-such-transaction", ""},
		{"no comment to delete", "DELETE", lines + "/none/comment", "", []string{tenantA}, 404, "no-such-transaction", ""},
		{"comment without text", "PUT", lines + "/k/comment", `{"comment":""}`, []string{tenantA}, 422, "comment-not-valid", "comment"},
		{"comment of 501 characters", "PUT", lines + "/k/comment", `{"comment":"` + strings.Repeat("x", 501) + `"}`, []string{tenantA}, 422, "comment-not-valid", "comment"},
		{"comment with a control character", "PUT", lines + "/k/comment", `{"comment":"a\u0007"}`, []string{tenantA}, 422, "comment-not-valid", "comment"},
		{"comment in bad UTF-8", "PUT", lines + "/k/comment", "{\"comment\":\"\xff\"}", []string{tenantA}, 400, "body-not-utf8", ""},

		{"remittance without a source", "PUT", "/remittance/r?destinationAccountNo=2&amount=1", "", []string{tenantA}, 422, "field-missing", "sourceAccountNo"},
		{"remittance to nobody", "PUT", "/remittance/r", `{"sourceAccountNo":"1","amount":1}`, []string{tenantA}, 422, "field-missing", "destinationAccountNo"},
		{"remittance to no account number", "PUT", "/remittance/r", `{"sourceAccountNo":"1","destinationAccountNo":"a/b","amount":1}`, []string{tenantA}, 422, "account-number", "destinationAccountNo"},
		{"remittance of a fraction", "PUT", "/remittance/r", `{"sourceAccountNo":"1","destinationAccountNo":"2","amount":0.5}`, []string{tenantA}, 422, "field-type", "amount"},
		{"remittance of a negative amount", "PUT", "/remittance/r", `{"sourceAccountNo":"1","destinationAccountNo":"2","amount":-5}`, []string{tenantA}, 422, "amount-out-of-range", "amount"},
		{"remittance with an id of 65 letters", "PUT", "/remittance/" + strings.Repeat("r", 65), `{}`, []string{tenantA}, 422, "remittance-id", ""},
		{"remittance of an unknown tenant", "PUT", "/remittance/r", `{}`, []string{"X-Tenant-Id: x"}, 400, "unknown-tenant", "X-Tenant-Id"},
		{"remittance that is refused", "PUT", "/remittance/short", `{"sourceAccountNo":"1","destinationAccountNo":"2","amount":5}`, []string{tenantA}, 400, "short-balance", ""},
		{"no such remittance", "GET", "/remittance/none", "", []string{tenantA}, 404, "no-such-remittance", ""},
		{"resolved by nobody", "POST", "/remittance/r/resolve", `{"action":"retry"}`, []string{tenantA}, 401, "operators-only", "Authorization"},
		{"resolved in another way", "POST", "/remittance/r/resolve", `{"action":"delete"}`, operator, 422, "action", "action"},
		{"resolved in no way", "POST", "/remittance/r/resolve", `{"note":"x"}`, operator, 422, "field-missing", "action"},
		{"closed without a word", "POST", "/remittance/r/resolve", `{"action":"close"}`, operator, 422, "note", "note"},
		{"resolved although there is none", "POST", "/remittance/r/resolve", `{"action":"retry"}`, operator, 404, "no-such-remittance", ""},

		{"fraction", "POST", deposit, `{"amount":1.5}`, good, 422, "field-type", "amount"},
		{"text", "POST", deposit, `{"amount":"1"}`, good, 422, "field-type", "amount"},
		{"boolean", "POST", deposit, `{"amount":true}`, good, 422, "field-type", "amount"},
		{"fraction with an exponent", "POST", deposit, `{"amount":15e-1}`, good, 422, "field-type", "amount"},
		{"fraction that a float64 would lose", "POST", deposit, `{"amount":100.00000000000000001}`, good, 422, "field-type", "amount"},
		{"exponent out of range", "POST", deposit, `{"amount":1e8}`, good, 422, "amount-out-of-range", "amount"},
		{"more than 64 bits", "POST", deposit, `{"amount":18446744073709551617}`, good, 422, "field-type", "amount"},
		{"a thousand digits", "POST", deposit, `{"amount":` + strings.Repeat("9", 1000) + `}`, good, 422, "field-type", "amount"},
		{"zero", "POST", deposit, `{"amount":0}`, good, 422, "amount-out-of-range", "amount"},
		{"negative deposit", "POST", deposit, `{"amount":-1}`, good, 422, "amount-out-of-range", "amount"},
		{"negative withdrawal", "POST", withdraw, `{"amount":-100}`, good, 422, "amount-out-of-range", "amount"},
		{"over the bound", "POST", deposit, `{"amount":10000001}`, good, 422, "amount-out-of-range", "amount"},
		{"huge", "POST", deposit, `{"amount":9223372036854775807}`, good, 422, "amount-out-of-range", "amount"},
		{"null amount", "POST", deposit, `{"amount":null}`, good, 422, "field-missing", "amount"},
		{"no amount", "POST", deposit, `{}`, good, 422, "field-missing", "amount"},
		{"unknown field", "POST", deposit, `{"amount":1,"currency":"EUR"}`, good, 422, "field-unknown", "currency"},
		{"mistyped field", "POST", deposit, `{"amuont":1}`, good, 422, "field-unknown", "amuont"},
		{"half an emoji", "PUT", lines + "/k/comment", `{"comment":"rent \ud83d"}`, []string{tenantA}, 400, "body-not-utf8", ""},
		{"parameter in capitals", "POST", deposit + "?Amount=5", "", good, 422, "field-unknown", "Amount"},
		{"parameter in capitals with a body", "POST", deposit + "?AMOUNT=5", "{}", good, 422, "field-unknown", "AMOUNT"},
		{"key in capitals", "POST", deposit + "?transactionID=k", `{"amount":1}`, []string{tenantA}, 422, "field-unknown", "transactionID"},
		{"mistyped account", "PUT", "/remittance/r?sourceAccountNr=1&destinationAccountNo=2&amount=1", "", []string{tenantA}, 422, "field-unknown", "sourceAccountNr"},
		{"limit in capitals", "GET", lines + "?Limit=5", "", []string{tenantA}, 422, "parameter", "Limit"},
		{"amount twice", "POST", deposit, `{"amount":1,"amount":2}`, good, 422, "field-twice", "amount"},
		{"list", "POST", deposit, `[1]`, good, 422, "field-type", ""},
		{"two values", "POST", deposit, `{"amount":1}{"amount":2}`, good, 422, "body-trailing", ""},
		{"not JSON", "POST", deposit, `amount=1`, good, 400, "body-not-json", ""},
		{"no body", "POST", deposit, ``, good, 400, "body-empty", ""},
		{"body of 2 MiB", "POST", deposit, `{"amount":1` + strings.Repeat(" ", 2<<20) + `}`, good, 413, "body-too-large", ""},
		{"compressed", "POST", deposit, "\x1f\x8b", append([]string{"Content-Encoding: gzip"}, good...), 415, "content-encoding", "Content-Encoding"},
		{"form", "POST", deposit, `amount=1`, append([]string{"Content-Type: application/x-www-form-urlencoded"}, good...), 415, "content-type", "Content-Type"},

		{"no key", "POST", deposit, `{"amount":1}`, []string{tenantA}, 422, "idempotency-key", "Idempotency-Key"},
		{"empty key", "POST", deposit + "?transactionId=", `{"amount":1}`, []string{tenantA}, 422, "idempotency-key", "Idempotency-Key"},
		{"key of 10 kB", "POST", deposit, `{"amount":1}`, []string{tenantA, "Idempotency-Key: " + strings.Repeat("k", 10_000)}, 422, "idempotency-key", "Idempotency-Key"},
		{"two keys that differ", "POST", deposit + "?transactionId=other", `{"amount":1}`, good, 422, "idempotency-key", "Idempotency-Key"},

		{"account number with a dot", "GET", "/accounts/4.2", "", []string{tenantA}, 422, "account-number", ""},
		{"account number with a slash", "GET", "/accounts/4%2F2", "", []string{tenantA}, 422, "account-number", ""},
		{"account number with a line end", "GET", "/accounts/42%0A", "", []string{tenantA}, 422, "account-number", ""},
		{"account number too long", "POST", "/accounts/" + strings.Repeat("1", 65) + "/deposit", `{"amount":1}`, good, 422, "account-number", ""},
		{"account number in Arabic digits", "GET", "/accounts/%D9%A4%D9%A2", "", []string{tenantA}, 422, "account-number", ""},

		{"unknown route", "GET", "/account/42", "", []string{tenantA}, 404, "no-such-route", ""},
		{"unknown command", "POST", "/accounts/42/close", `{"amount":1}`, good, 404, "no-such-route", ""},
		{"GET of a command", "GET", deposit, "", good, 405, "method-not-allowed", ""},
		{"DELETE of an account", "DELETE", "/accounts/42", "", good, 405, "method-not-allowed", ""},

		{"withdraw more than there is", "POST", withdraw, `{"amount":1}`, good, 400, "short-balance", ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			f := newFake()
			resp, body := send(t, newAPI(t, f), tt.method, tt.path, tt.body, tt.headers...)
			got := readProblem(t, resp, body)
			want := problem{Status: tt.status, Code: tt.code, Field: tt.field}
			if tt.method != "GET" && (tt.code == "no-such-route" || tt.code == "method-not-allowed") {
				want.MayHaveRun = true // another release may have had the route, and the request has a key
			}
			if got != want {
				t.Errorf("got %+v (%s), want %+v", got, body, want)
			}
			if len(f.accounts) > 0 {
				t.Errorf("accounts afterwards: got %v, want none touched", f.accounts)
			}
		})
	}
}

// Libraries and editors may encode a valid request in different ways.
func TestEquivalentRequestFormats(t *testing.T) {
	h := newAPI(t, newFake())
	for _, s := range []struct {
		name, method, path, body string
		status                   int
		want                     string // in the answer
	}{
		{"a saved file", "POST", "/accounts/42/deposit?transactionId=k", "\xef\xbb\xbf{\"amount\": 5}\r\n", 200, `"balance":5`},
		{"an escaped account number", "GET", "/accounts/%34%32", "", 200, `"accountNo":"42","balance":5`},
		{"an escaped transfer", "PUT", "/remittance/%72%2D1", `{"sourceAccountNo":"1","destinationAccountNo":"2","amount":5}`, 200, ""},
		{"the longest comment, escaped", "PUT", "/accounts/42/transactions/k/comment", `{"comment":"` + strings.Repeat(`\ud83d\ude00`, bank.MaxComment) + `"}`, 201, ""},
		{"a parameter more than the bank knows", "POST", "/accounts/42/deposit?transactionId=k&amount=5&Amount=7&utm_source=mail", "", 200, `"balance":5`},
		{"a decimal point", "POST", "/accounts/7/deposit?transactionId=a", `{"amount": 100.0}`, 200, `"balance":100,`},
		{"an exponent in a saved file", "POST", "/accounts/7/withdraw?transactionId=b&amount=10", "\xef\xbb\xbf{\"amount\": 1e1}", 200, `"balance":90,`},
		{"a transfer with a decimal point", "PUT", "/remittance/r2", `{"sourceAccountNo":"1","destinationAccountNo":"2","amount":5.00}`, 200, `"amount":5,`},
		{"HEAD", "HEAD", "/accounts/42", "", 200, ""},
		{"HEAD of the page", "HEAD", "/", "", 200, ""},
	} {
		t.Run(s.name, func(t *testing.T) {
			resp, body := send(t, h, s.method, s.path, s.body, tenantA)
			if resp.status != s.status || !strings.Contains(body, s.want) {
				t.Errorf("got %d %s, want %d with %s", resp.status, body, s.status, s.want)
			}
		})
	}
}

func TestWrongPortSuggestsCorrectPort(t *testing.T) {
	f := newFake()
	routes, err := New(Config{Bank: f, Remittances: f, Tenant: func(context.Context, string) bool { return true }, Management: "9102"})
	if err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{"/cluster/members": "This is the API port. Management is on port 9102.", "/ready": "Management is on port 9102", "/clusters": "/openapi.json"} {
		if resp, body := send(t, routes(nil), "GET", path, ""); resp.status != http.StatusNotFound || !strings.Contains(body, want) {
			t.Errorf("%s: got %d %s, want %q", path, resp.status, body, want)
		}
	}
}

func TestOtherMethodsAreTold(t *testing.T) {
	resp, _ := send(t, newAPI(t, newFake()), "PUT", "/accounts/42/deposit", "", tenantA)
	if got := resp.header.Get("Allow"); got != "POST" {
		t.Errorf("Allow: got %q, want POST", got)
	}
}

func TestRefusalsOfTheBank(t *testing.T) {
	h := newAPI(t, newFake())
	fill, body := send(t, h, "POST", "/accounts/1/deposit", `{"amount":10000000}`, tenantA, "Idempotency-Key: fill")
	if fill.status != http.StatusOK {
		t.Fatalf("got %d %s", fill.status, body)
	}

	resp, body := send(t, h, "POST", "/accounts/1/deposit", `{"amount":1}`, tenantA, "Idempotency-Key: more")
	if got, want := readProblem(t, resp, body), (problem{Status: 400, Code: "excess-balance"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	resp, body = send(t, h, "POST", "/accounts/1/deposit", `{"amount":2}`, tenantA, "Idempotency-Key: fill")
	if got, want := readProblem(t, resp, body), (problem{Status: 409, Code: "idempotency-key-reused", Field: "Idempotency-Key"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}

	// Another command under the same key is another payload too.
	resp, body = send(t, h, "POST", "/accounts/1/withdraw", `{"amount":10000000}`, tenantA, "Idempotency-Key: fill")
	if got := readProblem(t, resp, body); got.Status != 409 {
		t.Errorf("got %+v, want 409", got)
	}
}

func TestErrorsIncludeRetryAdvice(t *testing.T) {
	tests := []struct {
		code sharding.Code
		want problem
	}{
		{sharding.Unavailable, problem{Status: 503, Code: "unavailable", Retryable: true}},
		{sharding.Overloaded, problem{Status: 429, Code: "overloaded", Retryable: true}},
		{sharding.Stopped, problem{Status: 503, Code: "stopped", Retryable: true}},
		{sharding.UnknownType, problem{Status: 503, Code: "unknown-type", Retryable: true}},
		{sharding.UnknownMethod, problem{Status: 503, Code: "unknown-method", Retryable: true}},
		{sharding.Timeout, problem{Status: 503, Code: "timeout", Retryable: true, MayHaveRun: true}},
		{sharding.Lost, problem{Status: 503, Code: "lost", Retryable: true, MayHaveRun: true}},
		{sharding.Failed, problem{Status: 500, Code: "internal", Retryable: true, MayHaveRun: true}},
		{sharding.Malformed, problem{Status: 422, Code: "malformed"}},
		{sharding.TooLarge, problem{Status: 413, Code: "body-too-large"}},
		{"from-a-newer-version", problem{Status: 500, Code: "internal", Retryable: true, MayHaveRun: true}},
	}
	for _, tt := range tests {
		t.Run(string(tt.code), func(t *testing.T) {
			f := newFake()
			f.fail = &sharding.Error{Code: tt.code, Type: "account", ID: "tenant-a/1", Err: errors.New("secret detail")}
			resp, body := send(t, newAPI(t, f), "POST", "/accounts/1/deposit", `{"amount":1}`, tenantA, "Idempotency-Key: k")
			if got := readProblem(t, resp, body); got != tt.want {
				t.Errorf("got %+v, want %+v", got, tt.want)
			}
			if got := resp.header.Get("Retry-After"); (tt.want.Status == 503 || tt.want.Status == 429) != (got != "") {
				t.Errorf("Retry-After with %d: got %q", tt.want.Status, got)
			}
			if strings.Contains(body, "secret") {
				t.Errorf("body: got %s, want no inner detail", body)
			}
		})
	}

	t.Run("an error of another package", func(t *testing.T) {
		f := newFake()
		f.fail = errors.New("unexpected")
		resp, body := send(t, newAPI(t, f), "GET", "/accounts/1", "", tenantA)
		if got, want := readProblem(t, resp, body), (problem{Status: 500, Code: "internal", Retryable: true}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestRequestFinishesWithinTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		f.hang = true
		resp, body := send(t, newAPI(t, f), "GET", "/accounts/1", "", tenantA)
		if got := readProblem(t, resp, body); got.Status != 503 || got.Code != "timeout" {
			t.Errorf("got %+v, want 503 timeout", got)
		}
	})
}

func TestNewRefusesAnIncompleteConfiguration(t *testing.T) {
	_, err := New(Config{Timeout: -1})
	for _, want := range []string{"Bank and Remittances are required", "Tenant is required", "Timeout is -1ns"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q in it", err, want)
		}
	}
}

// The Mux escapes a percent sign in a tenant, but the IDs of stored accounts do not.
func TestTenantWithPercentSign(t *testing.T) {
	f := newFake()
	if _, err := f.Deposit(t.Context(), "a%b", "1", "k", 5); err != nil {
		t.Fatal(err)
	}
	if _, body := send(t, newAPI(t, f), "GET", "/accounts/1", "", TenantHeader+": a%b"); !strings.Contains(body, `"balance":5,`) {
		t.Errorf("got %s, want a balance of 5", body)
	}
}
