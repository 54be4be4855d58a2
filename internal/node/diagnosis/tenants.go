package diagnosis

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

// droppedTells finds messages that the tenant check has rejected, and whose senders may not have noticed.
type droppedTells struct {
	regions *sharding.Regions
	// counts has the latest count of each entity type, and grew the time when it last increased.
	counts map[string]uint64
	grew   map[string]time.Time
}

func newDroppedTells(r *sharding.Regions) *droppedTells {
	return &droppedTells{r, map[string]uint64{}, map[string]time.Time{}}
}

func (d *droppedTells) findProblems(_ context.Context, now time.Time) (out []problems.Problem) {
	for typ, stats := range d.regions.Stats() {
		n := stats.OtherTenantTells
		if n > d.counts[typ] {
			d.counts[typ], d.grew[typ] = n, now
		}
		if n > 0 && now.Sub(d.grew[typ]) < toldFor {
			out = append(out, withCount(problems.TellOutsideTenant, typ, int(n)))
		}
	}
	return out
}
