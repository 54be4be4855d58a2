// Package database (for Holdfast's own use) runs a private PostgreSQL server as a task of a
// [github.com/holdfast-go/holdfast/ecslab/vpc.VPC], and injects faults into its network link.
//
// The data is kept in memory and is lost when the program exits. PostgreSQL cannot run as root, so the
// server runs as the user postgres or nobody. It must be installed (on Debian: apt-get install
// postgresql).
package database
