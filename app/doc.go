// Package app is the main function of a Holdfast service. It provides the command line,
// settings, logs, traces and deployment files, so that a program only has to supply its entities
// and routes:
//
//	func main() {
//		app.Main(holdfast.Config{Cluster: "shop", Entities: entities, HTTP: &holdfast.HTTP{Handler: routes}}, nil)
//	}
//
// The program then has these commands:
//
//	shop dev           run three nodes on this machine, on SQLite and behind one address
//	shop serve         run one node, configured by flags or HOLDFAST_* variables
//	shop deploy-files  write a Dockerfile and the files for Kubernetes and ECS
//	shop healthcheck   check whether a node is alive
//	shop check-store   check that this release fits the stored data
//	shop create-table  create the DynamoDB table for a journal
//	shop --version
//
// serve detects ECS and Kubernetes, derives Go's memory limit from the container's, and exits if
// the node hangs. Its settings are listed in [Commands].
//
// # Where to start
//
//   - [Main] runs a program that needs only entities, routes and flags.
//   - [Program] adds hooks: Setup for views and other resources, and Background for work such as
//     consuming a queue.
//   - [Env.OpenView] opens the database for views that belongs to the node's store.
//
// # Leaving out stores and platforms
//
// By default a program supports every store and platform. These build tags remove one, along with
// its dependencies:
//
//	holdfast_noaws       DynamoDB, ECS, Cloud Map and IAM authentication for RDS
//	holdfast_nopostgres  PostgreSQL
//	holdfast_nosqlite    SQLite, which dev needs unless HOLDFAST_STORE is set
//
// A setting that needs a removed part is rejected at startup. Kubernetes support has no
// dependencies and is always included.
//
// # Exit codes
//
// A program exits with 0 on success and with 2 if the command line or the configuration is
// invalid. A node that stops by itself exits with a code from package coordinatedshutdown. Any
// other failure exits with 1.
//
// [Commands]: https://github.com/holdfast-go/holdfast/blob/main/docs/reference/commands.md
package app
