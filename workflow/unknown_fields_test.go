package workflow_test

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// subscribers drops the addresses that have opted out when it is decoded.
type subscribers map[string]string

func (s *subscribers) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, (*map[string]string)(s))
	maps.DeleteFunc(*s, func(_, status string) bool { return status == "out" })
	return err
}

// A map entry that the type drops looks like an unknown field, but its key may be personal data.
func TestUnknownFieldWarningOmitsKeys(t *testing.T) {
	type mailing struct{ To subscribers }
	mailings := workflow.New("mailing", func(ctx context.Context, w *workflow.Run, _ int) (mailing, error) {
		return workflow.Signal[mailing]("send").Receive(ctx, w, time.Hour)
	})

	var log failureLog
	logger := slog.New(slog.NewTextHandler(&log, nil))
	cfg := holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{mailings}, Logger: logger}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		ctx, newer := c.Context(), map[string]any{"To": map[string]string{"anna": "out"}, "Subject": "News"}
		err := errors.Join(mailings.Start(ctx, c, "1", 0), workflow.Signal[map[string]any]("send").Send(ctx, c, mailings, "1", newer))
		if err == nil {
			_, err = mailings.Wait(ctx, c, "1")
		}
		if err != nil {
			c.Fatal(err)
		}
	})

	got := strings.Join(log.matching("ignoring an unknown field"), "\n")
	if !strings.Contains(got, "Subject") || strings.Contains(got, "anna") {
		t.Errorf("got %q, want a warning about Subject without the map's key", got)
	}
}
