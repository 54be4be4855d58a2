// Package local runs a program that uses package app as three processes on loopback, and injects faults with signals.
// It needs no privileges.
//
// Like an ECS task, each node gets new ports and an empty working and temporary directory. A node is replaced if a fault
// explains its exit. Any other exit is reported as a [NodeError]. No node outlives this process, even after SIGKILL.
package local
