// Package holdfast runs stateful services: small, single-threaded, durable
// entities distributed over a cluster that forms and recovers automatically.
//
//	func main() {
//		err := holdfast.Run(context.Background(), holdfast.Config{
//			Cluster:  "bank",
//			Entities: []sharding.Entity{accounts},
//			Journal:  memory.New(),
//			HTTP:     &holdfast.HTTP{Addr: ":8080", Handler: api},
//		})
//		if err != nil {
//			slog.Error("bank stopped", slog.Any("error", err))
//		}
//		os.Exit(holdfast.ExitCode(err))
//	}
//
// Here api returns the program's http.Handler, which calls entities through the
// node:
//
//	balance, err := deposit.Ask(r.Context(), node, "tenant-a/42", Deposit{Amount: 100})
//
// # Where to start
//
//   - [Config] configures a node. Most programs set only its first six fields.
//   - [Run] starts a node and stops it on SIGTERM or SIGINT.
//   - [ExitCode] converts the error from Run to a process exit code.
//   - [Start] and [Node.Shutdown] are for programs that manage the node's
//     lifetime themselves.
//
// Entities are declared with package persistence (event-sourced entities) or
// package sharding (in-memory entities and calls). This package only assembles a
// node. Its other main components are cluster (membership and sessions), bootstrap
// (joining or forming a cluster), httpapi (health and management) and
// coordinatedshutdown (shutdown phases).
//
// # Startup
//
//	store reachable (15) ──> cluster port (14) ──> management port: alive, not ready (19)
//	  ──> bootstrap: join or form (12, 13) ──> up, session held
//	  ──> application port (14) ──> ready
//
// Each number in parentheses is the exit code of the process if that step fails. [Start]
// returns after the last step, or returns a [*StartError] that identifies the failed step.
// Start waits up to Config.StoreTimeout for the store. The other steps may wait until ctx
// is done.
//
// # Shutdown
//
// A node stops when the program calls [Node.Shutdown] or when [Run] receives a
// signal. It also stops if it loses its membership or its store, or if one of its
// components fails. In every case it runs the same phases, once:
//
//	not ready, shards move to other nodes, requests are still served
//	  ──> application port closes ──> remaining shards stop ──> node leaves the cluster
//	  ──> cluster port closes
//
// The cluster port closes last because other nodes may treat a refused connection
// as proof that this node no longer runs any entities.
package holdfast
