package once

import "context"

// VoidMethod is the method of persistence.CancelCommand, which also stores secrets. It never changes a state.
const VoidMethod = "holdfast.void"

// IsLive reports whether a call bypasses the invocation, and therefore runs in every run.
func (n Naming) IsLive(query bool) bool { return n.Live || (query && n.Record != "") }

// Inherits reports whether a command ID was in the context that the function has received.
func (v *Invocation) Inherits(id string) bool { return v != nil && id != "" && id == v.cfg.Inherited }

// Bypassed must be called for each live call. It does not use the store.
func (v *Invocation) Bypassed(ctx context.Context, n Naming, to Target, query bool) {
	if query {
		if n.Record == "" {
			v.guarded.Store(true)
		}
		return
	}

	v.mu.Lock()
	defer v.mu.Unlock()
	if to.Method == VoidMethod {
		return
	}
	if v.env.Store != nil && n.Live && len(v.sentLive) < maxRecords {
		v.sentLive = withEntry(v.sentLive, Target{Type: to.Type, ID: to.ID}, to)
	}
	if len(v.replayedFrom) == 0 {
		return
	}
	if call, ok := v.replayedFrom[to.entityHash()]; ok {
		v.reportStale(ctx, call)
	}
}
