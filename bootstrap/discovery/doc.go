// Package discovery defines how a starting node finds the addresses of other
// nodes. Each subpackage queries one kind of source:
//
//	found, err := dns.New(dns.Config{Query: "bank.internal"})
//	err = holdfast.Run(ctx, holdfast.Config{Discovery: found, …})
//
// A [Discovery] only returns candidates. Package bootstrap verifies them by
// probing, and stops using discovery once the node has joined a cluster. A failed
// or incomplete discovery therefore does not affect a running cluster.
//
// # Where to start
//
//   - Choose a subpackage: static, file, dns, ecs or kubernetes. Package open
//     selects one from a string, and also supports AWS Cloud Map. Package
//     aggregate combines them.
//   - To write your own, implement [Discovery].
package discovery
