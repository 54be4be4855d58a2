// Package spike tests that the README's program survives a traffic spike and a store stall. It runs
// three processes with the limits and the variables of a tiny task in the ECS template. It needs root, PostgreSQL, a limit
// of 20,000 open files and the build tag ecslab.
//
// The normal load is a quarter of the measured capacity, unless the flag -rate sets it. -shed=false shows the result
// without the protection, -size selects another size of the template, and -env overrides its variables.
package spike
