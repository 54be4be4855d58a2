package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/cmd/internal/demotest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// These tests are named after bugs in the sample bank that this demo is modeled on. They test one complete
// node through its HTTP interface.

// office is a bank on one node.
type office struct {
	t       *testing.T
	handler http.Handler
	tenant  string
}

// newOffice starts a bank on a SQLite file of its own.
func newOffice(t *testing.T, flags ...string) *office {
	t.Helper()
	handler := make(chan http.Handler, 1)
	p := program()
	p.Config.ProbeInterval = 10 * time.Millisecond
	setUp := p.Setup
	p.Setup = func(ctx context.Context, env *app.Env) error {
		err := setUp(ctx, env)
		routes := env.Config.HTTP.Handler
		env.Config.HTTP.Handler = func(n *holdfast.Node) http.Handler {
			h := routes(n)
			handler <- h
			return h
		}
		return err
	}
	addrs := porttest.Addrs(t, 3)
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		ended <- demotest.Run(ctx, p, io.Discard, append([]string{
			"serve", "--data=" + t.TempDir(), "--advertise=127.0.0.1", "--drain-idle=1ms", "--stable-margin=1ms",
			"--api-addr=" + addrs[0], "--management-addr=" + addrs[1], "--cluster-addr=" + addrs[2],
		}, flags...)...)
	}()
	select {
	case err := <-ended:
		stop()
		t.Fatalf("the bank did not start: %v", err)
		return nil
	case h := <-handler:
		t.Cleanup(func() {
			stop()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		})
		return &office{t: t, handler: h, tenant: "tenant-a"}
	}
}

// reply holds the response fields that tests check.
type reply struct {
	Status     int    `json:"-"`
	Balance    int64  `json:"balance"`
	Sequence   uint64 `json:"sequence"`
	Code       string `json:"code"`
	Retryable  bool   `json:"retryable"`
	MayHaveRun bool   `json:"mayHaveRun"`
	Comment    string `json:"comment"`
	Amount     int64  `json:"amount"`
	Next       string `json:"next"`
	More       bool   `json:"more"`
	Lines      []struct {
		Sequence uint64 `json:"sequence"`
		ID       string `json:"transactionId"`
		Amount   int64  `json:"amount"`
		Comment  string `json:"comment"`
	} `json:"transactions"`
	Overdue  bool  `json:"overdue"`
	InFlight int64 `json:"inFlight"`
}

func (o *office) send(method, path, body string) reply {
	o.t.Helper()
	req := httptest.NewRequestWithContext(o.t.Context(), method, path, strings.NewReader(body))
	req.Header.Set("X-Tenant-Id", o.tenant)
	w := httptest.NewRecorder()
	o.handler.ServeHTTP(w, req)
	out := reply{}
	if w.Body.Len() > 0 {
		if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil {
			o.t.Fatalf("%s %s: %d %s: %v", method, path, w.Code, w.Body, err)
		}
	}
	out.Status = w.Code
	return out
}

// complete repeats a request while the bank responds with 202, which it does if a remittance takes long.
func (o *office) complete(method, path, body string) (r reply) {
	o.t.Helper()
	waittest.Until(o.t, "the result of "+path, func() bool {
		r = o.send(method, path, body)
		return r.Status != http.StatusAccepted
	})
	return r
}

func (o *office) move(what, account, key string, amount int64) reply {
	o.t.Helper()
	return o.send("POST", fmt.Sprintf("/accounts/%s/%s?transactionId=%s&amount=%d", account, what, key, amount), "")
}

func TestRetryAfterManyTransactions(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	o := newOffice(t)
	o.move("deposit", "1", "first", 100)
	for i := range 200 {
		o.move("deposit", "1", fmt.Sprint("k", i), 1)
	}
	o.move("deposit", "1", "first", 100)
	if got := o.send("GET", "/accounts/1", ""); got.Balance != 300 || got.Sequence != 201 {
		t.Errorf("got %+v, want a balance of 300 after 201 postings", got)
	}
}

func TestRetryReturnsOriginalResult(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	o := newOffice(t)
	first := o.move("deposit", "1", "first", 100)
	o.move("deposit", "1", "second", 50)
	if again := o.move("deposit", "1", "first", 100); again.Status != http.StatusOK || again.Balance != 100 || again.Sequence != first.Sequence {
		t.Errorf("got %+v, want the first answer, %+v", again, first)
	}
}

func TestSameIDWithOtherAmount(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	o := newOffice(t)
	o.move("deposit", "1", "k", 100)
	got := o.move("deposit", "1", "k", 101)
	if got.Status != http.StatusConflict || got.Code != "idempotency-key-reused" || got.Retryable || got.MayHaveRun {
		t.Errorf("got %+v, want 409, not retryable, not run", got)
	}
	if now := o.send("GET", "/accounts/1", ""); now.Balance != 100 {
		t.Errorf("balance: got %d, want 100", now.Balance)
	}
}

func TestSameIDWithOtherCommand(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	o := newOffice(t)
	o.move("deposit", "1", "k", 100)
	o.move("withdraw", "1", "w", 10)
	for what, got := range map[string]reply{
		"withdrawal": o.move("withdraw", "1", "k", 100),
		"refund":     o.send("PUT", "/accounts/1/refund?transactionId=k&withdrawalTransactionId=w&amount=10", ""),
	} {
		if got.Status != http.StatusConflict || got.Retryable {
			t.Errorf("%s: got %+v, want 409 and not to be tried again", what, got)
		}
	}
}

