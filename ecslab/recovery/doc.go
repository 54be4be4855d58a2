// Command recovery measures how soon a cluster serves requests again after a fault. It uses real
// processes, each with its own address (see package ecslab/vpc).
//
//	demo-bank  demo-bank  demo-bank  demo-bank  demo-bank     one task each, three zones
//	    ▲          ▲          ▲          ▲          ▲         one SQLite file, in memory
//	    │          └── faults of package internal/dev/chaos/nemesis
//	    │
//	light load, and one deposit into each shard that is concerned
//
// docs/reference/measurements.md explains each row, and docs/internals/fault-injection.md how to run it.
//
// The load is an open loop with a constant rate and no retries. Latency is measured from the
// scheduled time of each request. Requests go to ready nodes, whose readiness is polled every
// 100 ms. At the moment of the fault, one deposit is sent to each affected shard and retried
// until it succeeds. The cluster has recovered when all of these deposits are acknowledged.
package main
