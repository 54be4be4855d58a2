package workflow

import (
	"container/list"
	"context"
	"fmt"
	"iter"
	"sync"

	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// maxStreams limits the streams that one attempt writes to.
	maxStreams = 100
	// valueOverhead and streamOverhead are added to the sizes of values and of the names of streams.
	valueOverhead  = 4
	streamOverhead = 512
	// maxPart is the approximate size of the values in one message.
	maxPart = 64 << 10
)

// values is a list of encoded values. It only grows, so a slice of it can be used without a lock.
type values struct {
	Data []byte `json:"data,omitempty"`
	// Ends has the offset in Data after each value.
	Ends []int32 `json:"ends,omitempty"`
}

func (v *values) len() int { return len(v.Ends) }

func (v *values) size() int { return len(v.Data) + valueOverhead*len(v.Ends) }

func (v *values) add(data []byte) {
	v.Data = append(v.Data, data...)
	v.Ends = append(v.Ends, int32(len(v.Data)))
}

// after returns the values after the first n. It stops after the value with which they reach limit bytes.
func (v *values) after(n, limit int) (part values) {
	if n < 0 || n >= v.len() {
		return part
	}
	var start int32
	if n > 0 {
		start = v.Ends[n-1]
	}

	for _, end := range v.Ends[n:] {
		if part.size() >= limit {
			break
		}
		part.Ends = append(part.Ends, end-start)
		if end > start {
			part.Data = v.Data[start:end:end]
		}
	}
	return part
}

// all yields the values. It stops at an invalid offset, since v may come from another node.
func (v *values) all() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var start int32
		for _, end := range v.Ends {
			if end < start || int(end) > len(v.Data) || !yield(v.Data[start:end:end]) {
				return
			}
			start = end
		}
	}
}

// output holds the values that one attempt has written. It is guarded by outputMemory.mu.
type output struct {
	place, token string
	streams      map[string]*values
	size         int
	// attempt is the context of an attempt on this node. It is nil after the attempt has finished, and
	// for a copy of the output of another node.
	attempt context.Context //nolint:containedctx // only its state is used
	// err is the reason why a value is missing. No value is added after that.
	err error
	// complete is set when the attempt has finished and no value is missing.
	complete bool
	// owner is the entity that offers the output to readers, or nil.
	owner *streams
	// finished is the element of a complete output in outputMemory.finished.
	finished *list.Element
}

// outputMemory limits the output of one workflow type on one node.
type outputMemory struct {
	// mu also guards all outputs and streams of the node.
	mu          sync.Mutex
	used, limit int
	// finished lists the complete outputs, oldest first. They are discarded to make room.
	finished list.List
}

// ShareOutputMemory replaces the memory for the type's streams with that of another workflow type. The
// node calls it before it starts.
func (t boundType) ShareOutputMemory(with sharding.Entity) {
	if other, ok := with.(boundType); ok && t.b != nil && other.b != nil {
		t.b.memory = other.b.memory
	}
}

// add appends a value to a stream of o. If the value does not fit, it sets o.err.
func (m *outputMemory) add(o *output, stream string, data []byte) {
	size, v := len(data)+valueOverhead, o.streams[stream]
	if v == nil {
		size += len(stream) + streamOverhead
	}
	switch {
	case o.err != nil:
	case v == nil && len(o.streams) == maxStreams:
		o.err = fmt.Errorf("%w: an attempt can write to at most %d streams", ErrTooLarge, maxStreams)
	case o.size+size > MaxOutput:
		o.err = fmt.Errorf("%w: the output of an attempt is limited to %d bytes", ErrTooLarge, MaxOutput)
	case !m.reserve(size):
		o.err = ErrOutputFull
	default:
		if v == nil {
			v = &values{}
			o.streams[stream] = v
		}
		v.add(data)
		o.size += size
	}
}

// reserve reports whether size bytes are available, and counts them as used.
func (m *outputMemory) reserve(size int) bool {
	for m.used+size > m.limit {
		oldest := m.finished.Front()
		if oldest == nil {
			return false
		}
		o, _ := oldest.Value.(*output)
		m.withdraw(o) // its waiting readers have all of it, so they need no reply
	}
	m.used += size
	return true
}

// withdraw removes o from its entity. Its memory is released unless its attempt may still need to send it
// to another owner.
func (m *outputMemory) withdraw(o *output) {
	if s := o.owner; s != nil {
		o.owner = nil
		delete(s.outputs, o.place)
		for name, current := range s.current {
			if current == o {
				delete(s.current, name)
			}
		}
	}

	if o.finished != nil {
		m.finished.Remove(o.finished)
		o.finished = nil
	}
	if o.attempt == nil {
		m.used -= o.size
		o.size, o.streams = 0, nil
	}
}
