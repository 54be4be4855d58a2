// Package observe provides a node's metrics and traces, and adds trace IDs to its log.
//
// Metrics are enabled by default, at /metrics on the management port. Tracing needs a provider from
// the OpenTelemetry SDK:
//
//	tracing, err := observe.NewTracing(provider)
//	err = holdfast.Run(ctx, holdfast.Config{Observe: holdfast.Observe{Tracing: tracing}, …})
//
// # Where to start
//
//   - [NewTracing] enables tracing.
//   - [LogHandler] adds trace and span IDs to log records.
//   - holdfast.Node.MeterProvider publishes your own metrics with the node's.
//   - [Catalog] lists every metric. The [metrics reference] is generated from it.
//
// The node sets up the rest.
//
// # Data flow
//
//	counters, hooks of sharding, cluster, remote, actor, journal
//	   │ read on request                  │ spans of calls whose ctx is sampled
//	   ▼                                  ▼
//	metrics ──▶ /metrics (Prometheus)   Tracing ──▶ the program's TracerProvider
//	        └─▶ a Reader (OTLP, …)               └─▶ W3C trace context between nodes
//
// # Guarantees
//
//  1. A running node's /metrics has the metrics in the catalog, under the names that the dashboard and
//     the alerts use. It also has runtime and process metrics, and any that the program adds.
//  2. A trace follows a command from the request through routing (the region), the connection
//     between nodes (the lane) and the entity to the store. The trace continues across nodes,
//     even while the entity's shard moves.
//  3. For a call that is not traced, the only cost of tracing is a check of its ctx. Metrics cost
//     one atomic addition per call, and one call in eight also reads the clock twice
//     (BenchmarkObservedAsk).
//  4. A Reader receives every metric in /metrics, under the same name.
//  5. Metric attributes have low cardinality: entity types, codes, statuses and methods. Entity IDs
//     appear only in spans.
//
// # Concurrency
//
// Everything is safe for concurrent use.
//
// [metrics reference]: https://github.com/holdfast-go/holdfast/blob/main/docs/reference/metrics.md
package observe

// Tests for the statements in the package comment:
//
//   - Guarantee 1: TestEveryMetricIsAtARunningNode
//   - Guarantee 2: TestTraceFollowsCommandAcrossHandoff
//   - Guarantee 4: TestReaderGetsAllScrapedMetrics, TestReaderGetsDurationsOfAsks
