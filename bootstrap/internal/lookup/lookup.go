// Package lookup passes details of one discovery between package bootstrap and the built-in sources. It uses the
// context, so that the details also pass through a program's own wrapper of a source.
package lookup

import (
	"context"
	"sync/atomic"

	"github.com/holdfast-go/holdfast/bootstrap/discovery"
)

type (
	allKey struct{}
	gapKey struct{}
)

// WithAllSources returns a context that asks an aggregate for the candidates of all its sources.
func WithAllSources(ctx context.Context) context.Context {
	return context.WithValue(ctx, allKey{}, true)
}

// WantsAllSources reports whether ctx comes from [WithAllSources].
func WantsAllSources(ctx context.Context) bool { return ctx.Value(allKey{}) != nil }

// Gaps describes why the result of a discovery may lack nodes.
type Gaps struct {
	// Missing describes a part of the source that does not exist, or is empty.
	Missing string
	// SkippedSources is set if an aggregate has other sources than the one that provided the result.
	SkippedSources bool
}

type report struct {
	missing atomic.Value // string
	skipped atomic.Bool
}

// Discover calls a source, and also returns the gaps that the source has reported.
func Discover(ctx context.Context, source discovery.Discovery) ([]discovery.Target, Gaps, error) {
	var r report
	targets, err := source.Discover(context.WithValue(ctx, gapKey{}, &r))

	missing, _ := r.missing.Load().(string)
	return targets, Gaps{Missing: missing, SkippedSources: r.skipped.Load()}, err
}

// ReportGaps adds to the gaps that [Discover] returns. It does nothing if the source was called directly.
func ReportGaps(ctx context.Context, g Gaps) {
	r, ok := ctx.Value(gapKey{}).(*report)
	if !ok {
		return
	}

	if g.Missing != "" {
		r.missing.Store(g.Missing)
	}
	if g.SkippedSources {
		r.skipped.Store(true)
	}
}
