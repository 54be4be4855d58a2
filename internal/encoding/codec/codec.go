package codec

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	jsonv2 "github.com/go-json-experiment/json"
	jsonv1 "github.com/go-json-experiment/json/v1"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

// deterministicOptions returns the options for protobuf. The same message must always have the same bytes, because
// their hash distinguishes a repeated command from another one with the same id.
func deterministicOptions() proto.MarshalOptions { return proto.MarshalOptions{Deterministic: true} }

// IsMessage reports whether typ implements proto.Message.
func IsMessage(typ reflect.Type) bool { return typ.Implements(reflect.TypeFor[proto.Message]()) }

// AppendMessage appends the encoding of MarshalValue to b if v is a proto.Message. ok is false for other
// values.
func AppendMessage(b []byte, v any) (out []byte, ok bool, err error) {
	m, ok := v.(proto.Message)
	if !ok {
		return nil, false, nil
	}
	if out, err = deterministicOptions().MarshalAppend(b, m); err != nil {
		return nil, true, fmt.Errorf("encode %T as protobuf: %w", v, err)
	}
	return out, true, nil
}

// MarshalValue encodes a proto.Message as protobuf and any other value as JSON.
func MarshalValue(v any) ([]byte, error) {
	if m, ok := v.(proto.Message); ok {
		b, err := deterministicOptions().Marshal(m)
		if err != nil {
			return nil, fmt.Errorf("encode %T as protobuf: %w", v, err)
		}
		return b, nil
	}
	b, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encode %T as json: %w", v, err)
	}
	return b, nil
}

// UnmarshalValue decodes bytes of MarshalValue into the value to which into points. If that is a nil pointer
// to a message, it gets a new message.
func UnmarshalValue(b []byte, into any) error {
	if m, ok := into.(proto.Message); ok {
		return unmarshalProto(b, m, false)
	}
	if p := reflect.ValueOf(into); p.Kind() == reflect.Pointer && !p.IsNil() && p.Elem().Kind() == reflect.Pointer {
		fresh := reflect.New(p.Elem().Type().Elem())
		if m, ok := reflect.TypeAssert[proto.Message](fresh); ok {
			if err := unmarshalProto(b, m, true); err != nil {
				return err
			}
			p.Elem().Set(fresh)
			return nil
		}
	}

	if err := UnmarshalJSON(b, into); err != nil {
		return fmt.Errorf("decode %T from json: %w", into, err)
	}
	return nil
}

// complete reads like encoding/json, and refuses members that the type does not have.
//
//nolint:gochecknoglobals // a constant
var complete = jsonv2.JoinOptions(jsonv1.DefaultOptionsV1(), jsonv2.RejectUnknownMembers(true))

// UnmarshalComplete is a faster UnmarshalValue for JSON without unknown members. If ok is false, the text is
// something else, and the value must be cleared.
func UnmarshalComplete(b []byte, into any) (ok bool) {
	_, message := into.(proto.Message)
	return !message && isReadAlike(reflect.TypeOf(into)) && jsonv2.Unmarshal(b, into, complete) == nil
}

var readAlike sync.Map //nolint:gochecknoglobals // a cache for isReadAlike

// isReadAlike reports whether package jsonv2 decodes typ as encoding/json does.
func isReadAlike(typ reflect.Type) bool {
	alike, ok := readAlike.Load(typ)
	if !ok {
		alike = jsontype.V2 || !needsV2(typ, map[reflect.Type]bool{})
		readAlike.Store(typ, alike)
	}
	return alike == true
}

// needsV2 reports whether a part of typ has the tag option embed or an UnmarshalJSONFrom method. Go 1.26 ignores both.
func needsV2(typ reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[typ] {
		return false
	}
	seen[typ] = true

	switch typ.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		if needsV2(typ.Elem(), seen) {
			return true
		}
	case reflect.Struct:
		for f := range typ.Fields() {
			if slices.Contains(strings.Split(f.Tag.Get("json"), ",")[1:], "embed") || needsV2(f.Type, seen) {
				return true
			}
		}
	}
	return jsontype.Implements[jsonv2.UnmarshalerFrom](typ)
}

// MessageDecoder returns a faster UnmarshalValue for one type of messages. zero is a nil pointer of that
// type. It returns nil for other types.
func MessageDecoder(zero any) func(b []byte) (any, error) {
	_, ok := zero.(proto.Message)
	if v := reflect.ValueOf(zero); !ok || v.Kind() != reflect.Pointer || !v.IsNil() {
		return nil
	}
	typ := reflect.TypeOf(zero).Elem()
	return func(b []byte) (any, error) {
		fresh, _ := reflect.New(typ).Interface().(proto.Message) //nolint:modernize // reflect.TypeAssert takes 20 ns longer
		return fresh, unmarshalProto(b, fresh, true)
	}
}

// unmarshalProto decodes into m, and clears it first unless it is fresh.
func unmarshalProto(b []byte, m proto.Message, fresh bool) (err error) {
	defer func() {
		if r := recover(); r != nil {
			if EmbedsMessage(reflect.TypeOf(m)) { // the embedded pointer is nil
				r = "it embeds a message; give that field a name"
			}
			err = fmt.Errorf("decode %T from protobuf: %v", m, r)
		}
	}()

	if err := (proto.UnmarshalOptions{Merge: fresh}).Unmarshal(b, m); err != nil {
		return fmt.Errorf("decode %T from protobuf: %w", m, err)
	}
	return nil
}
