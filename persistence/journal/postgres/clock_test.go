package postgres

import (
	"testing"
	"time"
)

func TestCommandRecordsHaveTheTimeOfTheServer(t *testing.T) {
	now := time.Now().Round(0)
	for _, tt := range []struct {
		name      string
		ahead     time.Duration // of the server
		at        time.Time
		corrected bool
	}{
		{"clocks agree", 0, now, false},
		{"the node is a little late", 3 * time.Second, now, false},
		{"the node is two days late", 48 * time.Hour, now, true},
		{"the node is two days ahead", -48 * time.Hour, now, true},
		{"an import of recent records", 0, now.Add(-30 * time.Second), false},
		{"an import of yesterday's", 48 * time.Hour, now.Add(-24 * time.Hour), false},
	} {
		c := &clock{server: now.Add(tt.ahead), at: time.Now()}
		got := c.commandTime(tt.at, now)
		if !tt.corrected && !got.Equal(tt.at) {
			t.Errorf("%s: got %v, want the time as it is, %v", tt.name, got, tt.at)
		}
		if tt.corrected && got.Sub(now.Add(tt.ahead)).Abs() > time.Minute {
			t.Errorf("%s: got %v, want the server's time, %v", tt.name, got, now.Add(tt.ahead))
		}
	}
}
