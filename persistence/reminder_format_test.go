package persistence

import (
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

// Stores keep these IDs, so every later release must derive the same ones.
func TestGoldenReminderIDs(t *testing.T) {
	rem := Reminder{Name: "pay", Due: time.UnixMilli(1000)}
	run := reminderRun{e: &entity{typ: &hostedType{kind: kind{name: "order"}}, activation: sharding.Activation{ID: "7"}}, rem: rem}
	for got, want := range map[string]string{
		rem.CommandID("order", "7", "debit"):                                           "reminder-315bae273f92f725f70f0a8b19a2f4a0",
		Reminder{Name: "pay", Due: rem.Due, Key: "k"}.CommandID("order", "7", "debit"): "reminder-19ee17b09d95a544f1e799a80c130801",
		run.startID(3, 1): "keep30d-reminder-0c7c98be997d8c9501589032b183bda1",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
