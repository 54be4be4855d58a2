package telemetry

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/sharding"
)

// Phases of a handoff, the values of attrPhase.
const (
	phaseBarrier = "barrier"
	phaseDrain   = "drain"
	phaseWait    = "wait"
)

// Sharding returns hooks that count handoffs and failures, and then call next.
func (m *Metrics) Sharding(next sharding.Events) sharding.Events {
	if m == nil {
		return next
	}
	e := next
	e.ShardStopped = func(k placement.Key, epoch uint64, s sharding.ShardStop) {
		outcome := "drained"
		switch {
		case s.Abandoned > 0:
			outcome = "abandoned"
		case s.Cut:
			outcome = "cut"
		}
		m.counts.counter(handoffs, k.Type+"\x00"+outcome).Add(1)
		if s.Barriers > 0 {
			m.recordPhase(k.Type, phaseBarrier, s.Barriers)
		}
		m.recordPhase(k.Type, phaseDrain, s.Took-s.Barriers)
		if next.ShardStopped != nil {
			next.ShardStopped(k, epoch, s)
		}
	}
	e.Flushed = func(k placement.Key, calls int, waited time.Duration) {
		m.recordPhase(k.Type, phaseWait, waited)
		if next.Flushed != nil {
			next.Flushed(k, calls, waited)
		}
	}
	e.EntityFailed = func(entityType, id string, err error) {
		m.counts.counter(entitiesFailed, entityType).Add(1)
		if next.EntityFailed != nil {
			next.EntityFailed(entityType, id, err)
		}
	}
	return e
}

func (m *Metrics) recordPhase(entityType, phase string, d time.Duration) {
	m.handoff.Record(context.Background(), d.Seconds(), metric.WithAttributes(attribute.String(attrType, entityType), attribute.String(attrPhase, phase)))
}

// Remote returns hooks that update the metrics for connections between nodes, for example
// when a connection breaks. Each hook then calls the corresponding hook in next, if that
// is set.
func (m *Metrics) Remote(next remote.Events) remote.Events {
	if m == nil {
		return next
	}

	e := next
	e.LaneUp = func(to member.Node, c remote.Class) {
		m.counts.counter(lanes, classLabel(c)).Add(1)
		if next.LaneUp != nil {
			next.LaneUp(to, c)
		}
	}
	e.LaneDown = func(to member.Node, c remote.Class, err error) {
		m.counts.counter(lanes, classLabel(c)).Add(-1)
		m.counts.counter(laneFailures, classLabel(c)).Add(1)
		if next.LaneDown != nil {
			next.LaneDown(to, c, err)
		}
	}
	e.TellsLost = func(to member.Node, c remote.Class, n int) {
		m.counts.counter(laneTellsLost, classLabel(c)).Add(int64(n))
		if next.TellsLost != nil {
			next.TellsLost(to, c, n)
		}
	}
	e.RepliesLost = func(from member.Node, c remote.Class, n int) {
		m.counts.counter(repliesLost, classLabel(c)).Add(int64(n))
		if next.RepliesLost != nil {
			next.RepliesLost(from, c, n)
		}
	}
	e.HelloRefused = func(addr string, why remote.Refusal) {
		m.counts.counter(connectionsRefused, "hello").Add(1)
		if next.HelloRefused != nil {
			next.HelloRefused(addr, why)
		}
	}
	e.Garbage = func(addr string) {
		m.counts.counter(connectionsRefused, "garbage").Add(1)
		if next.Garbage != nil {
			next.Garbage(addr)
		}
	}
	e.Overload = func(addr string) {
		m.counts.counter(connectionsRefused, "overload").Add(1)
		if next.Overload != nil {
			next.Overload(addr)
		}
	}

	for _, c := range []remote.Class{remote.Control, remote.Data} { // counters must exist before the first event
		for _, name := range []string{lanes, laneFailures, laneTellsLost, repliesLost} {
			m.counts.counter(name, classLabel(c))
		}
	}

	for _, why := range []string{"hello", "garbage", "overload"} {
		m.counts.counter(connectionsRefused, why)
	}
	return e
}

func classLabel(c remote.Class) string {
	if c == remote.Control {
		return "control"
	}
	return "data"
}

// Types initializes the counters of the given entity types to 0, because Prometheus cannot
// calculate a rate without an initial value.
func (m *Metrics) Types(names ...string) {
	if m == nil {
		return
	}
	for _, typ := range names {
		m.counts.counter(entitiesFailed, typ)
		m.counts.counter(grainErrors, typ)
		for _, outcome := range []string{"drained", "cut", "abandoned"} {
			m.counts.counter(handoffs, typ+"\x00"+outcome)
		}
	}
	m.counts.counter(journalBytes, "")
}
