package holdfasttest

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestFailedReplacePrintsErrorOnce(t *testing.T) {
	slowtest.Long(t)
	v1, _ := counters()
	v2, _ := counters()
	v2.Role = "other"
	got := runOnce(t, Config{Entities: []sharding.Entity{v1}}.withDefaults(), 1, func(c *Cluster) { c.Replace(0, v2) })
	if strings.Count(got, "does not start") != 1 || !strings.Contains(got, "times until") {
		t.Errorf("got the history below, want one error with a count:\n%s", got)
	}
}

func TestInvalidTypeFailsFirstStart(t *testing.T) {
	cfg := Config{Entities: []sharding.Entity{sharding.NewType[int]("idle")}}
	got := runOnce(t, cfg.withDefaults(), 1, func(*Cluster) {})
	if !strings.Contains(got, "does not start") || strings.Contains(got, "times until") {
		t.Errorf("got the history below, want one failed start of each node:\n%s", got)
	}
}

func TestStartTime(t *testing.T) {
	start := time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)
	Run(t, Config{Runs: 1, Nodes: 1, Start: start}, func(c *Cluster) {
		if elapsed := time.Since(start); elapsed < 0 || elapsed > liveWithin {
			c.Errorf("got the time %v, want one shortly after %v", time.Now(), start)
		}
	})
}
