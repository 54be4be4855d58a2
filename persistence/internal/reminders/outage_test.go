package reminders_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// reminderLines counts the log lines about indexes, and about failed reminders.
type reminderLines struct{ indexes, failures atomic.Int64 }

func (l *reminderLines) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "index of reminders") {
		l.indexes.Add(1)
	} else if strings.Contains(string(line), "reminder failed") {
		l.failures.Add(1)
	}
	return len(line), nil
}

// A node crashes during an outage of the store. The warnings grow neither with the shards nor with the due reminders.
func TestReminderWarningsDuringOutage(t *testing.T) {
	alarms := persistence.NewType("alarm", func(_, due time.Time) time.Time { return due })
	alarms.Shards = 100
	set := persistence.Handle(alarms, "set", func(_, due time.Time) ([]time.Time, error) { return []time.Time{due}, nil }, time.Time.IsZero)
	persistence.Remind(alarms, func(due time.Time) []persistence.Reminder {
		if due.IsZero() {
			return nil
		}
		return []persistence.Reminder{{Name: "ring", Due: due}}
	}, func(context.Context, persistence.Result[time.Time], persistence.Reminder) ([]time.Time, error) {
		return []time.Time{{}}, nil
	})

	var lines reminderLines
	cfg := holdfasttest.Config{Runs: 1, Entities: []sharding.Entity{alarms}, Logger: slog.New(slog.NewTextHandler(&lines, nil))}
	holdfasttest.Run(t, cfg, func(c *holdfasttest.Cluster) {
		due := time.Now().Add(time.Minute)
		for i := range 100 {
			if _, err := set.Ask(c.Context(), c, fmt.Sprint(i), due); err != nil {
				c.Fatal(err)
			}
		}

		time.Sleep(time.Until(due) - time.Second)
		c.StoreDown(30 * time.Second)
		c.Kill(0)
		time.Sleep(30 * time.Second)
	})

	for what, got := range map[string]int64{"indexes": lines.indexes.Load(), "failures": lines.failures.Load()} {
		if got < 1 || got > 12 {
			t.Errorf("got %d lines about %s, want 1 to 4 from each of three nodes", got, what)
		}
	}
}
