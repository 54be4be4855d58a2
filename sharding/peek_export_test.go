package sharding

// WithoutPeek removes the method that serves PeekEntity from a node.
func WithoutPeek(r *Regions) { delete(r.ownMethods, peekName) }
