// Package sim runs whole clusters on package rig under random faults, and checks the
// invariants throughout.
//
//	callers ──> nodes of package rig ──> journal
//	              │                        │
//	              └──────── oracle ────────┘
//
// A seed determines the number of nodes, the timing profile, the calls, and the kind, time and
// victim of each fault. After the last fault, the cluster must recover and serve every shard.
// The journal is then compared with the replies that the callers received.
//
// # Checked
//
//	I1  At most one node has open gates for a shard, checked at every execution and
//	    every 10 ms. The (generation, epoch) of a shard's executions never decreases.
//	    Nothing executes behind a closed gate.
//	I2  Histories have no gaps, and the tokens of accepted writes never decrease. Once a
//	    later activation has read the history, no write of an earlier one is accepted.
//	I3  Every acknowledged call is in the journal at the sequence number of its reply.
//	    Every reply includes all changes that were acknowledged before its call began.
//	I4  Every call ends by its deadline. A call whose error says that it has not run is
//	    not in the journal, and its function has had no other account pay.
//	I5  The journal has the calls of one caller through one node to one account in the
//	    order in which they were sent.
//	I6  Once a newer generation has sessions, no session of an older one is renewed.
//	I7  Within 90 s of the last fault all processes are members of one cluster and serve
//	    every shard.
//	I9  A command is in the journal once, and a repeat gets the recorded reply. So does
//	    what its function sends to other accounts. A service outside of the cluster gets
//	    the same idempotency key however often the function runs, and one request without.
//	    Each command with an id ends as in a plain model without faults.
//	I10 A process that is told to leave ends within 110 s.
//	I13 Transfers between multiple accounts are stored completely or not at all. Together with
//	    audits, they have a serial order that agrees with real time (see package serial).
//
// Members also change their status only as member.Status.CanBecome allows, and tables
// with the same generation and index are equal on all nodes.
//
// TestIdiomsPayOnce checks I9 for generated functions that use retry loops, timeouts, errgroup,
// fallbacks, deferred refunds with context.WithoutCancel, and wrapped or joined errors.
//
// # Limits
//
// The limits of package rig apply.
//
// The seed does not control the random numbers of hashicorp/raft and of the scheduler. A
// replay has the same nodes, faults and callers, but other election timeouts and
// interleavings, also with GOMAXPROCS=1. So replay a seed several times:
//
//	go test ./internal/dev/sim -run TestInvariantsHoldUnderRandomFaults -seed N -count 10
package sim
