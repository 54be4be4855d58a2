// Package field reads and writes single fields of protobuf messages.
//
//	const amount = 3<<3 | field.Uint
//	b = field.AppendUint(b, amount, 300)
//
// It is for messages that are sent very often, for which generated code would copy and allocate too much. The
// numbers of the fields must be below 16, so that a tag has one byte.
package field

import (
	"io"

	"google.golang.org/protobuf/encoding/protowire"
)

// The kinds of values. A field begins with its tag, which has its number and the kind of its value.
const (
	// Uint is the kind of numbers and booleans.
	Uint = byte(protowire.VarintType)
	// Bytes is the kind of bytes, strings and messages.
	Bytes = byte(protowire.BytesType)
)

// AppendUint adds a field to a message, unless its value is 0.
func AppendUint(b []byte, tag byte, v uint64) []byte {
	if v == 0 {
		return b
	}
	return appendVarint(append(b, tag), v)
}

// AppendBytes adds a field to a message, unless its value is empty.
func AppendBytes[T string | []byte](b []byte, tag byte, v T) []byte {
	if len(v) == 0 {
		return b
	}
	return append(AppendLen(b, tag, len(v)), v...)
}

// AppendLen adds the tag and the length of a field whose n bytes follow.
func AppendLen(b []byte, tag byte, n int) []byte { return appendVarint(append(b, tag), uint64(n)) }

func appendVarint(b []byte, v uint64) []byte {
	if v < 1<<7 {
		return append(b, byte(v))
	}
	return protowire.AppendVarint(b, v)
}

// SizeUint returns the number of bytes that AppendUint adds.
func SizeUint(v uint64) int {
	if v == 0 {
		return 0
	}
	return 1 + protowire.SizeVarint(v)
}

// SizeBytes returns the number of bytes that AppendBytes adds for a value of n bytes.
func SizeBytes(n int) int {
	if n == 0 {
		return 0
	}
	return 1 + protowire.SizeVarint(uint64(n)) + n
}

// Next reads the first field of b, which has n bytes. It returns no value if the kind is neither Uint nor
// Bytes. tag is 0 for a number above 15.
func Next(b []byte) (tag byte, v uint64, p []byte, n int, err error) {
	if len(b) == 0 {
		return 0, 0, nil, 0, io.ErrUnexpectedEOF
	}

	// Tags and varints of a single byte are decoded here. Longer ones are left to protowire.
	number, kind, n := protowire.Number(b[0]>>3), protowire.Type(b[0]&7), 1
	if number == 0 || number > 15 { // the tag is longer or invalid
		number, kind, n = protowire.ConsumeTag(b)
		if n < 0 {
			return 0, 0, nil, 0, protowire.ParseError(n)
		}
	}
	if number < 16 {
		tag = byte(number<<3) | byte(kind)
	}

	size := 1
	switch {
	case kind != protowire.VarintType && kind != protowire.BytesType:
		size = protowire.ConsumeFieldValue(number, kind, b[n:])
	case n < len(b) && b[n] < 1<<7:
		v = uint64(b[n])
	default:
		v, size = protowire.ConsumeVarint(b[n:])
	}
	if size < 0 {
		return 0, 0, nil, 0, protowire.ParseError(size)
	}
	n += size
	if kind != protowire.BytesType {
		return tag, v, nil, n, nil
	}

	// For Bytes, v is the length. The result's capacity is limited, so that an append cannot overwrite the next field.
	if v > uint64(len(b)-n) {
		return 0, 0, nil, 0, io.ErrUnexpectedEOF
	}
	end := n + int(v)
	return tag, 0, b[n:end:end], end, nil
}
