// Package memorylimit tests that three processes with 512 MiB each survive far more state, and far more
// waiting workflows, than fit into their memory. It needs root, PostgreSQL and the build tag ecslab.
//
// The flags -accounts, -workflows, -outage and -mib set the sizes. To compare with another release, copy the
// directory service into its checkout, build it there, and pass the program's absolute path as -service.
package memorylimit
