package wire

import (
	"encoding/binary"
	"iter"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/holdfast-go/holdfast/internal/wire/field"
)

// Size limits for the chain of callers in a call, in bytes. An oversized chain first loses the
// names of its most recent callers, and then its oldest callers.
const (
	maxCallers   = 32 << 10
	maxNamed     = 4 << 10
	callerNumber = 1 + 8 // size of a field with a number
)

// AppendCaller appends a waiting caller to an encoded chain. run identifies the caller's
// execution, and name is a human-readable description.
func AppendCaller(callers []byte, run uint64, name string) []byte {
	size := callerNumber
	if name != "" && len(callers)+len(name) <= maxNamed {
		size += field.SizeBytes(len(name))
	} else {
		name = ""
	}

	for len(callers)+field.SizeBytes(size) > maxCallers {
		_, _, n := protowire.ConsumeField(callers)
		if n < 0 {
			callers = nil
			break
		}
		callers = callers[n:]
	}

	b := make([]byte, 0, len(callers)+field.SizeBytes(size))
	b = append(b, callers...)
	b = protowire.AppendTag(b, 1, protowire.BytesType)
	b = protowire.AppendVarint(b, uint64(size))
	b = protowire.AppendTag(b, 1, protowire.Fixed64Type)
	b = protowire.AppendFixed64(b, run)
	return field.AppendBytes(b, callerName, name)
}

// Callers iterates over the run number and name of each caller in an encoded chain, oldest
// first. It stops at invalid data.
func Callers(b []byte) iter.Seq2[uint64, string] {
	return func(yield func(uint64, string) bool) {
		for len(b) > 0 {
			num, typ, n := protowire.ConsumeTag(b)
			if n < 0 || num != 1 || typ != protowire.BytesType {
				return
			}
			b = b[n:]
			c, n := protowire.ConsumeBytes(b)
			if n < 0 || len(c) < callerNumber || c[0] != byte(protowire.EncodeTag(1, protowire.Fixed64Type)) {
				return
			}

			b = b[n:]
			var name []byte
			if rest := c[callerNumber:]; len(rest) > 0 {
				if num, typ, n := protowire.ConsumeTag(rest); n > 0 && num == 2 && typ == protowire.BytesType {
					name, _ = protowire.ConsumeBytes(rest[n:])
				}
			}

			if !yield(binary.LittleEndian.Uint64(c[1:]), string(name)) {
				return
			}
		}
	}
}
