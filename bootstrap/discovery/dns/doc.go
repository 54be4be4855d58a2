// Package dns discovers nodes from a DNS name that resolves to all of their
// addresses:
//
//	found, err := dns.New(dns.Config{Query: "bank.production.local"})
//
// AWS Cloud Map provides such names, as does a headless Kubernetes Service. The
// discovery reads A and AAAA records, or SRV records, which also include the port.
//
// A name that does not exist yields no candidates and no error. A failed query
// returns an error. If only some targets of the SRV records cannot be resolved, the
// discovery returns the others and logs a warning. A node without a store can then
// join a cluster, but does not form one.
//
// # Limits
//
// On Kubernetes, the Service must set publishNotReadyAddresses: true. Otherwise it
// lists only ready pods, and no pod becomes ready until the nodes have found each
// other. The discovery reports this as an error after 10 s.
//
// Route 53 and Cloud Map return at most eight addresses, chosen at random. New
// nodes can still join a larger cluster, because finding one member is enough.
// Only the initial start may take longer, until every node has appeared in a
// response. The discovery logs one warning about this. The sources ecs and cloudmap
// of package open do not have this limit.
package dns
