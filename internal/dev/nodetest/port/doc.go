// Package port tests the application port of nodes that are short of CPU time, memory or file descriptors. It also
// checks that load shedding leaves healthy programs alone.
//
// These tests depend on the real scheduler and kernel, so they use real time and need the build tag system. The nodes
// run in their own process with one processor.
package port
