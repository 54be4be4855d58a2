package workflow_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// afterAsk is a router that calls a function after each call.
type afterAsk struct {
	sharding.Router
	do func()
}

func (r afterAsk) RouteAsk(ctx context.Context, typ, id string, m *sharding.MethodDef, q any) (any, error) {
	defer r.do()
	return r.Router.RouteAsk(ctx, typ, id, m, q)
}

// A history that exceeds a reply can be exported and checked, even if it changes between any two calls.
func TestExportOfLargeHistory(t *testing.T) {
	report := newType("report", func(ctx context.Context, w *workflow.Run, pages int) (int, error) {
		for range pages {
			_, err := workflow.Step(ctx, w, "fetch", func(context.Context) (string, error) { return strings.Repeat("x", 200_000), nil })
			if err != nil {
				return 0, err
			}
		}
		return approve.Receive(ctx, w, time.Hour)
	})
	bubble(t, func(t *testing.T) {
		w := newWorld(t, 1, nil, report)
		ctx := within(t, time.Minute)
		mustStart(ctx, t, report, w.client, "x", 8)
		time.Sleep(10 * time.Second)

		changing := afterAsk{w.client, func() {
			if err := workflow.Signal[int]("other").Send(ctx, w.client, report, "x", 1); err != nil {
				t.Error(err)
			}
		}}
		data := must[[]byte](t)(report.Export(ctx, changing, "x"))
		if err := report.Replay(data); err != nil || len(data) < 8*200_000 {
			t.Errorf("got %d bytes, %v, want a complete history", len(data), err)
		}

		if awaited, err := report.CheckSignal(ctx, w.client, "x", string(approve), json.RawMessage("1")); !awaited || err != nil {
			t.Errorf("CheckSignal: got %v, %v, want an awaited signal", awaited, err)
		}
	})
}
