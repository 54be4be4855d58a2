package privacy_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"log/slog"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/logtest"
	"github.com/holdfast-go/holdfast/observe"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/daemon"
	"github.com/holdfast-go/holdfast/workflow"
)

// The token in the URL of a failed request reaches neither the log, nor spans, problems or the store.
func TestTokenInURLOfFailedWork(t *testing.T) {
	failure := func(kind string) error {
		return &url.Error{Op: "Post", URL: "https://" + kind + ".test/hooks/SECRET?key=SECRET", Err: io.EOF}
	}
	var log logtest.Buffer
	logger := slog.New(slog.NewJSONHandler(&log, nil))

	orders := persistence.NewType("order", func(n, _ int) int { return n + 1 })
	run := persistence.Handle(orders, "run", func(_ int, kind string) ([]int, error) {
		switch kind {
		case "tell":
			return nil, failure(kind)
		case "panic":
			panic(failure(kind))
		}
		return []int{1}, nil
	}, func(n int) int { return n })
	persistence.Remind(orders, func(n int) []persistence.Reminder {
		return []persistence.Reminder{{Name: "notify", Due: time.Unix(1, 0)}}[:min(n, 1)]
	}, func(context.Context, persistence.Result[int], persistence.Reminder) ([]int, error) {
		return nil, failure("reminder")
	})
	flows := workflow.New("flow", func(ctx context.Context, w *workflow.Run, _ int) (int, error) {
		return workflow.Step(ctx, w, "notify", func(context.Context) (int, error) { return 0, workflow.Permanent(failure("step")) })
	})
	entities := []sharding.Entity{
		orders, flows,
		projection.React("react", orders, projection.FromNow(), func(context.Context, sharding.Router, projection.Envelope[int]) error {
			return failure("reaction")
		}),
		projection.New(projection.Config[int, projection.NoTx]{
			Name: "view", Source: orders, View: projection.Idempotent(nil),
			Handle: func(context.Context, projection.NoTx, projection.Envelope[int]) error { return failure("view") },
		}),
		schedule.New("job", "* * * * *", "UTC", func(context.Context, sharding.Router, time.Time) error { return failure("schedule") }),
		daemon.Singleton(daemon.Config{Name: "daemon", Logger: logger, Run: func(context.Context, daemon.Process) error { return failure("daemon") }}),
	}

	spans := tracetest.NewSpanRecorder()
	provider := trace.NewTracerProvider(trace.WithSpanProcessor(spans))
	tracing, err := observe.NewTracing(provider)
	if err != nil {
		t.Fatal(err)
	}
	configure := func(_ int, c *holdfast.Config) { c.Observe.Tracing = tracing }
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: entities, Logger: logger, Configure: configure}, func(c *holdfasttest.Cluster) {
		ctx, root := provider.Tracer("test").Start(c.Context(), "test")
		defer root.End()
		_, _ = run.Ask(ctx, c, "1", "event")
		_, _ = run.Ask(ctx, c, "2", "panic")
		_ = run.Tell(ctx, c, "3", "tell")
		_, _ = flows.Run(ctx, c, "1", 0)
		time.Sleep(4 * time.Minute)

		var stored, statuses strings.Builder
		if _, err := archive.Export(ctx, c.Journal(), &stored, archive.Options{Force: true}); err != nil {
			c.Fatal(err)
		}
		for _, payload := range regexp.MustCompile(`"[A-Za-z0-9+/]{20,}=*"`).FindAllString(stored.String(), -1) {
			decoded, _ := base64.StdEncoding.DecodeString(strings.Trim(payload, `"`)) // other strings may match too
			stored.Write(decoded)
		}
		for _, span := range spans.Ended() {
			statuses.WriteString(span.Status().Description)
		}

		for place, tt := range map[string]struct{ text, kinds string }{
			"log":      {log.String(), "tell panic reminder step reaction view schedule daemon"},
			"spans":    {statuses.String(), "tell step"},
			"problems": {fmt.Sprint(c.Node(0).Problems(ctx)), "reminder reaction view schedule daemon"},
			"store":    {stored.String(), "step reaction view schedule"},
		} {
			if i := strings.Index(tt.text, "SECRET"); i >= 0 {
				c.Errorf("%s: got the token after %s", place, tt.text[max(i-200, 0):i])
			}
			for kind := range strings.FieldsSeq(tt.kinds) {
				if !strings.Contains(tt.text, kind+".test") {
					c.Errorf("%s: the host of the %s is missing", place, kind)
				}
			}
		}
	})
}
