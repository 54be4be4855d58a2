package experiment

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/cmd/chaos/internal/httpfile"
	"github.com/holdfast-go/holdfast/internal/dev/chaos"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/check"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
)

// requestTimeout limits one attempt. A route may take 10 s to start a workflow, and then wait as long for its result.
const requestTimeout = 30 * time.Second

// anyNode selects a random endpoint for a request.
const anyNode = -1

// timeoutText matches the timeouts that handlers report with status 500.
var timeoutText = regexp.MustCompile(`deadline exceeded|timed out|database is locked`)

// exchange is one attempt to send a request.
type exchange struct {
	// Record is written to the report, so it has neither the URL nor a body.
	load.Record

	request  *httpfile.Request
	response httpfile.Message
	// pending is set if the response describes an unfinished workflow.
	pending bool
	// timeout is set if a slow machine could have caused the failure.
	timeout bool
	// mayHaveRun is set if an error response states that the request may have changed something.
	mayHaveRun bool
	// history belongs to the session that has first sent the request, if any.
	history *history
}

// isFinal reports whether the response describes the service's data, as opposed to a temporary condition.
func (e *exchange) isFinal() bool {
	return e.Good() && !e.pending && e.Status != http.StatusTooManyRequests
}

func (e *exchange) describeResponse() string {
	if e.Status == 0 {
		return "no response: " + e.Error
	}
	return strings.TrimSpace(fmt.Sprintf("%d %s", e.Status, e.response.Body))
}

func (e *exchange) newViolation(rule check.Rule, expected string) *violationError {
	return &violationError{
		rule: rule, request: e.request, node: e.By, expected: expected, actual: e.describeResponse(),
		from: e.Sent, timeout: e.timeout, history: e.history,
	}
}

func formatURL(e chaos.Endpoint) string {
	address := strings.TrimRight(strings.TrimSpace(e.Addr), "/")
	if !strings.Contains(address, "://") {
		return "http://" + address
	}
	return address
}

// sendRequest sends a request once, to the endpoint with the given index or to anyNode. It returns an error only if the
// run must stop.
func (r *run) sendRequest(ctx context.Context, q *httpfile.Request, node int) (*exchange, error) {
	e := &exchange{request: q, Record: load.Record{Kind: load.Kind(q.Method), Account: fmt.Sprintf("line %d", q.Line), Class: load.Failed}}
	e.N = int(r.attempts.Add(1))
	e.Sent = r.now()
	e.Due = e.Sent

	err := r.roundTrip(ctx, e, node)
	e.Done = r.now()
	if err != nil {
		e.classifyError(err)
	} else {
		e.classifyResponse()
	}

	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if len(e.response.Body) > httpfile.MaxSize {
		return nil, fmt.Errorf("the response to line %d exceeds 1 MiB", q.Line)
	}
	return e, nil
}

// sendLoad is like sendRequest, but records the attempt as a part of the load, and in its session's history.
func (r *run) sendLoad(ctx context.Context, q *httpfile.Request, h *history) (*exchange, error) {
	r.mu.Lock()
	r.inFlight[q] = r.now()
	r.mu.Unlock()

	e, err := r.sendRequest(ctx, q, anyNode)

	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.inFlight, q)
	if err != nil {
		return nil, err
	}

	e.history = h
	h.addAttempt(e)
	r.records = append(r.records, e.Record)
	if !q.IsRead() {
		r.recordWrite(e)
	}
	if e.Good() {
		return e, nil
	}

	// No request may fail during a planned change, such as a rolling update, so a failure stops the run immediately. The
	// exception is a timeout, which an overloaded machine or a crashed node may explain. It is only retained here, and
	// findFailure returns it after the change, when that evidence has arrived.
	current := r.phases[len(r.phases)-1]
	sentInPlannedChange := current.planned && e.Sent >= current.from
	if sentInPlannedChange && !e.timeout {
		r.fail(e.newViolation(check.NoneFailed, expectedInChange))
	}
	return e, r.retainExchange(&r.failures, e)
}

func (r *run) roundTrip(ctx context.Context, e *exchange, node int) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	endpoints, err := r.Target.Endpoints(ctx)
	if len(endpoints) == 0 {
		return cmp.Or(err, errors.New("no node is ready"))
	}

	// Without randomness, each line of a file could always go to the same node.
	r.mu.Lock()
	if node == anyNode {
		node = r.random.IntN(len(endpoints))
	}
	to := endpoints[node%len(endpoints)] // a node may have exited
	e.KeepAlive = r.random.IntN(2) == 0
	r.mu.Unlock()

	q := e.request
	req, err := http.NewRequestWithContext(ctx, q.Method, formatURL(to)+q.Path, strings.NewReader(q.Body))
	if err != nil {
		return err
	}

	req.Header, req.Host = q.Header, q.Header.Get("Host")
	req.GetBody = nil // the transport must not hide a failure by sending the body again
	e.By, e.Class = cmp.Or(to.Task, req.URL.Host), load.Unknown

	transport := r.closing
	if e.KeepAlive {
		transport = r.keeping
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read

	body, err := io.ReadAll(io.LimitReader(resp.Body, httpfile.MaxSize+1))
	if err == nil {
		e.Status, e.response = resp.StatusCode, httpfile.Message{Header: resp.Header, Body: string(body)}
	}
	return err
}

func (e *exchange) classifyError(err error) {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err // without addresses, so that the report can count equal errors
		if op.Op == "dial" {
			e.Class = load.Failed
		}
	}

	// Even a refused connection can be due to a delay, because a stopping node waits for clients only briefly.
	e.Error, e.timeout = err.Error(), true
}

func (e *exchange) classifyResponse() {
	var body struct {
		Code, Stage string
		Retryable   bool
		MayHaveRun  *bool
	}
	_ = json.Unmarshal([]byte(e.response.Body), &body) // any body is allowed

	listed := slices.Contains(e.request.Statuses, e.Status)
	if e.Status/100 == 2 {
		e.Class, e.pending = load.OK, e.Status == http.StatusAccepted && body.Stage != "" && !listed
		return
	}

	e.Error = fmt.Sprintf("status %d", e.Status)
	e.mayHaveRun = body.MayHaveRun != nil && *body.MayHaveRun
	e.timeout = body.Retryable || timeoutText.MatchString(e.response.Body) ||
		slices.Contains([]int{http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}, e.Status)
	switch {
	case listed || (e.Status < 500 && !e.timeout):
		e.Class = load.Refused
	case body.MayHaveRun != nil && !*body.MayHaveRun:
		e.Class = load.Failed
	}

	if body.Code == "unknown-method" { // it is retryable, but only a difference between two builds causes it
		e.timeout = false
	}
}
