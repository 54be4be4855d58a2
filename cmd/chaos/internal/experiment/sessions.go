package experiment

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holdfast-go/holdfast/cmd/chaos/internal/httpfile"
	"github.com/holdfast-go/holdfast/internal/dev/chaos/load"
)

const (
	// sessionPatience is how long a request may take to get its expected response while faults are injected.
	sessionPatience = 90 * time.Second
	// maxSessions reduces the load if the service cannot keep up.
	maxSessions = 200
	// maxBurst limits the sessions that start simultaneously.
	maxBurst = 5
	// maxRetained limits the bytes that are kept for the audit.
	maxRetained = 1 << 30
)

// startLoad runs sessions in the background until r.finishLoad is called.
func (r *run) startLoad(ctx context.Context) {
	finish := make(chan struct{})
	var generator sync.WaitGroup
	generator.Go(func() { r.generateLoad(ctx, finish) })

	r.finishLoad = sync.OnceFunc(func() {
		close(finish)
		generator.Wait()
	})
}

// generateLoad starts sessions at the configured rate until finish is closed or ctx is done, and waits for them.
func (r *run) generateLoad(ctx context.Context, finish <-chan struct{}) {
	var sessions errgroup.Group
	sessions.SetLimit(maxSessions)
	defer sessions.Wait() //nolint:errcheck // errors stop the run

	// Evenly spaced sessions would rarely use an entity concurrently. The bursts are small enough to leave no fault
	// without load.
	burst := 1
	if r.File.HasSharedEntities() {
		burst = min(max(r.Rate/len(r.File.Templates), 2), maxBurst)
	}

	ticker := time.NewTicker(time.Duration(burst*len(r.File.Templates)) * time.Second / time.Duration(r.Rate))
	defer ticker.Stop()
	for {
		for range burst {
			sessions.TryGo(func() error {
				err := r.runSession(ctx, sessionPatience)
				if v, ok := errors.AsType[*violationError](err); !ok || !v.abandoned {
					r.fail(r.postponeTimeout(ctx, err))
				}
				return nil
			})
		}

		select {
		case <-ticker.C:
		case <-finish:
			return
		case <-ctx.Done():
			return
		}
	}
}

// runSession sends the requests of the file in order, and retains the exchanges that the audit repeats.
func (r *run) runSession(ctx context.Context, patience time.Duration) error {
	session := r.File.NewSession(r.Secrets.Add)
	finalReads := listFinalReads(r.File)
	h := &history{}

	var e *exchange
	for _, template := range r.File.Templates {
		q, err := session.Build(template)
		if err != nil {
			if e == nil {
				return err
			}
			v := e.newViolation(ruleExpected, "the values that the next request uses")
			v.actual, v.abandoned = err.Error(), e.Class == load.Refused
			return v
		}

		if err := r.prepareTotals(ctx, q); err != nil {
			return err
		}
		e, err = r.sendUntilExpected(ctx, q, h, patience)
		if err != nil {
			return err
		}

		session.Record(q, e.response)

		r.mu.Lock()
		if slices.Contains(finalReads, template) && e.Status != http.StatusTooManyRequests {
			err = r.retainExchange(&r.reads, e)
		} else if !q.IsRead() && hasKey(q) && e.Class == load.OK {
			err = r.retainExchange(&r.writes, e)
		}
		r.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return nil
}

// sendUntilExpected sends a request of a session, and repeats it while that is safe and its response is not as expected.
func (r *run) sendUntilExpected(ctx context.Context, q *httpfile.Request, h *history, patience time.Duration) (e *exchange, err error) {
	wasWrong := false
	err = r.retry(ctx, patience, func() (err error) {
		e, err = r.sendLoad(ctx, q, h)
		if err != nil {
			return err
		}

		err = e.verifyResponse()
		wasWrong = wasWrong || (err != nil && q.IsRead() && e.isFinal())
		return err
	})

	if wasWrong {
		r.lateReads.Add(1)
	}
	return e, err
}

// retainExchange appends e to a list. The caller must hold r.mu.
func (r *run) retainExchange(list *[]*exchange, e *exchange) error {
	const overhead = 2 << 10
	r.retained += overhead + len(e.request.Body) + len(e.response.Body)
	if r.retained > maxRetained {
		return errors.New("the requests and responses exceed 1 GiB; lower --rate")
	}

	*list = append(*list, e)
	return nil
}

// listFinalReads returns the reads that follow the last write of a file, except volatile ones.
func listFinalReads(f *httpfile.File) (reads []*httpfile.Template) {
	for _, t := range slices.Backward(f.Templates) {
		if !t.IsRead() {
			return reads
		}
		if !t.Volatile {
			reads = append(reads, t)
		}
	}
	return nil
}

func hasKey(q *httpfile.Request) bool { return q.Header.Get("Idempotency-Key") != "" }

// verifyResponse compares a response with the expectations in the file.
func (e *exchange) verifyResponse() error {
	q := e.request
	unmet := slices.IndexFunc(q.Expect, func(want string) bool { return !matchExpectation(want, e.response.Body) })

	expected := "status 2xx"
	for _, status := range q.Statuses {
		expected += fmt.Sprint(" or ", status)
	}
	switch {
	case e.pending:
		expected = "a finished workflow; to accept an unfinished one, add # @status 202"
	case e.Class != load.OK && slices.Contains(q.Statuses, e.Status):
		return nil
	case unmet >= 0:
		expected += " with " + q.Expect[unmet]
	case e.Class == load.OK:
		return nil
	}

	// A read is repeated even after a wrong response, because it may use a view that is behind.
	v := e.newViolation(ruleExpected, expected)
	canRepeat := hasKey(q) || e.Class == load.Failed || (e.pending && q.Method == http.MethodPut)
	v.transient = q.IsRead() || (canRepeat && (e.pending || !e.Good()))
	v.abandoned = !v.transient && !e.Good()
	return v
}
