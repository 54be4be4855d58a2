package diagnosis

import (
	"context"
	"time"

	"github.com/holdfast-go/holdfast/problems"
)

// checkOpenCluster reports that this node accepts nodes without the cluster's secret.
func (w *Watch) checkOpenCluster(context.Context, time.Time) []problems.Problem {
	if w.cfg.OpenUntil == nil {
		return nil
	}
	until := w.cfg.OpenUntil()
	if until.IsZero() {
		return nil
	}
	return []problems.Problem{problems.New(problems.ClusterOpen, w.cfg.Name,
		"the cluster admits nodes without its secret until at least %s", until.UTC().Format(time.DateTime+" MST"))}
}
