package workflow_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// sdkSource is like an expanded object of an SDK. Its method fills Charge from members that are never encoded.
type sdkSource struct {
	ID     string     `json:"id"`
	Charge *sdkCharge `json:"-"`
}

type sdkCharge struct {
	Amount int `json:"amount"`
}

func (s *sdkSource) UnmarshalJSON(data []byte) error {
	type plain sdkSource
	return errors.Join(json.Unmarshal(data, (*plain)(s)), json.Unmarshal(data, &s.Charge))
}

// lowerEmail changes when it is decoded, which is intended.
type lowerEmail string

func (e *lowerEmail) UnmarshalText(text []byte) error {
	*e = lowerEmail(strings.ToLower(string(text)))
	return nil
}

// Each way to store a garbled value stops with the name of its field.
func TestGarbledValuesAreRefused(t *testing.T) {
	v := sdkSource{"ch", &sdkCharge{500}}
	signal := workflow.Signal[sdkSource]("value")
	inputs := workflow.New("input", func(context.Context, *workflow.Run, sdkSource) (int, error) { return 0, nil })
	agents := workflow.New("agent", func(ctx context.Context, w *workflow.Run, _ struct{}) (sdkSource, error) {
		if w.ID() == "result" {
			return v, nil
		}
		_, err := workflow.Step(ctx, w, "ask", func(ctx context.Context) (_ sdkSource, err error) {
			switch w.ID() {
			case "record":
				_, err = sharding.Record(ctx, "value", func(context.Context) (sdkSource, error) { return v, nil })
			case "checkpoint":
				err = workflow.Checkpoint(ctx, v)
			default:
				return v, nil
			}
			return sdkSource{}, err
		}, workflow.Attempts(1))
		return sdkSource{}, err
	})

	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{agents, inputs}}, func(c *holdfasttest.Cluster) {
		ctx := c.Context()
		got := map[string]string{
			"input": fmt.Sprint(inputs.Start(ctx, c, "1", v)), "signal": fmt.Sprint(signal.Send(ctx, c, agents, "1", v)),
		}
		for _, id := range []string{"result", "step", "record", "checkpoint"} {
			if err := agents.Start(ctx, c, id, struct{}{}); err != nil {
				c.Fatal(err)
			}
			time.Sleep(5 * time.Second)
			s, err := agents.Status(ctx, c, id)
			if err != nil || s.Stage == workflow.Done {
				c.Errorf("%s: got the stage %v, %v", id, s.Stage, err)
			}
			got[id] = s.Why
		}

		for kind, text := range got {
			if !strings.Contains(text, "Charge") {
				c.Errorf("%s: got %q, want an error about the field Charge", kind, text)
			}
		}
	})
}

func TestNormalizedValuesAreAccepted(t *testing.T) {
	agents := workflow.New("agent", func(ctx context.Context, w *workflow.Run, in lowerEmail) (lowerEmail, error) {
		return workflow.Step(ctx, w, "ask", func(context.Context) (lowerEmail, error) { return "Dear " + in, nil })
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{agents}}, func(c *holdfasttest.Cluster) {
		if got, err := agents.Run(c.Context(), c, "1", "Anna@example.com"); err != nil || got != "dear anna@example.com" {
			c.Errorf("got %q, %v", got, err)
		}
	})
}
