package codec

import (
	"cmp"
	"iter"
	"math"
	"reflect"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Go's protobuf writes extensions, ordinary fields, oneofs and unknown fields, in that order. The bytes of a message
// therefore depend on which of its fields the program knows. Stored hashes and command IDs are derived from those
// bytes, so they cannot be normalized.

const (
	// maxNesting is the depth to which nested messages are examined.
	maxNesting = 100
	// maxSchemas limits the number of schemas that MatchOrder tries, and maxReordered their number times the size of
	// the message.
	maxSchemas, maxReordered = 1024, 2 << 20
)

// The ranks of fields in an encoded message. The rank of a oneof case is the index of its oneof.
const (
	rankExtension = -2
	rankOrdinary  = -1
	rankUnknown   = math.MaxInt32 / 2
)

// fieldID identifies a field of a message type, whether or not this program knows the field.
type fieldID struct {
	message protoreflect.MessageDescriptor
	number  protowire.Number
}

// wireField is one encoded field.
type wireField struct {
	fieldID

	// rank is the field's rank in a program that knows it.
	rank int
	// raw is the whole field, or only its tag and length if inner has the fields of a nested message.
	raw   []byte
	inner []wireField
}

// MatchOrder reports whether same accepts the bytes that a program with another schema would write for an encoded
// message. Every candidate has the same fields and values. same must not retain its argument. MatchOrder returns false
// if typ is not a message.
func MatchOrder(wire []byte, typ reflect.Type, same func([]byte) bool) bool {
	fields := splitFields(wire, findDescriptor(typ), maxNesting)
	if fields == nil {
		return false
	}

	buf := make([]byte, 0, len(wire))
	left := min(maxSchemas, maxReordered/len(wire))
	for lacks := range guessSchemas(listFields(nil, fields)) {
		// Unknown fields keep the order of their sender. Go puts oneofs last, and other languages sort by number.
		for _, fromGo := range []bool{true, false} {
			candidate := appendFields(buf, fields, func(f wireField) int {
				switch {
				case !lacks(f.fieldID):
					return f.rank
				case fromGo:
					return rankUnknown + f.rank
				}
				return rankUnknown
			})
			if same(candidate) {
				return true
			}
		}

		left--
		if left <= 0 {
			break
		}
	}
	return false
}

// guessSchemas yields functions that report whether another schema lacks a field. The likely schemas come first: the
// complete one, and those without one field or without the highest numbers of one message type. All combinations of
// two, three and more fields follow.
func guessSchemas(ids []fieldID) iter.Seq[func(fieldID) bool] {
	return func(yield func(func(fieldID) bool) bool) {
		var combine func(chosen, rest []fieldID, size int) bool
		combine = func(chosen, rest []fieldID, size int) bool {
			if len(chosen) == size {
				return yield(func(f fieldID) bool { return slices.Contains(chosen, f) })
			}
			for i, id := range rest {
				if !combine(append(chosen, id), rest[i+1:], size) {
					return false
				}
			}
			return true
		}

		if !combine(nil, ids, 0) || !combine(nil, ids, 1) {
			return
		}

		for _, first := range ids {
			if !yield(func(f fieldID) bool { return f.message == first.message && f.number >= first.number }) {
				return
			}
		}

		for size := 2; size <= len(ids); size++ {
			if !combine(nil, ids, size) {
				return
			}
		}
	}
}

// listFields appends the distinct fields that a schema could lack, up to maxSchemas.
func listFields(ids []fieldID, fields []wireField) []fieldID {
	for _, f := range fields {
		if len(ids) < maxSchemas && !f.message.IsMapEntry() && !slices.Contains(ids, f.fieldID) {
			ids = append(ids, f.fieldID)
		}
		ids = listFields(ids, f.inner)
	}
	return ids
}

// splitFields parses an encoded message. It returns nil if b is empty or malformed, or if md is nil.
func splitFields(b []byte, md protoreflect.MessageDescriptor, depth int) (fields []wireField) {
	for md != nil && depth > 0 && len(b) > 0 {
		number, kind, value, size := cutField(b)
		if size < 0 {
			return nil
		}

		f := wireField{fieldID: fieldID{md, number}, rank: rankOrdinary, raw: b[:size]}
		if fd := md.Fields().ByNumber(number); fd != nil {
			if oneof := fd.ContainingOneof(); oneof != nil && !oneof.IsSynthetic() {
				f.rank = oneof.Index()
			}
			if kind == protowire.BytesType {
				f.inner = splitFields(value, fd.Message(), depth-1)
			}
		} else if md.ExtensionRanges().Has(number) {
			f.rank = rankExtension
		}

		if f.inner != nil {
			f.raw = b[:size-len(value)]
		}
		fields, b = append(fields, f), b[size:]
	}
	return fields
}

// cutField parses the first field of b. value excludes the tag and any delimiters. size is the length of the whole
// field, or negative if it is malformed.
func cutField(b []byte) (number protowire.Number, kind protowire.Type, value []byte, size int) {
	number, kind, tag := protowire.ConsumeTag(b)
	if tag < 0 {
		return 0, 0, nil, tag
	}

	switch kind {
	case protowire.BytesType:
		value, size = protowire.ConsumeBytes(b[tag:])
	case protowire.StartGroupType:
		value, size = protowire.ConsumeGroup(number, b[tag:])
	default:
		size = protowire.ConsumeFieldValue(number, kind, b[tag:])
		value = b[tag : tag+max(size, 0)]
	}

	if size < 0 {
		return 0, 0, nil, size
	}
	return number, kind, value, tag + size
}

// appendFields sorts fields in place by rank and number, and encodes them. The items of a list keep their order.
func appendFields(b []byte, fields []wireField, rank func(wireField) int) []byte {
	slices.SortStableFunc(fields, func(x, y wireField) int {
		return cmp.Or(cmp.Compare(rank(x), rank(y)), cmp.Compare(x.number, y.number))
	})

	for _, f := range fields {
		b = appendFields(append(b, f.raw...), f.inner, rank)
	}
	return b
}
