// Package bench measures Holdfast beside what it is built on, and prints ratios. Run it
// with "make bench"; [Measurements] has the results.
//
//	BenchmarkRemoteAsk      ask of an entity in another process │ frames on a plain connection
//	BenchmarkLocalAsk       ask of an entity on this node       │ protoactor's RequestFuture
//	BenchmarkIdleMemory     heap of an idle entity
//	BenchmarkMillion        asks of one entity while a million come and go │ while they do not
//	BenchmarkDurableDeposit deposits over HTTP on three nodes   │ the store's group commit
//	BenchmarkBusyEntity     commands of one entity that is followed, or has effects │ of one that is not, and has none
//	BenchmarkBank           deposits, balances, remittances     │ the same, and the 99th percentiles
//	BenchmarkSQLiteAppend   appends to a journal in SQLite      │ the engine driven directly
//	BenchmarkFairness       three processes that write to one SQLite file
//	BenchmarkErase          deposits while others are erased    │ while they are not
//	BenchmarkOverload       completed calls at up to ten times capacity │ that capacity
//	BenchmarkRecovery       entities of a process that died
//	BenchmarkStart          nodes that start together and share many shards
//	BenchmarkBanks          a bank on Holdfast                  │ the same with transactions alone; in persistence/journal/postgres
//	BenchmarkStreams        1,000 steps on three nodes that stream their output to clients
//	BenchmarkWorkflowRecovery, LongWorkflow, SleepingWorkflows
//
// Command followers, beside them, has thousands of clients follow a room while its node dies.
//
// The sides of a comparison take turns for a fraction of a second each, several
// rounds long, in one run: what else the machine does meanwhile hits all of
// them. The ratio is the median over the rounds. No benchmark fails because the
// machine is slow.
//
// Other nodes are other processes: this test binary, started again.
//
// [Measurements]: https://github.com/holdfast-go/holdfast/blob/main/docs/reference/measurements.md
package bench
