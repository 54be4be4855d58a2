package unhealthy

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/holdfasttest"
)

// countingPlatform counts its queries, and knows of no stopped node.
type countingPlatform struct{ queries atomic.Int64 }

func (p *countingPlatform) Stopped(context.Context, []member.Node) ([]member.NodeID, error) {
	p.queries.Add(1)
	time.Sleep(50 * time.Millisecond)
	return nil, nil
}

// ECS allows an account a burst of 100 requests, and 20 per second after that.
func TestCrashesStayWithinPlatformRateLimit(t *testing.T) {
	var platform countingPlatform
	var started sync.Map
	cfg := holdfasttest.Config{Nodes: 20, Configure: func(node int, c *holdfast.Config) {
		c.Evidence = &platform
		if _, replaces := started.LoadOrStore(node, true); replaces {
			time.Sleep(10 * time.Second)
		}
	}}

	runHotel(t, cfg, func(h hotel) {
		for _, i := range []int{17, 18, 19} {
			h.Kill(i)
		}
		for second := range int64(11) {
			time.Sleep(time.Second)
			if got, limit := platform.queries.Load(), 100+20*second; got > limit {
				h.Errorf("got %d queries after %ds, want at most %d", got, second+1, limit)
			}
		}
		t.Logf("%d queries", platform.queries.Load())
	})
}
