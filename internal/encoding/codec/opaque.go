package codec

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

// encoding/json cannot see the fields of an opaque message, so HTTP clients exchange such messages in protojson.

// maxDescribed is the depth to which DescribeMessage follows nested messages.
const maxDescribed = 4

// ProtoNameTag is the key of the struct tag in which DescribeMessage records a field's name in the .proto file.
const ProtoNameTag = "protoname"

// ProtoTypeTag is the key of the tag with a field's kind, such as "int64" or "enum", or the full name of its message.
const ProtoTypeTag = "prototype"

// WritesProtoJSON reports whether typ is an opaque message without its own marshaling method.
func WritesProtoJSON(typ reflect.Type) bool { return IsOpaque(typ) && !jsontype.IsMarshaler(typ) }

// ReadsProtoJSON reports whether typ is an opaque message without its own unmarshaling method.
func ReadsProtoJSON(typ reflect.Type) bool {
	return IsOpaque(typ) && !jsontype.DecodesItself(typ.Elem())
}

// MarshalForClient is like json.Marshal, but uses protojson if [WritesProtoJSON] is true for the type of v.
func MarshalForClient(v any) ([]byte, error) {
	m, ok := v.(proto.Message)
	if !ok || !WritesProtoJSON(reflect.TypeOf(v)) || !m.ProtoReflect().IsValid() {
		return json.Marshal(v)
	}

	text, err := protojson.MarshalOptions{AllowPartial: true}.Marshal(m)
	if err != nil {
		return nil, err
	}
	return json.Marshal(json.RawMessage(text)) // protojson varies its spacing between builds
}

// MergeProtoJSON replaces the fields of a message that occur in a JSON object. into points to a pointer to the
// message, which is allocated if it is nil. If lenient is true, unknown fields are ignored.
func MergeProtoJSON(text []byte, into any, lenient bool) error {
	target := reflect.ValueOf(into).Elem()
	fresh := reflect.New(target.Type().Elem())
	given, _ := reflect.TypeAssert[proto.Message](fresh)
	if err := (protojson.UnmarshalOptions{AllowPartial: true, DiscardUnknown: lenient}).Unmarshal(text, given); err != nil {
		return err
	}
	if target.IsNil() {
		target.Set(fresh)
		return nil
	}

	// Merge alone would skip zero values and append to lists.
	var members map[string]json.RawMessage
	if err := json.Unmarshal(text, &members); err != nil {
		return err
	}

	m, _ := reflect.TypeAssert[proto.Message](target)
	fields := m.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if fd := fields.Get(i); members[fd.JSONName()] != nil || members[fd.TextName()] != nil {
			m.ProtoReflect().Clear(fd)
		}
	}

	proto.Merge(m, given)
	return nil
}

// DescribeMessage returns a struct type whose JSON has the form of the protojson of the message type typ. Recursive
// and deeply nested messages are described as any value.
func DescribeMessage(typ reflect.Type) reflect.Type { return describeFields(findDescriptor(typ), nil) }

func describeFields(md protoreflect.MessageDescriptor, outer []protoreflect.MessageDescriptor) reflect.Type {
	outer = append(outer, md)
	fields := make([]reflect.StructField, md.Fields().Len())
	for i := range fields {
		fd := md.Fields().Get(i)

		var typ reflect.Type
		switch {
		case fd.IsMap():
			typ = reflect.MapOf(reflect.TypeFor[string](), describeValue(fd.MapValue(), outer))
		case fd.IsList():
			typ = reflect.SliceOf(describeValue(fd, outer))
		default:
			typ = describeValue(fd, outer)
		}

		kind := fd.Kind().String()
		if fd.Message() != nil {
			kind = string(fd.Message().FullName())
		}

		tag := fmt.Sprintf("json:%q %s:%q %s:%q", fd.JSONName()+",omitempty", ProtoNameTag, fd.TextName(), ProtoTypeTag, kind)
		fields[i] = reflect.StructField{Name: fmt.Sprint("Field", i), Type: typ, Tag: reflect.StructTag(tag)}
	}
	return reflect.StructOf(fields)
}

// describeValue returns the type for one value of a field.
func describeValue(fd protoreflect.FieldDescriptor, outer []protoreflect.MessageDescriptor) reflect.Type {
	switch fd.Kind() {
	case protoreflect.BoolKind:
		return reflect.TypeFor[bool]()
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		return reflect.TypeFor[int32]()
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		return reflect.TypeFor[uint32]()
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return reflect.TypeFor[float64]()
	case protoreflect.BytesKind:
		return reflect.TypeFor[[]byte]()
	case protoreflect.StringKind, protoreflect.EnumKind, protoreflect.Int64Kind, protoreflect.Sint64Kind,
		protoreflect.Sfixed64Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return reflect.TypeFor[string]()
	case protoreflect.MessageKind, protoreflect.GroupKind:
	}

	md := fd.Message()
	switch md.ParentFile().Path() {
	case "google/protobuf/timestamp.proto", "google/protobuf/duration.proto", "google/protobuf/field_mask.proto":
		return reflect.TypeFor[string]()
	case "google/protobuf/wrappers.proto":
		return describeValue(md.Fields().Get(0), outer)
	}

	if md.ParentFile().Package() == "google.protobuf" || len(outer) == maxDescribed || slices.Contains(outer, md) {
		return reflect.TypeFor[any]()
	}
	return describeFields(md, outer)
}

// FormatField returns the value of a field as a string, for comparisons within this process. m is a message,
// and name is the field's JSON name.
func FormatField(m any, name string) string {
	message, _ := m.(proto.Message)
	whole := message.ProtoReflect()
	part := whole.New()
	if fd := whole.Descriptor().Fields().ByJSONName(name); fd != nil && whole.Has(fd) {
		part.Set(fd, whole.Get(fd))
	}
	return protojson.MarshalOptions{}.Format(part.Interface())
}
