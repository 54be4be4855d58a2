package shapes

import (
	"encoding/json"
	"strings"
	"sync/atomic"

	"github.com/holdfast-go/holdfast/internal/encoding/jsondiff"
)

// A Watch detects the first value that a node stores in each of some fields. It is safe for concurrent use.
type Watch struct {
	byType map[string][]*watchedField
	stored chan Field
}

type watchedField struct {
	Field

	// key precedes the field's value in JSON.
	key  []byte
	seen atomic.Bool
}

// NewWatch returns a Watch for the given fields.
func NewWatch(fields []Field) *Watch {
	w := &Watch{byType: map[string][]*watchedField{}, stored: make(chan Field, len(fields))}
	for _, f := range fields {
		name, _ := json.Marshal(f.Path[strings.LastIndexByte(f.Path, '.')+1:]) // cannot fail for a string
		w.byType[f.Type] = append(w.byType[f.Type], &watchedField{Field: f, key: append(name, ':')})
	}
	return w
}

// Stored returns a channel that receives each field at most once.
func (w *Watch) Stored() <-chan Field { return w.stored }

// Observe searches a stored value for the fields. It never blocks, and does nothing if w is nil.
func (w *Watch) Observe(entityType, value string, version uint16, payload []byte) {
	if w == nil {
		return
	}

	for _, f := range w.byType[entityType] {
		wanted := !f.seen.Load() && f.Value == value && f.Version == version
		if !wanted || !jsondiff.HasValue(payload, f.key) {
			continue
		}

		found := f.Field
		found.Sample = jsondiff.Sample(payload, f.Path) // the key may belong to another object
		if found.Sample != "" && !f.seen.Swap(true) {
			w.stored <- found
		}
	}
}
