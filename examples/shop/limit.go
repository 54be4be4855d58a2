package main

import (
	"net/http"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/sharding"
)

// A customer may send burst requests in a row, and then one per pace.
const burst, pace = 20, 200 * time.Millisecond

// A bucket's state is the time at which it is full again. It is kept only in memory.
var buckets = sharding.NewType[time.Time]("bucket")

var draw = sharding.Handle(buckets, "draw", func(full *time.Time, _ struct{}) (wait time.Duration, _ error) {
	debt := max(time.Until(*full), 0) + pace
	if debt <= burst*pace {
		*full = time.Now().Add(debt)
	}
	return debt - burst*pace, nil
})

// withRateLimit applies the rate limit across all nodes. A request passes if its bucket is unavailable.
func withRateLimit(n *holdfast.Node, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := api.CallerOf(r.Context())
		if wait, err := draw.Ask(r.Context(), n, c.Scope(c.User), struct{}{}); err == nil && wait > 0 {
			httpapi.WriteProblem(w, httpapi.Problem{Status: http.StatusTooManyRequests, Code: "slow-down", Retryable: true, RetryAfter: wait})
			return
		}
		next.ServeHTTP(w, r)
	})
}
