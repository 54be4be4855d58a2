// Package aggregate tries multiple discoveries in order until one finds
// candidates:
//
//	found, err := aggregate.New(0, byTags, byName)
//
// If a starting node's store shows a running cluster, the node looks for that cluster
// in all sources.
package aggregate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/bootstrap/internal/lookup"
)

// Discovery tries other discoveries in their order.
type Discovery struct {
	sources []discovery.Discovery
	each    time.Duration
}

// New returns a discovery that tries sources in order. The time until the deadline
// of Discover's context is divided among the remaining sources, so one that hangs
// cannot use all of it. If there is no deadline, the parameter each is the timeout
// per source; 0 means 3 s.
func New(each time.Duration, sources ...discovery.Discovery) (*Discovery, error) {
	if len(sources) == 0 {
		return nil, errors.New("discovery/aggregate: no source: give at least one discovery")
	}
	for i, s := range sources {
		if s == nil {
			return nil, fmt.Errorf("discovery/aggregate: source %d is nil", i+1)
		}
	}
	if each < 0 {
		return nil, fmt.Errorf("discovery/aggregate: the time for each source is %v: use a positive duration, or 0 for 3s", each)
	}
	if each == 0 {
		each = 3 * time.Second
	}
	return &Discovery{sources: sources, each: each}, nil
}

// Discover implements [discovery.Discovery]. It returns the first nonempty result.
// If there is none, it returns the errors of any sources that failed, because
// those might have had candidates.
//
// The result of an ECS source with a missing service is returned only if no other
// source has candidates.
func (d *Discovery) Discover(ctx context.Context) ([]discovery.Target, error) {
	lookup.ReportGaps(ctx, lookup.Gaps{SkippedSources: len(d.sources) > 1})

	var collected []discovery.Target
	var missing string
	var errs []error
	for i, s := range d.sources {
		targets, gaps, err := d.querySource(ctx, s, len(d.sources)-i)
		if err == nil && len(targets) > 0 && gaps.Missing == "" && !lookup.WantsAllSources(ctx) {
			lookup.ReportGaps(ctx, gaps)
			return targets, nil
		}

		if err == nil {
			collected, missing = addTargets(collected, targets), cmp.Or(missing, gaps.Missing)
		} else {
			errs = append(errs, fmt.Errorf("source %d of %d: %w", i+1, len(d.sources), err))
		}
		if ctx.Err() != nil {
			break
		}
	}

	if len(collected) == 0 && len(errs) > 0 {
		return nil, fmt.Errorf("discovery/aggregate: %w", errors.Join(errs...))
	}

	lookup.ReportGaps(ctx, lookup.Gaps{Missing: missing})
	return collected, nil
}

// addTargets appends the targets that list does not contain yet.
func addTargets(list, targets []discovery.Target) []discovery.Target {
	for _, t := range targets {
		if !slices.Contains(list, t) {
			list = append(list, t)
		}
	}
	return list
}

// querySource calls a source with its share of the remaining time. left is the number of
// remaining sources, including s.
func (d *Discovery) querySource(ctx context.Context, s discovery.Discovery, left int) ([]discovery.Target, lookup.Gaps, error) {
	share := d.each
	if deadline, ok := ctx.Deadline(); ok {
		share = time.Until(deadline) / time.Duration(left)
	}
	ctx, cancel := context.WithTimeout(ctx, share)
	defer cancel()
	return lookup.Discover(ctx, s)
}
