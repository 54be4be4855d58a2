package cluster

import "github.com/holdfast-go/holdfast/internal/protocol/table"

// Observer is notified of changes to the cluster's table of members and shard owners. Its
// methods are called one at a time, in the order of the changes. They run on the
// goroutine that updates the table, so they must not block or call methods of the
// [Cluster].
type Observer interface {
	// TableReset replaces the observer's entire copy of the table.
	TableReset(s table.Snapshot)
	// TableChanged reports the changes made by one command.
	TableChanged(d table.Delta)
}
