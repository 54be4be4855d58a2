package cluster

import (
	"context"
	"log/slog"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol"
	"github.com/holdfast-go/holdfast/internal/protocol/table"
)

// hintAfter is how long the members must stay the same before the leader suggests Config.MaxVoters.
const hintAfter = 30 * time.Second

// suggestMaxVoters logs a hint, once per process, if a minority of a settled cluster is likely to have most votes.
func (p *planner) suggestMaxVoters(ctx context.Context, now time.Time) {
	if p.c.cfg.MaxVoters > 0 || p.c.suggestedMaxVoters.Load() || now.Before(p.nextHintCheck) {
		return
	}
	p.nextHintCheck = now.Add(time.Second)

	suggested := 0
	p.c.replica.Read(func(t *table.Table) {
		if now.Sub(p.mix.changed) >= hintAfter {
			suggested = protocol.SuggestedMaxVoters(t.Members(), p.c.cfg.Strategy)
		}
	})

	if suggested > 0 && !p.c.suggestedMaxVoters.Swap(true) {
		p.log.InfoContext(ctx, "a minority of the members can outvote the others in a partition, because only five of them vote",
			slog.String("remedy", "spread the nodes over three zones, or set SplitBrain.MaxVoters (--max-voters)"), slog.Int("max_voters", suggested))
	}
}
