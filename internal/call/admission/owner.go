package admission

import (
	"runtime"
	"sync"
	"weak"
)

// gates maps weak pointers to *Gate. It lets public packages find the gate of a node without
// exposing the gate in their APIs.
var gates sync.Map //nolint:gochecknoglobals // each entry belongs to one node and is removed with it

// Attach makes g the gate of owner for as long as owner is reachable.
func Attach[T any](owner *T, g *Gate) {
	key := weak.Make(owner)
	gates.Store(key, g)
	runtime.AddCleanup(owner, func(key weak.Pointer[T]) { gates.Delete(key) }, key)
}

// Of returns the gate that is attached to owner, or a new gate if there is none.
func Of[T any](owner *T) *Gate {
	attached, _ := gates.Load(weak.Make(owner))
	if g, ok := attached.(*Gate); ok {
		return g
	}
	return &Gate{}
}
