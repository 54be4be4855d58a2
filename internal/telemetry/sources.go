package telemetry

import (
	"context"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/sdk/instrumentation"
	sdk "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/internal/cluster"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// Sources are the components from which a node's metrics are read. Any may be nil.
type Sources struct {
	Regions interface {
		Stats() map[string]sharding.TypeStats
		Mailboxes() map[string]sharding.MailboxStats
	}
	Cluster interface {
		Stats() cluster.Stats
		View() *member.View
	}
	Actors interface {
		Actors() int
		DeadLetters() uint64
	}
	// Journal is the node's journal. Its commits are counted if it groups appends.
	Journal journal.Journal
	// Stuck returns this node's stuck entities.
	Stuck func() []sharding.StuckEntity
	// Background returns the failing daemons and reminders of this node, by type.
	Background func() map[string][]sharding.BackgroundFailure
	// Workflows returns this node's workflow counts, by type.
	Workflows func() []Workflows
	// Views returns the views that have slices on this node.
	Views func() []View
	// Expiries returns the progress of this node's sweeps, by type.
	Expiries func() []Expiry
	// MissedEffects returns the number of effects that did not start in time, by type.
	MissedEffects func() map[string]uint64
	// Shed returns the number of requests and connections that overload has affected, by outcome.
	Shed func() map[string]uint64
	// Problems returns the number of the node's problems, by kind and level.
	Problems func() map[[2]string]int
	// Requests returns the number of requests in flight, and Sockets the number of long-lived
	// connections.
	Requests, Sockets func() int
	Ready             func(ctx context.Context) bool
	Draining          func() bool
	// Drained reports whether an operator has drained the node.
	Drained func() bool
}

// Workflows counts the workflows of one type on a node.
type Workflows struct {
	Type string
	// Open is the number of unfinished workflows in each stage.
	Open map[string]int
	// Ended is the number of finished workflows in each stage.
	Ended map[string]uint64
	// NotUndone is the number of compensating steps that failed or were rejected. The effects that
	// those steps should have reversed may remain.
	NotUndone uint64
	// HandedOver is the number of steps that still run on the node although their shard has moved.
	HandedOver int
	// Failed is the number of workflows that have failed unexpectedly, as opposed to being rejected or canceled.
	Failed uint64
}

// View is the state of one version of a view on a node.
type View struct {
	Name    string
	Version int
	// Lag is the age of the oldest unhandled event.
	Lag time.Duration
	// Building is the number of slices that have not caught up yet.
	Building int
	// Reaction is true if the view is a reaction, which sends commands in response to
	// events.
	Reaction bool
	// Rejected is the number of events for which the reaction has returned a rejection on
	// this node.
	Rejected uint64
}

// Watch sets the parts that the metrics are read from.
func (m *Metrics) Watch(s Sources) {
	if m != nil {
		m.sources.Store(&s)
	}
}

// emit records a metric value. attrs holds alternating names and values.
type emit func(v float64, attrs ...string)

// callbackFor returns the callback that reads a metric.
func (m *Metrics) callbackFor(d Metric) metric.Float64Callback {
	read := sourceReader(d.Name)
	return func(ctx context.Context, o metric.Float64Observer) error {
		s := m.sources.Load()
		if s == nil {
			return nil
		}
		out := func(v float64, attrs ...string) {
			kvs := make([]attribute.KeyValue, 0, len(attrs)/2)
			for i := 0; i+1 < len(attrs); i += 2 {
				kvs = append(kvs, attribute.String(attrs[i], attrs[i+1]))
			}
			o.Observe(v, metric.WithAttributes(kvs...))
		}
		if read != nil {
			read(ctx, s, out)
			return nil
		}

		for label, n := range m.counts.labels(d.Name) {
			if len(d.Attributes) == 1 {
				out(float64(n), d.Attributes[0], label)
				continue
			}
			first, second, _ := strings.Cut(label, "\x00")
			if len(d.Attributes) == 2 {
				out(float64(n), d.Attributes[0], first, d.Attributes[1], second)
				continue
			}
			out(float64(n))
		}
		return nil
	}
}

// sourceReader returns the function that reads a metric from its source, nil for one that hooks count.
func sourceReader(name string) func(ctx context.Context, s *Sources, out emit) {
	switch name {
	case asks, buffered, refused, resent, overloaded, dropped, tellsLost, entities, entitiesStarted, entitiesPassivated, entitiesShed, entitiesReloaded, entitiesSize, entitiesTransferred, statesLost, timersCanceled, shards:
		return func(_ context.Context, s *Sources, out emit) {
			if s.Regions == nil {
				return
			}
			for typ, t := range s.Regions.Stats() {
				typeMetric(name, typ, t, out)
			}
		}
	case expiryExpired, expiryPostponed, expiryLag:
		return func(_ context.Context, s *Sources, out emit) { expiryMetric(name, s.Expiries, out) }
	case effectsMissed:
		return effectsMetric
	case backgroundFailing:
		return backgroundMetric
	case entitiesStuck, stuckLongest:
		return func(_ context.Context, s *Sources, out emit) {
			if s.Stuck != nil {
				stuckMetric(name, s.Stuck(), out)
			}
		}
	case workflowsOpen, workflowsEnded, workflowsFailed, workflowsNotUndone, workflowsHandedOver:
		return func(_ context.Context, s *Sources, out emit) {
			if s.Workflows != nil {
				workflowMetric(name, s.Workflows(), out)
			}
		}
	case viewLag, viewBuilding, reactionRejections:
		return func(_ context.Context, s *Sources, out emit) { projectionMetric(name, s.Views, out) }
	case parked, mailboxQueued, mailboxLongest:
		return func(_ context.Context, s *Sources, out emit) {
			if s.Regions == nil {
				return
			}
			for typ, b := range s.Regions.Mailboxes() {
				v := map[string]int{parked: b.Parked, mailboxQueued: b.Queued, mailboxLongest: b.Longest}[name]
				out(float64(v), attrType, typ)
			}
		}
	case sessionMargin, leader, raftTerm, raftIndex, raftSilence:
		return func(_ context.Context, s *Sources, out emit) {
			if s.Cluster != nil {
				clusterMetric(name, s.Cluster.Stats(), out)
			}
		}
	case generation, tableIndex, members:
		return func(_ context.Context, s *Sources, out emit) {
			if s.Cluster != nil {
				viewMetric(name, s.Cluster.View(), out)
			}
		}
	case actors, deadLetters:
		return func(_ context.Context, s *Sources, out emit) {
			if s.Actors == nil {
				return
			}
			if name == actors {
				out(float64(s.Actors.Actors()))
				return
			}
			out(float64(s.Actors.DeadLetters()))
		}
	case journalCommits, journalAppends:
		return func(_ context.Context, s *Sources, out emit) {
			g, ok := s.Journal.(journal.Grouping)
			if !ok {
				return
			}
			if name == journalCommits {
				out(float64(g.Groups().Commits))
				return
			}
			out(float64(g.Groups().Appends))
		}
	case problem:
		return func(_ context.Context, s *Sources, out emit) {
			if s.Problems == nil {
				return
			}
			for k, n := range s.Problems() {
				out(float64(n), attrKind, k[0], attrLevel, k[1])
			}
		}
	case httpActive, httpShed, sockets, nodeReady, nodeDraining, nodeDrained:
		return nodeMetric(name)
	}
	return nil
}

// typeMetric emits the named metric for one entity type.
func typeMetric(name, typ string, t sharding.TypeStats, out emit) {
	one := func(v float64) { out(v, attrType, typ) }
	switch name {
	case asks:
		for code, n := range t.Asks.Failed {
			out(float64(n), attrType, typ, attrOutcome, string(code))
		}
		out(float64(t.Asks.Succeeded), attrType, typ, attrOutcome, "ok")
	case entitiesTransferred:
		out(float64(t.Transferred), attrType, typ, attrResult, "transferred")
		out(float64(t.Untransferred), attrType, typ, attrResult, "untransferred")
		out(float64(t.Adopted), attrType, typ, attrResult, "adopted")
	case timersCanceled:
		out(float64(t.TimersCanceled), attrType, typ)
	case statesLost:
		for reason, n := range t.StatesLost {
			out(float64(n), attrType, typ, attrLossReason, reason)
		}
	case buffered:
		one(float64(t.Buffered))
	case refused:
		one(float64(t.Refused))
	case resent:
		one(float64(t.Resent))
	case overloaded:
		one(float64(t.Overloads))
	case dropped:
		one(float64(t.Dropped))
	case tellsLost:
		one(float64(t.LostTells))
	case entities:
		one(float64(t.Entities))
	case entitiesStarted:
		one(float64(t.Started))
	case entitiesShed:
		one(float64(t.Shed))
	case entitiesReloaded:
		one(float64(t.Reloaded))
	case entitiesSize:
		one(float64(t.Bytes))
	case entitiesPassivated:
		one(float64(t.Passivated))
	case shards:
		one(float64(t.Running))
	}
}

// backgroundMetric counts failing background work by type. It is 0 on a node without such work.
func backgroundMetric(_ context.Context, s *Sources, out emit) {
	if s.Background == nil {
		return
	}
	byType := s.Background()
	if len(byType) == 0 {
		out(0)
	}
	for typ, failures := range byType {
		out(float64(len(failures)), attrType, typ)
	}
}

// stuckMetric counts stuck entities by type and method, because there are too many ids. It is
// 0 if no entity is stuck, because alerts cannot tell a missing metric from a dead node.
func stuckMetric(name string, stuck []sharding.StuckEntity, out emit) {
	if len(stuck) == 0 {
		out(0)
	}
	type key struct{ typ, method string }
	count, longest := map[key]int{}, map[key]time.Duration{}
	for _, e := range stuck {
		k := key{e.Type, e.Method}
		count[k]++
		longest[k] = max(longest[k], e.For)
	}

	for k, n := range count {
		v := float64(n)
		if name == stuckLongest {
			v = longest[k].Seconds()
		}
		out(v, attrType, k.typ, attrEntityMethod, k.method)
	}
}

func workflowMetric(name string, types []Workflows, out emit) {
	for _, w := range types {
		switch name {
		case workflowsOpen:
			for stage, n := range w.Open {
				out(float64(n), attrType, w.Type, attrStage, stage)
			}
		case workflowsEnded:
			for stage, n := range w.Ended {
				out(float64(n), attrType, w.Type, attrStage, stage)
			}
		case workflowsFailed:
			out(float64(w.Failed), attrType, w.Type)
		case workflowsNotUndone:
			out(float64(w.NotUndone), attrType, w.Type)
		case workflowsHandedOver:
			out(float64(w.HandedOver), attrType, w.Type)
		}
	}
}

func projectionMetric(name string, views func() []View, out emit) {
	if views == nil {
		return
	}
	for _, v := range views() {
		if name == reactionRejections {
			if v.Reaction {
				out(float64(v.Rejected), attrView, v.Name)
			}
			continue
		}
		value := v.Lag.Seconds()
		if name == viewBuilding {
			value = float64(v.Building)
		}
		out(value, attrView, v.Name, attrViewVersion, strconv.Itoa(v.Version))
	}
}

func clusterMetric(name string, c cluster.Stats, out emit) {
	switch name {
	case sessionMargin:
		// Without any session the margin would be decades.
		out(max(c.SessionLeft, -time.Minute).Seconds())
	case leader:
		out(boolToFloat(c.Leads))
	case raftTerm:
		out(float64(c.Term))
	case raftSilence:
		out(c.LeaderSilent.Seconds())
	case raftIndex:
		out(float64(c.LastIndex), attrLog, "last")
		out(float64(c.CommitIndex), attrLog, "committed")
		out(float64(c.AppliedIndex), attrLog, "applied")
	}
}

func viewMetric(name string, v *member.View, out emit) {
	switch name {
	case generation:
		out(float64(v.Generation))
	case tableIndex:
		out(float64(v.Index))
	case members:
		n := map[member.Status]int{}
		for _, m := range v.Members {
			n[m.Status]++
		}
		for _, status := range []member.Status{member.Joining, member.Up, member.Leaving, member.Exiting, member.Down} {
			out(float64(n[status]), attrStatus, status.String())
		}
	}
}

func nodeMetric(name string) func(ctx context.Context, s *Sources, out emit) {
	return func(ctx context.Context, s *Sources, out emit) {
		switch {
		case name == httpActive && s.Requests != nil:
			out(float64(s.Requests()))
		case name == httpShed && s.Shed != nil:
			for outcome, n := range s.Shed() {
				out(float64(n), attrOutcome, outcome)
			}
		case name == sockets && s.Sockets != nil:
			out(float64(s.Sockets()))
		case name == nodeReady && s.Ready != nil:
			out(boolToFloat(s.Ready(ctx)))
		case name == nodeDraining && s.Draining != nil:
			out(boolToFloat(s.Draining()))
		case name == nodeDrained && s.Drained != nil:
			out(boolToFloat(s.Drained()))
		}
	}
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// asksProducer builds the histogram of asks from the regions' atomic counters. An instrument would
// cost several times as much per ask.
type asksProducer struct{ m *Metrics }

var _ sdk.Producer = asksProducer{}

// Produce implements metric.Producer.
func (p asksProducer) Produce(context.Context) ([]metricdata.ScopeMetrics, error) {
	s := p.m.sources.Load()
	if s == nil || s.Regions == nil {
		return nil, nil
	}
	d, bounds := catalogEntry(askDuration), latencyBounds()
	h := metricdata.Histogram[float64]{Temporality: metricdata.CumulativeTemporality}
	now := time.Now()
	for typ, t := range s.Regions.Stats() {
		h.DataPoints = append(h.DataPoints, metricdata.HistogramDataPoint[float64]{
			Attributes: attribute.NewSet(attribute.String(attrType, typ)), Time: now,
			Count: t.Asks.Timed(), Sum: t.Asks.Sum.Seconds(), Bounds: bounds, BucketCounts: t.Asks.Latency,
		})
	}

	return []metricdata.ScopeMetrics{{
		Scope:   instrumentation.Scope{Name: scope},
		Metrics: []metricdata.Metrics{{Name: d.Name, Unit: d.Unit, Description: d.Help, Data: h}},
	}}, nil
}

// latencyBounds returns the bounds of the histogram of asks, in seconds.
func latencyBounds() []float64 {
	var bounds []float64
	for _, b := range sharding.LatencyBounds() {
		bounds = append(bounds, b.Seconds())
	}
	return bounds
}

func effectsMetric(_ context.Context, s *Sources, out emit) {
	if s.MissedEffects == nil {
		return
	}
	for typ, n := range s.MissedEffects() {
		out(float64(n), attrType, typ)
	}
}
