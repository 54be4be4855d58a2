package load

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/chaos"
)

// answer is what this program reads of all answers: those of accounts, of
// transfers, and problems.
type answer struct {
	Balance    int64  `json:"balance"`
	Sequence   uint64 `json:"sequence"`
	Code       string `json:"code"`
	MayHaveRun bool   `json:"mayHaveRun"`
}

// taskHeader names the task that answered, where a load balancer hides it.
const taskHeader = "X-Bank-Node"

// empty is a body without content. With it the transport does not send a request
// again by itself, which would hide failures.
type empty struct{ io.Reader }

func (empty) Close() error { return nil }

// sendOnce sends a request and notes what becomes of it.
func (l *Load) sendOnce(ctx context.Context, n int, due time.Duration, q request, keep bool, to chaos.Endpoint) Record {
	r := Record{N: n, Kind: q.kind, Account: q.account, To: q.to, Amount: q.amount, Key: q.key, Due: due, By: cmp.Or(to.Task, to.Addr), KeepAlive: keep, Again: q.again}
	if q.kind == Read {
		r.Amount = 0
	}
	ctx, cancel := context.WithTimeout(ctx, l.cfg.Timeout)
	defer cancel()

	var wrote, reused atomic.Bool
	req, err := l.request(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn:      func(i httptrace.GotConnInfo) { reused.Store(i.Reused) },
		WroteHeaders: func() { wrote.Store(true) },
	}), to.Addr, q)
	r.Sent = l.Now()
	if err != nil {
		r.Class, r.Error, r.Done = Failed, err.Error(), r.Sent
		return r
	}

	client := l.closing
	if keep {
		client = l.keeping
	}
	resp, err := client.Do(req)
	var text []byte
	if err == nil {
		text, err = io.ReadAll(io.LimitReader(resp.Body, maxReply))
		_ = resp.Body.Close()
	}

	r.Done, r.Reused = l.Now(), reused.Load()
	if err != nil {
		r.Class, r.Error = Unknown, kindOf(err)
		if !wrote.Load() {
			r.Class = Failed
		}
		return r
	}

	r.Status = resp.StatusCode
	r.By = cmp.Or(resp.Header.Get(taskHeader), r.By)
	l.classifyResponse(&r, text)
	return r
}

func (l *Load) request(ctx context.Context, addr string, q request) (*http.Request, error) {
	base := strings.TrimRight(strings.TrimSpace(addr), "/")
	if !strings.Contains(base, "://") {
		base = "http://" + base
	}

	method, url, body := http.MethodPost, fmt.Sprintf("%s/accounts/%s/%s", base, q.account, q.kind), fmt.Sprintf(`{"amount":%d}`, q.amount)
	switch q.kind {
	case Read:
		method, url, body = http.MethodGet, base+"/accounts/"+q.account, ""
	case Transfer:
		method, url = http.MethodPut, fmt.Sprintf("%s/remittance/%s?sourceAccountNo=%s&destinationAccountNo=%s&amount=%d", base, q.key, q.account, q.to, q.amount)
		body = ""
	case Deposit, Withdraw:
	}

	req, err := http.NewRequestWithContext(ctx, method, url, empty{strings.NewReader(body)})
	if err != nil {
		return nil, err
	}
	req.ContentLength = int64(len(body))
	req.Header.Set("X-Tenant-Id", l.cfg.Tenant)
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	if q.key != "" && q.kind != Transfer {
		req.Header.Set("Idempotency-Key", q.key)
	}
	return req, nil
}

// classifyResponse sets the outcome of r from the response's status and body.
func (l *Load) classifyResponse(r *Record, text []byte) {
	var a answer
	err := json.Unmarshal(text, &a)
	if r.Key != "" {
		r.Body = strings.TrimSpace(string(text))
	}

	switch {
	case err != nil:
		r.Class, r.Error = Unknown, fmt.Sprintf("status %d with a body that is not JSON", r.Status)
	case r.Status/100 == 2:
		r.Class, r.Sequence, r.Balance = OK, a.Sequence, a.Balance
	case r.Status/100 == 4 && r.Status != http.StatusTooManyRequests:
		r.Class, r.Error = Refused, fmt.Sprintf("%d %s", r.Status, a.Code)
	default:
		r.Class, r.Error = Failed, fmt.Sprintf("%d %s", r.Status, a.Code)
		if a.MayHaveRun {
			r.Class = Unknown
		}
	}
}

// kindOf sorts failures for reports.
func kindOf(err error) string {
	timeout, isNet := errors.AsType[net.Error](err)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return "connection reset"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, net.ErrClosed), strings.Contains(err.Error(), "server closed idle connection"):
		return "connection ended"
	case errors.Is(err, context.DeadlineExceeded), isNet && timeout.Timeout():
		return "timeout"
	}
	return err.Error()
}
