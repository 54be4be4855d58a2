package diagnosis_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

func TestFailingBackgroundWork(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	var repaired atomic.Bool
	errDenied := errors.New("access denied")
	importer := daemon.Singleton(daemon.Config{
		Name: "importer", MaxBackoff: 5 * time.Second, Logger: slog.New(slog.DiscardHandler),
		Run: func(ctx context.Context, _ daemon.Process) error {
			if !repaired.Load() {
				return errDenied
			}
			<-ctx.Done()
			return nil
		},
	})
	exports := persistence.NewState[bool]("export")
	request := persistence.Update(exports, "request", func(_, wanted bool) (bool, error) { return wanted, nil }, func(wanted bool) bool { return wanted })
	persistence.Remind(exports, func(wanted bool) []persistence.Reminder {
		if !wanted {
			return nil
		}
		return []persistence.Reminder{{Name: "upload"}}
	}, func(context.Context, persistence.Result[bool], persistence.Reminder) ([]bool, error) {
		if !repaired.Load() {
			return nil, errDenied
		}
		return []bool{false}, nil
	})
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 2, Entities: []sharding.Entity{importer, exports}}, func(c *holdfasttest.Cluster) {
		if _, err := request.Ask(c.Context(), c, "7", true); err != nil {
			c.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		for kind, about := range map[problems.Kind]string{problems.DaemonFailing: "importer", problems.ReminderFailing: "export"} {
			if p := named(c, 0, kind); p.About != about || !strings.Contains(p.Cause, "access denied") || strings.Contains(p.What, "denied") {
				c.Errorf("got %+v, want a problem of %s with the error as its cause", p, about)
			}
		}
		repaired.Store(true)
		over(c, 0, problems.DaemonFailing, 2*time.Minute)
		over(c, 0, problems.ReminderFailing, 2*time.Minute)
	})
}
