package api_test

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/sharding"
)

func echo(_ context.Context, _ sharding.Router, id string, _ struct{}) (string, error) {
	return id, nil
}

func seen(got func(change)) api.Func[change, struct{}] {
	return func(_ context.Context, _ sharding.Router, _ string, q change) (struct{}, error) {
		got(q)
		return struct{}{}, nil
	}
}

// transfer adds to one tally after the other: the request is what the second gets.
func transfer(ctx context.Context, r sharding.Router, id string, q change) (tally, error) {
	for range 2 { // two commands, not one and its repeat
		if _, err := add.Ask(ctx, r, id, change{By: 5}); err != nil {
			return tally{}, err
		}
	}
	return add.Ask(ctx, r, id+"-to", q)
}

func TestPartialFailureSetsMayHaveRun(t *testing.T) {
	m := newMux(t)
	m.Status(http.StatusTeapot, errZero)
	api.HandleFunc(m, "POST /transfers/{id}", transfer)
	api.HandleFunc(m, "POST /refused", func(context.Context, sharding.Router, string, struct{}) (string, error) { return "", errNone })
	api.HandleFunc(m, "POST /busy", func(ctx context.Context, r sharding.Router, _ string, _ struct{}) (string, error) {
		_, err := add.Ask(ctx, r, "busy", change{By: 1})
		return "", errors.Join(err, &sharding.Error{Code: sharding.Unavailable})
	})
	api.HandleFunc(m, "POST /forbidden", func(ctx context.Context, r sharding.Router, _ string, _ struct{}) (string, error) {
		_, err := add.Ask(ctx, r, "forbidden", change{By: 1})
		return "", errors.Join(err, &httpapi.Problem{Status: http.StatusForbidden, Code: "forbidden"})
	})
	for _, q := range []request{
		{"POST", "/transfers/a", asJSON, `{"by":0}`, 418, `"code":"zero","retryable":false,"mayHaveRun":true`},
		{"POST", "/refused", "", "", 409, `"code":"none","retryable":false,"mayHaveRun":false`},
		{"POST", "/busy", "", "", 502, `"code":"lost","retryable":false,"mayHaveRun":true`},
		{"POST", "/forbidden", "", "", 403, `"code":"forbidden","retryable":false,"mayHaveRun":true`},
	} {
		q.send(t, m)
	}
	request{"POST", "/busy", "", "", 502, `"retryable":true,"mayHaveRun":true`}.send(t, m, "Idempotency-Key", "b")
}

// TestFunctionCommandsRunOncePerKey: also two that are alike.
func TestFunctionCommandsRunOncePerKey(t *testing.T) {
	m := newMux(t)
	api.HandleFunc(m, "POST /transfers/{id}", transfer)
	api.Handle(m, "GET /tallies/{id}", read)
	for range 3 {
		request{"POST", "/transfers/once", asJSON, `{"by":1}`, 200, `{"n":1}`}.send(t, m, "Idempotency-Key", "k")
	}
	request{"GET", "/tallies/once", "", "", 200, `{"n":10}`}.send(t, m)
	request{"POST", "/transfers/once", asJSON, `{"by":1}`, 200, `{"n":2}`}.send(t, m)
	request{"GET", "/tallies/once", "", "", 200, `{"n":20}`}.send(t, m)
}

func TestGetChangesNothing(t *testing.T) {
	m := newMux(t)
	api.HandleFunc(m, "GET /transfers/{id}", transfer)
	api.HandleFunc(m, "GET /told/{id}", func(ctx context.Context, r sharding.Router, id string, _ struct{}) (string, error) {
		return "", add.Tell(ctx, r, id, change{By: 1})
	})
	api.Handle(m, "GET /tallies/{id}", read)
	for _, path := range []string{"/transfers/safe?by=1", "/told/safe"} {
		request{"GET", path, "", "", 500, `"mayHaveRun":false`}.send(t, m)
	}
	request{"GET", "/tallies/safe", "", "", 409, `"none"`}.send(t, m)
}
