// Package inmemory tests that in-memory entities keep their state on simulated clusters.
//
// TestSimulation runs generated programs through skewed load, scaling, rolling updates, rollbacks, stalls, crash
// loops and the loss of the leader. The environment variable SEED selects the first program, and RUNS
// the number of programs.
package inmemory
