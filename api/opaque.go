package api

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/holdfast-go/holdfast/internal/encoding/codec"
	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

// A request or reply that is an opaque protobuf message uses protojson. All other values use encoding/json, including
// other messages, because clients depend on their format.

// describeRequest returns the type whose JSON fields a client can send.
func (rt *route) describeRequest() reflect.Type {
	if rt.opaque {
		return codec.DescribeMessage(rt.in)
	}
	return rt.in
}

// describeReply returns the type whose JSON fields a client receives.
func (rt *route) describeReply() reflect.Type {
	if codec.WritesProtoJSON(rt.out) {
		return reflect.PointerTo(codec.DescribeMessage(rt.out))
	}
	return rt.out
}

// hasName reports whether name is the JSON name of a field, or its name in the .proto file of an opaque message.
func hasName(f jsontype.Field, name string) bool {
	return name != "" && (name == f.Name || name == f.Tag.Get(codec.ProtoNameTag))
}

// findField returns a field of the request.
func (rt *route) findField(name string) (jsontype.Field, bool) {
	if rt.opaque {
		for _, f := range rt.fields {
			if hasName(f, name) {
				return f, true
			}
		}
	}

	f, ok := rt.fields[name]
	return f, ok
}

// renamePathFields lists the fields that are in the path under the names of their wildcards.
func (rt *route) renamePathFields() {
	for _, name := range rt.wildcards() {
		if f, ok := rt.findField(name); ok {
			delete(rt.fields, f.Name)
			rt.fields[name] = f
		}
	}
}

// decodeOpaqueBody is like decodeBody for an opaque message. into points to a pointer to the message.
func decodeOpaqueBody(w http.ResponseWriter, r *http.Request, body []byte, into any, lenient bool) error {
	var text json.RawMessage
	if err := decodeBody(w, r, body, &text, false); err != nil {
		return err
	}

	err := mergeOpaque(text, into, lenient)
	if err != nil && isEmptyOpaque(text, reflect.TypeOf(into).Elem()) {
		return mergeOpaque([]byte("{}"), into, lenient)
	}
	return err
}

// isEmptyOpaque reports whether text is the output of encoding/json for an empty opaque message, which Go clients and
// older releases send. If a presence bit is set, the sender has lost a value, so the message is not empty.
func isEmptyOpaque(text []byte, typ reflect.Type) bool {
	message := reflect.New(typ.Elem())
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()
	return bytes.Contains(text, []byte(`"XXX_`)) && dec.Decode(message.Interface()) == nil && message.Elem().IsZero()
}

// convertFormField returns the JSON of a field in a path, query or form, or nil if the field was left blank. In
// protojson, 64-bit integers, enums and times are strings, but they must not be read as arbitrary text.
func convertFormField(f jsontype.Field, name string, texts []string) (json.RawMessage, error) {
	var typ reflect.Type
	switch f.Tag.Get(codec.ProtoTypeTag) {
	case "int64", "sint64", "sfixed64", "google.protobuf.Int64Value":
		typ = reflect.TypeFor[int64]()
	case "uint64", "fixed64", "google.protobuf.UInt64Value":
		typ = reflect.TypeFor[uint64]()
	case "google.protobuf.Timestamp":
		typ = reflect.TypeFor[time.Time]()
	case "google.protobuf.Duration":
		if strings.TrimSpace(strings.Join(texts, "")) == "" {
			return nil, nil
		}
		return textToJSON(f.Type, name, texts)
	case "enum": // by name or by number
		if strings.ContainsFunc(strings.Join(texts, ""), unicode.IsLetter) {
			return textToJSON(f.Type, name, texts)
		}
		typ = reflect.TypeFor[int32]()
	default:
		return textToJSON(f.Type, name, texts)
	}

	if f.Type.Kind() == reflect.Slice {
		typ = reflect.SliceOf(typ)
	}
	return textToJSON(typ, name, texts)
}

// mergeOpaque is like codec.MergeProtoJSON, but returns a problem that identifies the invalid field.
func mergeOpaque(text []byte, into any, lenient bool) error {
	err := codec.MergeProtoJSON(text, into, lenient)
	if err == nil {
		return nil
	}

	// The errors of protojson have no structure, so decode each member separately.
	typ := reflect.TypeOf(into).Elem()
	fields := jsontype.Fields(codec.DescribeMessage(typ))
	var members map[string]json.RawMessage
	_ = json.Unmarshal(text, &members) // other values have no members
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if !slices.ContainsFunc(fields, func(f jsontype.Field) bool { return hasName(f, name) }) {
			if lenient {
				continue
			}
			return badField("field-unknown", name, "field %.200q is not known here", name)
		}

		single, _ := json.Marshal(map[string]json.RawMessage{name: members[name]}) //nolint:errchkjson // it was decoded from JSON
		if err := codec.MergeProtoJSON(single, reflect.New(typ).Interface(), lenient); err != nil {
			return badField("field-value", name, "field %.200q is invalid: %.300s", name, err.Error())
		}
	}
	return badField("field-value", "", "%.300s", err.Error())
}

// unmarshalLeniently is like json.Unmarshal, but also decodes an opaque message.
func unmarshalLeniently(text []byte, into any) error {
	if codec.ReadsProtoJSON(reflect.TypeOf(into).Elem()) && string(text) != "null" {
		return codec.MergeProtoJSON(text, into, true)
	}
	return json.Unmarshal(text, into)
}

// marshalSocketMessage encodes the value that p points to. It unwraps a sharding.Binary, which an entity needs in
// order to list opaque messages.
func marshalSocketMessage(p any) ([]byte, error) {
	switch v := reflect.ValueOf(p).Elem(); {
	case v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface:
		return codec.MarshalForClient(v.Interface())
	case codec.IsBinary(v.Type()):
		return codec.MarshalForClient(v.Field(0).Interface())
	}
	return json.Marshal(p)
}
