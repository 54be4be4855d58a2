package api_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/workflow"
)

// order is the input of a workflow.
type order struct {
	By   int    `json:"by"`
	Fail string `json:"fail,omitempty"`
	Wait bool   `json:"wait,omitempty"`
}

// paid is the value of a signal.
type paid struct {
	Cents int `json:"cents"`
}

var (
	payment = workflow.Signal[paid]("paid")
	orders  = workflow.New("order", func(ctx context.Context, w *workflow.Run, o order) (paid, error) {
		if _, err := add.Ask(ctx, w, "order-"+w.ID(), change{By: o.By}); err != nil {
			return paid{}, err
		}
		switch o.Fail {
		case "refused":
			return paid{}, fmt.Errorf("%w: after all", errNone)
		case "broken":
			return paid{}, errors.New("secret")
		case "late":
			return paid{}, context.DeadlineExceeded
		}

		if !o.Wait {
			return paid{o.By}, nil
		}
		first, err := payment.Receive(ctx, w, time.Hour)
		if err != nil {
			return paid{}, err
		}
		second, err := payment.Receive(ctx, w, time.Hour)
		return paid{first.Cents + second.Cents}, err
	})
)

func orderRoutes(tb testing.TB) *api.Mux {
	tb.Helper()
	m := newMux(tb)
	m.Status(http.StatusGone, errNone)
	api.Workflow(m, "/orders/{id}", orders)
	api.Webhook(m, "POST /payments/{id}", orders, payment)
	return m
}

// PUT starts a workflow, and GET waits for its result.
func TestWorkflowPutAndGet(t *testing.T) {
	m := orderRoutes(t)
	for _, q := range []request{
		{"GET", "/orders/1", "", "", 404, `"workflow-not-found"`},
		{"PUT", "/orders/1", asJSON, `{"by":3}`, 200, `{"cents":3}`},
		{"PUT", "/orders/1", asJSON, `{"by":3}`, 200, `{"cents":3}`},
		{"GET", "/orders/1", "", "", 200, `{"cents":3}`},
		{"PUT", "/orders/1", asJSON, `{"by":4}`, 409, `"workflow-reused","retryable":false,"mayHaveRun":false`},
		{"PUT", "/orders/2", asJSON, `{"by":3,"fail":"refused"}`, 410, `"detail":"after all","code":"none","retryable":false,"mayHaveRun":true`},
		{"GET", "/orders/2", "", "", 410, `"mayHaveRun":true`},
		{"PUT", "/orders/3", asJSON, `{"by":3,"fail":"broken"}`, 500, `"workflow-failed","retryable":false,"mayHaveRun":true`},
		{"PUT", "/orders/4", asJSON, `{"by":3,"fail":"late"}`, 500, `"retryable":false,"mayHaveRun":true`},
		{"PUT", "/orders/5", asJSON, `{"buy":3}`, 422, `did you mean by?`},
	} {
		q.send(t, m)
	}
}

func TestSlowWorkflowOutlivesRequest(t *testing.T) {
	slowtest.Skip(t)
	m := orderRoutes(t)
	put := request{"PUT", "/orders/long", asJSON, `{"by":3,"wait":true}`, 202, `{"stage":"`}
	put.send(t, m, "Prefer", "wait=0")
	put.send(t, m, "Prefer", "respond-async, wait=0")
	request{"GET", "/orders/long", "", "", 202, `{"stage":"waiting"}`}.send(t, m, "Prefer", "wait=1")
	for range 2 { // a service that got no answer tells the same again
		request{"POST", "/payments/long", asJSON, `{"cents":10}`, 204, ""}.send(t, m)
	}
	request{"GET", "/orders/long", "", "", 202, `{"stage":"`}.send(t, m, "Prefer", "wait=0")
	request{"POST", "/payments/long", asJSON, `{"cents":10}`, 204, ""}.send(t, m, "Idempotency-Key", "another payment")
	request{"GET", "/orders/long", "", "", 200, `{"cents":20}`}.send(t, m)
	request{"POST", "/payments/long", asJSON, `{"cents":1}`, 204, ""}.send(t, m) // it is over
	request{"POST", "/payments/none", asJSON, `{"cents":1}`, 404, `"workflow-not-found"`}.send(t, m)
}

func TestOpenAPIDescribesWorkflowRoutes(t *testing.T) {
	text, err := orderRoutes(t).Document()
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"order.run"`, `"order.result"`, `"202"`, `"#/components/schemas/Progress"`} {
		if !strings.Contains(string(text), want) {
			t.Errorf("got no %s in %s", want, text)
		}
	}
}
