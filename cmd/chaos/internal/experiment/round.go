package experiment

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holdfast-go/holdfast/internal/dev/chaos/check"
	"github.com/holdfast-go/holdfast/internal/wait"
)

const auditWorkers = 4

// round describes one repetition of earlier requests.
type round struct {
	requests []*exchange
	// verify is called with the final responses, concurrently for different requests.
	verify func(before, after *exchange) *violationError
	// everyNode sends each request to all nodes that can be addressed. Otherwise, a retry could hide a wrong node.
	everyNode bool
	// patience limits the retries of each request. Defaults to catchUp.
	patience time.Duration
}

// repeatRequests runs a round, and stops the run at a lasting violation. Requests that newly get a 401 are not verified,
// and result in an [unauthorizedError] after the others have passed.
func (r *run) repeatRequests(ctx context.Context, all round) error {
	if len(all.requests) == 0 {
		return ctx.Err()
	}
	wait.Sleep(ctx, auditDelay)

	endpoints, err := r.Target.Endpoints(ctx)
	if err != nil {
		return err
	}
	nodes := []int{anyNode}
	if all.everyNode && len(endpoints) > 0 && endpoints[0].Task != "" {
		nodes = nil
		for i := range endpoints {
			nodes = append(nodes, i)
		}
	}

	denied := make([]*exchange, len(all.requests))
	var workers errgroup.Group
	workers.SetLimit(auditWorkers)
	for i, before := range all.requests {
		workers.Go(func() error {
			for _, node := range nodes {
				e, err := r.repeatRequest(ctx, all, before, node)
				denied[i] = cmp.Or(denied[i], e)
				r.fail(err)
			}
			return nil
		})
	}

	_ = workers.Wait() // errors stop the run
	return cmp.Or(ctx.Err(), summarizeRejections(all.requests, denied))
}

// repeatRequest sends one request of a round until its response is right. It returns the exchange only for a new 401.
func (r *run) repeatRequest(ctx context.Context, all round, before *exchange, node int) (denied *exchange, err error) {
	wasWrong := false
	hasTurn := false
	err = r.retry(ctx, cmp.Or(all.patience, catchUp), func() error {
		after, err := r.sendRequest(ctx, before.request, node)
		if err != nil {
			return err
		}
		after.history = before.history

		// Requests take turns at a rate limit. Otherwise, the one with the longest backoff could starve.
		if after.Status == http.StatusTooManyRequests && !hasTurn {
			r.turn <- struct{}{}
			hasTurn = true
		}

		var v *violationError
		switch {
		case after.Status == http.StatusUnauthorized && before.Status != after.Status:
			denied = after
		case !after.isFinal():
			v = after.newViolation(check.NoneFailed, before.describeResponse())
			v.transient = true
		default:
			v = all.verify(before, after)
			wasWrong = wasWrong || v != nil
		}

		if v == nil {
			return nil
		}
		v.original = before
		return v
	})

	if hasTurn {
		<-r.turn
	}
	if wasWrong {
		r.lateRepeats.Add(1)
	}
	return denied, err
}
