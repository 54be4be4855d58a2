package diagnosis

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/admission"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// largestTypes is the number of entity types that a node reports.
	largestTypes = 3
	// A node is short of memory if it has reloaded manyReloads evicted entities per second during reloadsOver.
	manyReloads, reloadsOver = 10, 30 * time.Second
)

// checkMemory reports a node that is short of memory, with the entity types that use the most and its clients.
func (w *Watch) checkMemory(_ context.Context, now time.Time) []problems.Problem {
	used, limit, limited := w.containerMemory()
	gc, reloads, m := w.collector.cpuShare(), w.reloads.rate(now, w.cfg.Regions.Stats()), w.memoryUse()
	var what string
	switch {
	case limited && used/float64(limit) > full/100.:
		what = fmt.Sprintf("uses %.0f %% of its container's memory limit", 100*used/float64(limit))
	case w.cfg.Gate != nil && w.cfg.Gate.Memory().Pressure() == admission.Rejecting:
		what = "is too close to GOMEMLIMIT to load more entities"
	case gc > collecting/100.:
		what = fmt.Sprintf("spends %.0f %% of its CPU time on garbage collection, because it is close to GOMEMLIMIT", 100*gc)
	case reloads >= manyReloads:
		what = fmt.Sprintf("reloads %.0f entities per second that it has just evicted for lack of memory", reloads)
	default:
		return nil
	}

	var largest []string
	for _, t := range m.Largest {
		largest = append(largest, fmt.Sprintf("%s (%.1f MiB)", t.Type, float64(t.Bytes)/(1<<20)))
	}
	if len(largest) > 0 {
		what += "; its largest entity types are " + strings.Join(largest, ", ")
	}
	if ordinary, longLived := w.cfg.Connections(); ordinary+longLived > 0 {
		what += fmt.Sprintf("; HTTP connections: %d, requests in flight: %d, sockets and streams: %d", ordinary, w.cfg.Requests(), longLived)
	}
	return []problems.Problem{problems.New(problems.MemoryShort, w.self, "%s %s", w.self, what)}
}

// memoryUse describes this node's memory.
func (w *Watch) memoryUse() *problems.NodeMemory {
	m := &problems.NodeMemory{Node: w.self, ID: string(w.cfg.Transport.Self().ID), LimitBytes: admission.MemoryLimit()}
	m.LiveBytes, _ = admission.LiveMemory()
	for name, t := range w.cfg.Regions.Stats() {
		if t.Bytes > 0 {
			m.Largest = append(m.Largest, problems.TypeMemory{Type: name, Bytes: t.Bytes})
		}
	}
	slices.SortFunc(m.Largest, func(a, b problems.TypeMemory) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Type, b.Type))
	})
	m.Largest = m.Largest[:min(len(m.Largest), largestTypes)]
	return m
}

// reloads measures how often evicted entities are needed again.
type reloads struct {
	since     time.Time
	count     uint64
	perSecond float64
}

// rate returns the reloads per second in the latest complete interval.
func (r *reloads) rate(now time.Time, stats map[string]sharding.TypeStats) float64 {
	if elapsed := now.Sub(r.since); elapsed >= reloadsOver {
		var count uint64
		for _, t := range stats {
			count += t.Reloaded
		}
		*r = reloads{now, count, float64(count-r.count) / elapsed.Seconds()}
	}
	return r.perSecond
}
