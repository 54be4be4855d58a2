// Package spike tests that the README's program survives a traffic spike and a store stall with HTTP.ShedLoad. It runs
// three processes with a quarter of a CPU and 512 MiB each. It needs root, PostgreSQL, a limit of 20,000 open files and
// the build tag ecslab.
//
// The normal load is a quarter of the measured capacity, unless the flag -rate sets it. -shed=false shows the result
// without the protection.
package spike
