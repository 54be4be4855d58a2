package remote

import "github.com/holdfast-go/holdfast/cluster/member"

// Identity is a node's response to a probe of its address.
type Identity struct {
	member.Node
	// Cluster is the name of the node's cluster.
	Cluster string
	// ClusterID distinguishes clusters with the same name. It is "" before the node is
	// in one.
	ClusterID string
	// Generation of the cluster, 0 before the node is in one.
	Generation uint64
}
