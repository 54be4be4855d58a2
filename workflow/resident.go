package workflow

import (
	"sync/atomic"

	"github.com/holdfast-go/holdfast/sharding"
)

// entityBytes is the fixed part of an entity's size, as documented for sharding.Passivation.MaxBytes.
const entityBytes = 500

// residency measures the workflows of a type that have a run. They cannot be evicted, so waiting ones must be
// suspended to meet the limits of Passivation.
type residency struct{ entities, bytes atomic.Int64 }

func (r *residency) exceeds(p sharding.Passivation) bool {
	return (p.MaxBytes > 0 && r.bytes.Load() > p.MaxBytes) || (p.MaxEntities > 0 && r.entities.Load() > int64(p.MaxEntities))
}

// updateResidency updates the workflow's part of hostedType.resident.
func (r *runner) updateResidency() {
	var size int64
	if r.x != nil {
		size = int64(entityBytes + len(r.activation.ID) + r.Size())
	}
	r.hosted.resident.entities.Add(min(size, 1) - min(r.counted, 1))
	r.hosted.resident.bytes.Add(size - r.counted)
	r.counted = size
}
