// Package experiment tests any service with faults. It implements the command 'chaos test'.
//
// A run sends the requests of a .http file once, repeats them while the nemesis injects faults, and then audits the data.
// One pass through the file is called a session. The first error stops the run.
//
// Only an error of the type violationError is blamed on the service. After any other error, the run is incomplete.
// A slow machine must not cause violations, so a monitor records overloads. Such periods do not count towards the
// time that the service gets to catch up, and they make a timeout inconclusive. The run continues after such a timeout
// in the load, because wrong data would still decide it.
package experiment
