package holdfasttest

import (
	"strings"
	"testing"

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
