// Command recovery measures how soon a cluster serves requests again after a fault. It uses real
// processes, each with its own address (see package ecslab/vpc).
//
//	demo-bank  demo-bank  demo-bank  demo-bank  demo-bank     one task each, three zones
//	    ▲          ▲          ▲          ▲          ▲         one SQLite file, in memory
//	    │          └── faults of package chaos/nemesis
//	    │
//	light load, and one deposit into each shard that is concerned
//
// docs/reference/recovery-times.md says what each row means and how to run it.
//
// The load is an open loop: it sends at a constant rate, whether or not answers
// come, and counts from when a request was to begin. It sends to nodes that say
// they are ready, asked every 100 ms, and it never repeats a request. Shards count
// as served when a deposit into each has been acknowledged; those deposits are sent
// at the moment of the fault, all at once, and repeated until they are.
package main
