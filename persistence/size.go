package persistence

import (
	"math"
	"reflect"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Size implements sharding.Sized. It runs after every command, so it calls the state's own method only if
// the type has a size limit.
func (e *entity) Size() int {
	n := int(e.b.state.Size())
	switch {
	case e.b.size != nil && e.b.limitsBytes:
		return n + e.b.size(e.state)
	case e.b.fixedSize:
		return n
	case e.b.replaces:
		return n + int(e.stateBytes)
	}
	return n + int(e.stateBytes) + int(e.bytes)
}

// hasFixedSize reports whether values of t refer to no other memory.
func hasFixedSize(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Array:
		return hasFixedSize(t.Elem())
	case reflect.Struct:
		for f := range t.Fields() {
			if !hasFixedSize(f.Type) {
				return false
			}
		}
		return true
	}
	return t.Kind() <= reflect.Complex128
}

// stateBytesAfter returns the value of e.stateBytes after w, whose last event has the number seq.
func (e *entity) stateBytesAfter(w *preparedWrite, seq uint64, newHistory bool) int {
	switch events := w.append.Events; {
	case e.b.replaces && len(events) > 0:
		return len(events[len(events)-1].Payload)
	case newHistory:
		return max(w.bytes-int(e.bytes), snapshotBytes(w.append.Snapshot))
	case w.append.Snapshot != nil || w.laterSnapshot != nil:
		return snapshotBytes(w.append.Snapshot) + snapshotBytes(w.laterSnapshot)
	case e.snapSeq == seq: // the snapshot has failed, but e.bytes is reset
		return int(e.stateBytes) + w.bytes
	}
	return int(e.stateBytes)
}

func snapshotBytes(s *journal.Snapshot) int {
	if s == nil {
		return 0
	}
	return len(s.Payload)
}

func saturated(n int) uint32 { return uint32(min(n, math.MaxUint32)) }
