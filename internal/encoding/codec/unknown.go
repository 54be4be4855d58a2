package codec

import (
	"fmt"
	"hash/fnv"
	"reflect"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Limits of UnknownFields.
const (
	maxUnknownFields = 256
	maxUnknownDepth  = 32
)

// Descriptor describes the fields of a protobuf message.
type Descriptor = protoreflect.MessageDescriptor

// DescriptorOf returns nil unless typ is a pointer to a protobuf message with a fixed schema.
func DescriptorOf(typ reflect.Type) Descriptor { return findDescriptor(typ) }

// UnknownFields returns the fields in the protobuf encoding raw that message neither declares nor reserves, or declares
// with another wire type. A field is identified by its path of numbers, such as "#3.7", because the names may differ
// between programs. UnknownFields allocates only if it finds such a field.
func UnknownFields(message Descriptor, raw []byte) []string {
	paths := unknownIn(message, raw, maxUnknownDepth)
	for i := range paths {
		paths[i] = "#" + paths[i]
	}
	return paths
}

// unknownIn returns the distinct paths of the unknown fields in a message, to the given depth.
func unknownIn(message Descriptor, raw []byte, depth int) (paths []string) {
	add := func(path string) {
		if len(paths) < maxUnknownFields && !slices.Contains(paths, path) {
			paths = append(paths, path)
		}
	}

	fields := message.Fields()
	for len(raw) > 0 {
		number, typ, tagSize := protowire.ConsumeTag(raw)
		if tagSize < 0 {
			break
		}
		size := protowire.ConsumeFieldValue(number, typ, raw[tagSize:])
		if size < 0 {
			break
		}
		value := raw[tagSize : tagSize+size]
		raw = raw[tagSize+size:]

		switch f := fields.ByNumber(number); {
		case f == nil && message.ReservedRanges().Has(number): // the program has removed it on purpose
		case f == nil && message.ExtensionRanges().Has(number): // the message does not determine which are known
		case f == nil || !acceptsWireType(f, typ):
			add(strconv.Itoa(int(number)))
		case f.Message() != nil && depth > 1:
			for _, path := range unknownIn(f.Message(), contentsOf(number, typ, value), depth-1) {
				add(strconv.Itoa(int(number)) + "." + path)
			}
		}
	}
	return paths
}

// contentsOf returns the fields of an encoded message or group.
func contentsOf(number protowire.Number, typ protowire.Type, value []byte) (contents []byte) {
	if typ == protowire.StartGroupType {
		contents, _ = protowire.ConsumeGroup(number, value)
	} else {
		contents, _ = protowire.ConsumeBytes(value)
	}
	return contents
}

// acceptsWireType reports whether a field reads values of a wire type.
func acceptsWireType(f protoreflect.FieldDescriptor, typ protowire.Type) bool {
	packed := f.IsList() && typ == protowire.BytesType
	switch f.Kind() { //nolint:exhaustive // the other kinds are varints
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return typ == protowire.BytesType
	case protoreflect.GroupKind:
		return typ == protowire.StartGroupType
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return typ == protowire.Fixed32Type || packed
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return typ == protowire.Fixed64Type || packed
	}
	return typ == protowire.VarintType || packed
}

// FieldsDigest returns a hash of the numbers and kinds of the fields in a message and its nested messages.
func FieldsDigest(message Descriptor) uint64 {
	h, seen := fnv.New64a(), map[Descriptor]int{nil: 0}
	var write func(m Descriptor)
	write = func(m Descriptor) {
		if n, ok := seen[m]; ok {
			_, _ = fmt.Fprintf(h, "@%d", n)
			return
		}

		seen[m] = len(seen)
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			_, _ = fmt.Fprintf(h, "{%d %d %t", f.Number(), f.Kind(), f.IsList())
			write(f.Message())
			_, _ = fmt.Fprint(h, "}")
		}
	}

	write(message)
	return h.Sum64()
}
