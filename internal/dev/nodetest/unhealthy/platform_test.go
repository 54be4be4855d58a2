package unhealthy

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/holdfasttest"
)

// countingPlatform counts its queries, and knows of no stopped node.
type countingPlatform struct {
	queries atomic.Int64
	// coveredAll is set by a query about five nodes.
	coveredAll atomic.Bool
}

func (p *countingPlatform) Stopped(_ context.Context, nodes []member.Node) ([]member.NodeID, error) {
	p.queries.Add(1)
	if len(nodes) == 5 {
		p.coveredAll.Store(true)
	}
	time.Sleep(50 * time.Millisecond)
	return nil, nil
}

// ECS allows an account a burst of 100 requests, and 20 per second after that.
func TestCrashesStayWithinPlatformRateLimit(t *testing.T) {
	var platform countingPlatform
	var crashed atomic.Bool
	cfg := holdfasttest.Config{Nodes: 20, Configure: func(_ int, c *holdfast.Config) {
		c.Evidence = &platform
		if crashed.Load() { // a replacement would prove the crash
			time.Sleep(10 * time.Second)
		}
	}}

	runHotel(t, cfg, func(h hotel) {
		for i := 15; i < 20; i++ { // passes their votes on, so that the quorum survives
			h.Replace(i)
		}
		time.Sleep(settleTime)
		platform.queries.Store(0)
		platform.coveredAll.Store(false)

		crashed.Store(true)
		for i := 15; i < 20; i++ {
			h.Kill(i)
		}
		for second := range int64(11) {
			time.Sleep(time.Second)
			if got, limit := platform.queries.Load(), 100+20*second; got > limit {
				h.Errorf("got %d queries after %ds, want at most %d", got, second+1, limit)
			}
		}
		if !platform.coveredAll.Load() {
			h.Errorf("got no query about all five crashed nodes")
		}
		t.Logf("%d queries", platform.queries.Load())
	})
}