func TestAmountLimits(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	o := newOffice(t)
	o.move("deposit", "1", "k", 100)
	for _, amount := range []string{
		"0", "-1", "-100", "-2147483648", "2147483648", "4294967297", "9223372036854775807", "-9223372036854775808",
		"9223372036854775808", "18446744073709551617", "1.5", "1e2", "NaN", "10000001", "", "%2B5",
	} {
		for _, what := range []string{"deposit", "withdraw"} {
			got := o.send("POST", fmt.Sprintf("/accounts/1/%s?transactionId=bad&amount=%s", what, amount), "")
			if got.Status != http.StatusUnprocessableEntity || got.MayHaveRun {
				t.Errorf("%s of %q: got %+v, want 422, not run", what, amount, got)
			}
		}
	}

	if now := o.send("GET", "/accounts/1", ""); now.Balance != 100 || now.Sequence != 1 {
		t.Errorf("afterwards: got %+v, want it untouched", now)
	}
}

func TestSameIDInOtherAccount(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	o := newOffice(t)
	for i, no := range []string{"1", "2"} {
		o.move("deposit", no, "same", int64(10*(i+1)))
		o.send("PUT", "/accounts/"+no+"/transactions/same/comment", fmt.Sprintf(`{"comment":"of %s"}`, no))
	}
	for i, no := range []string{"1", "2"} {
		for _, consistent := range []string{"true", "false"} {
			got := o.statement(no, consistent, 1)
			if len(got.Lines) != 1 || got.Lines[0].Amount != int64(10*(i+1)) || got.Lines[0].Comment != "of "+no {
				t.Errorf("account %s, consistent %s: got %+v, want its own line and comment", no, consistent, got.Lines)
			}
		}
	}
}

// statement reads the first page. For the view, it waits until the view has caught up and has the expected
// lines.
func (o *office) statement(account, consistent string, lines int) reply {
	o.t.Helper()
	deadline := time.Now().Add(waittest.Limit(o.t))
	for {
		got := o.send("GET", "/accounts/"+account+"/transactions?consistent="+consistent, "")
		full := len(got.Lines) >= lines
		for _, l := range got.Lines {
			full = full && l.Comment != ""
		}
		if full || consistent == "true" || time.Now().After(deadline) {
			return got
		}
	}
}

func TestCommentBelongsToAccount(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	o := newOffice(t)
	for i := range 20 { // immediately after the deposit, even if the view lags
		key := fmt.Sprint("k", i)
		o.move("deposit", "1", key, 5)
		if got := o.send("PUT", "/accounts/1/transactions/"+key+"/comment", `{"comment":"mine"}`); got.Status != http.StatusCreated {
			t.Fatalf("comment at once: got %+v, want 201", got)
		}
	}

	for _, method := range []string{"PUT", "DELETE"} {
		if got := o.send(method, "/accounts/2/transactions/k1/comment", `{"comment":"theirs"}`); got.Status != http.StatusNotFound {
			t.Errorf("%s by way of another account: got %+v, want 404", method, got)
		}
	}

	if got := o.send("GET", "/accounts/1/transactions/k1", ""); got.Comment != "mine" {
		t.Errorf("got %+v, want the comment as it was", got)
	}
}

func TestStatementOrderIsStable(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	o := newOffice(t)
	var ids []string
	for i := range 30 { // all within a second or two
		ids = append(ids, fmt.Sprint("k", i))
		o.move("deposit", "1", ids[i], 5)
	}

	for _, consistent := range []string{"true", "false"} {
		var got []string
		after, extra := "", 0
		deadline := time.Now().Add(waittest.Limit(t))
		for len(got) < len(ids) {
			page := o.send("GET", "/accounts/1/transactions?limit=4&consistent="+consistent+"&after="+after, "")
			for _, l := range page.Lines {
				if !strings.HasPrefix(l.ID, "later") {
					got = append(got, l.ID)
				}
			}
			after = page.Next
			if time.Now().After(deadline) {
				break
			}
			o.move("deposit", "1", fmt.Sprintf("later-%s-%d", consistent, extra), 1) // pages do not shift
			extra++
		}

		if strings.Join(got, " ") != strings.Join(ids, " ") {
			t.Errorf("consistent %s: got %v, want %v", consistent, got, ids)
		}
	}
}

func TestStuckRemittanceIsReported(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	o := newOffice(t, "--remittance-deadline=1ns", "--management-token=0123456789abcdef")
	o.move("deposit", "1", "k", 100)
	done := o.complete("PUT", "/remittance/r1?sourceAccountNo=1&destinationAccountNo=2&amount=40", "")
	if done.Status != http.StatusOK || !done.Overdue {
		t.Errorf("got %+v, want it done, and reported for its deadline", done)
	}
	if got := o.send("GET", "/remittance/r1", ""); got.Status != http.StatusOK || got.Amount != 40 || got.InFlight != 0 {
		t.Errorf("status: got %+v", got)
	}
	if got := o.send("GET", "/remittance/none", ""); got.Status != http.StatusNotFound {
		t.Errorf("status of none: got %+v, want 404", got)
	}
	if got := o.send("POST", "/remittance/r1/resolve", `{"action":"cancel"}`); got.Status != http.StatusUnauthorized {
		t.Errorf("an order of nobody: got %+v, want 401", got)
	}
}
