package problems

// NodeMemory describes the memory use of a node.
type NodeMemory struct {
	// Node is the node's name, and ID is its member ID.
	Node string `json:"node"`
	ID   string `json:"id"`
	// LiveBytes is the size of the goroutine stacks plus the heap that survived the latest garbage collection.
	LiveBytes int64 `json:"liveBytes"`
	// LimitBytes is the Go memory limit, or 0 if there is none.
	LimitBytes int64 `json:"limitBytes"`
	// Largest lists up to three entity types, starting with the one that uses the most memory.
	Largest []TypeMemory `json:"largest,omitempty"`
}

// TypeMemory is the estimated size of the entities of one type that a node has in memory.
type TypeMemory struct {
	Type  string `json:"type"`
	Bytes int64  `json:"bytes"`
}
