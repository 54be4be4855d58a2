// Package protocol simulates the cluster protocol in virtual time, at thousands of histories
// per minute. Each history is determined by a seed and runs in one goroutine.
//
// All decisions come from production code: internal/protocol, internal/protocol/table,
// internal/protocol/placement, internal/protocol/session, internal/protocol/voters, internal/protocol/generation, sbr and bootstrap.
// The shell that drives them, raft, the network, the clocks and the store are models, which
// produce the faults that the protocol must tolerate.
//
//	clients ───> regions ───> entities ───> journal, claim row
//	                │ table      ▲ session        ▲
//	                ▼            │                │ slow, away, in doubt
//	  raft <──── shell of a node: renew, push, certify, call the roll
//	   ▲            │
//	   └── network: loses, delays, repeats, cuts one way or both; machines
//	       refuse or are silent; processes pause, die, come back elsewhere
//
// A history forms a cluster of two to six nodes, injects at least [LeastFaults] faults, reverts
// them, and waits until every shard is served again. It lasts at least [AtLeast] in virtual
// time. Some faults, called snipers, are triggered by a protocol step: a committed assignment,
// a registered voter change, a promise, a claim or a renewal in flight. Nodes also shut down
// during partitions, with the time limits of a real shutdown.
//
// # Invariants checked at each relevant step
//
//	I1  Executions of a shard never go back in (generation, epoch); no two nodes
//	    hold activations of one shard under valid sessions when it is executed;
//	    rows of the table change as placement.History allows.
//	I2  Tokens of accepted writes never go back; no write of an activation is
//	    accepted after a later one has read the history.
//	I3  A place of a generation's log is committed once, and what is applied is
//	    what was committed; a successor that grants sessions at once has all that
//	    its predecessor ever commits; acknowledged commands are in the journal
//	    where they were said to be, and reads show what was acknowledged before.
//	I4  Every call ends; what was said not to have run is not in the journal.
//	I5  Commands of a client that were acknowledged are in its order.
//	I6  A term has one leader; no session is confirmed by a renewal that was sent
//	    after the next generation was claimed; the row's generation only grows, and
//	    it names voters before they are committed; a session counts from the request
//	    that was confirmed; neither the end of a session nor a successor comes while a
//	    session that it takes for expired is valid.
//	I7  After the last fault all processes are members of one cluster with equal
//	    tables, the row names raft's voters, and every shard is served through
//	    every node.
//	I8  No process waits without a session for longer than it may; recovery and
//	    leaving end in time.
//	I9  A command is in the journal once.
//	I24 An in-memory state that is kept in a new generation has not run elsewhere.
//
// The simulation also checks that no running process is proved dead, that a leaving node claims
// no generation, and that a leader confirms no session after reading a newer generation.
//
// # False refusals
//
// In three of five histories, connections to running processes are refused: in one direction or
// both, briefly or for long, and during a join, a leave or an election. In two of these three the
// nodes do not trust refusals, and all invariants must hold. In the third they do, so I1, I6 and reads
// are checked only until a node has taken a running process for dead. Scripts such as
// [RefusedMember] check that a healthy majority keeps its generation even then. In [RefusedMember],
// [RefusedInTurn] and [RefusedPaths] no process is held up, so all invariants must hold. These scripts
// also check that a running node counts as crashed only if it has refused all members, at least two.
//
// # Roles
//
// With [Options.Roles], a cluster has four to seven nodes, some of which only call entities. In half of these
// histories, one version ignores roles when it chooses voters, so leaders with different rules alternate. A third
// have no store. I7 then also requires that the back ends get their votes. TestInvariantsWithRoles runs them.
//
// TestInvariantsWithMaxVoters runs larger clusters in which most members vote; see [Options.MaxVoters].
//
// # Replay
//
//	go test ./internal/dev/sim/protocol -run TestProtocolInvariants -v -seed N          what happened
//	go test ./internal/dev/sim/protocol -run TestProtocolInvariants -v -seed N -trace   every event
//	go test ./internal/dev/sim/protocol -run TestPlantedBugsAreFound -v -mutations . -hunt 500   the bugs that it must find
//
// A seed replays byte for byte (TestSeedReplaysByteForByte), on every machine
// and at any GOMAXPROCS.
//
// # Limits
//
// A simulated node has no decision logic of its own (TestSimulationHasNoRuleOfItsOwn). It uses
// the state machines and the join and leave functions of internal/protocol, but only models the
// execution of their decisions. The real execution is tested in package cluster, and by package
// sim with less control. The model of hashicorp/raft has no snapshots or log compaction. Each
// shard holds one entity, handoff has no barriers, and each client has one command in flight.
package protocol
