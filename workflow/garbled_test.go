package workflow_test

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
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

// storeEverywhere runs two workflows that store v in every possible way, and returns the warnings about it.
func storeEverywhere[T any](t *testing.T, v T) []string {
	t.Helper()
	signal := workflow.Signal[T]("value")
	agents := workflow.New("agent", func(ctx context.Context, w *workflow.Run, _ T) (T, error) {
		if _, err := signal.Receive(ctx, w, time.Hour); err != nil {
			return v, err
		}
		_, err := workflow.Step(ctx, w, "ask", func(ctx context.Context) (T, error) {
			_, err := sharding.Record(ctx, "value", func(context.Context) (T, error) { return v, nil })
			return v, errors.Join(err, workflow.Checkpoint(ctx, v))
		})
		return v, err
	})

	var log failureLog
	logger := slog.New(slog.NewTextHandler(&log, nil))
	cfg := holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{agents}, Logger: logger}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		log.mu.Lock()
		log.lines = nil // discard the lines of an earlier seed
		log.mu.Unlock()

		ctx := c.Context()
		for _, id := range []string{"1", "2"} {
			err := errors.Join(agents.Start(ctx, c, id, v), signal.Send(ctx, c, agents, id, v))
			if err == nil {
				_, err = agents.Wait(ctx, c, id)
			}
			if err != nil {
				c.Fatal(err)
			}
		}
	})
	return log.matching("stored value is changed by its encoding")
}

// Each kind of value causes one warning, and the workflows still finish.
func TestGarbledValuesAreLogged(t *testing.T) {
	// The warning about Record identifies the step "ask".
	kinds := []string{"input of agent", "signal of agent", "ask", "checkpoint of agent", "step of agent", "result of agent"}
	got := storeEverywhere(t, sdkSource{"ch", &sdkCharge{500}})
	if len(got) != len(kinds) {
		t.Fatalf("got the warnings %q, want one for each of %q", got, kinds)
	}
	for i, kind := range kinds {
		if !strings.Contains(got[i], kind) || !strings.Contains(got[i], "field Charge") {
			t.Errorf("got %s, want a warning about the field Charge in the %s", got[i], kind)
		}
	}
}

func TestNormalizedValuesAreNotLogged(t *testing.T) {
	if got := storeEverywhere(t, lowerEmail("Anna@example.com")); len(got) > 0 {
		t.Errorf("got the warnings %q, want none", got)
	}
}
