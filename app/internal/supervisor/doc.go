// Package supervisor runs the nodes of the dev command as local processes. Like a task scheduler,
// it restarts those that exit.
//
//	          ┌──────────── exits ─────────────┐
//	          ▼                                │
//	start ─▶ running ── ctx ends: SIGTERM ─▶ stopping ── StopWithin: SIGKILL ─▶ gone
//	  ▲       │ exits
//	  └───────┴─ after ReplaceAfter
//
// Guarantees, with the test that proves each:
//
//  1. A node that exits is started again after ReplaceAfter, unless that is
//     negative (TestDeadNodeIsReplaced, TestWithoutReplacementTheLastExitEndsTheRun).
//  2. When Run's context is done, all nodes get SIGTERM immediately, and SIGKILL after
//     StopWithin or Kill (TestStopIsGraceful, TestUnresponsiveNodeIsKilled, TestKillDoesNotWait).
//  3. Run returns after the last process has exited. The nodes die with their parent, even
//     if it is killed (TestNodesDieWithTheirParent, TestGuardKillsOrphan).
//  4. After exit code 2, an invalid configuration, a node is not restarted. Run stops the others
//     and returns an error (TestRejectedConfigurationEndsRun).
//  5. Each line of output is written in one piece, prefixed with the name of its node
//     (TestOutputIsPrefixedLineByLine).
//
// Windows has no SIGTERM, so a node is always killed there.
package supervisor
