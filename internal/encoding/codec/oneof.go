package codec

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	jsonv2 "github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	jsonv1 "github.com/go-json-experiment/json/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

// A protobuf message inside another Go value is encoded by encoding/json. A oneof is an
// interface there, which that package encodes as {"Variant": value} but cannot decode.

// UnmarshalJSON is like json.Unmarshal, but also decodes the oneofs of messages.
func UnmarshalJSON(b []byte, into any) error {
	err := json.Unmarshal(b, into)
	mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok || mismatch.Type.Kind() != reflect.Interface {
		return err
	}
	reflect.ValueOf(into).Elem().SetZero()
	if jsonv2.Unmarshal(b, into, jsonv1.DefaultOptionsV1(), jsonv2.WithUnmarshalers(jsonv2.UnmarshalFromFunc(unmarshalMessage))) != nil {
		return err
	}
	return nil
}

// unmarshalMessage decodes a message that has a oneof. It leaves other messages to the default behavior.
func unmarshalMessage(dec *jsontext.Decoder, m proto.Message) error {
	v := reflect.ValueOf(m).Elem()
	if dec.PeekKind() != '{' || jsontype.DecodesItself(v.Type()) || reflect.TypeOf(m.ProtoReflect().Interface()) != reflect.TypeOf(m) ||
		m.ProtoReflect().Descriptor().Oneofs().Len() == 0 {
		return errors.ErrUnsupported
	}

	return eachMember(dec, func(name string) error {
		f, ok := jsontype.Find(jsontype.Fields(v.Type()), name)
		if !ok {
			return dec.SkipValue()
		}
		field := v.FieldByIndex(f.Index)
		oneof := m.ProtoReflect().Descriptor().Oneofs().ByName(protoreflect.Name(f.Tag.Get("protobuf_oneof")))
		if oneof == nil || dec.PeekKind() != '{' {
			return jsonv2.UnmarshalDecode(dec, field.Addr().Interface())
		}

		return eachMember(dec, func(variant string) error {
			for i := range oneof.Fields().Len() {
				// Setting a field is the only way to create the Go type of its variant.
				candidate := oneof.Fields().Get(i)
				m.ProtoReflect().Set(candidate, m.ProtoReflect().NewField(candidate))
				wrapper := field.Elem().Elem()
				if _, ok := jsontype.Find(jsontype.Fields(wrapper.Type()), variant); ok {
					return jsonv2.UnmarshalDecode(dec, wrapper.Field(0).Addr().Interface())
				}
			}
			return fmt.Errorf("%s has no variant %q", oneof.FullName(), variant)
		})
	})
}

// eachMember reads an object, and calls decode to read the value of each member.
func eachMember(dec *jsontext.Decoder, decode func(name string) error) error {
	if _, err := dec.ReadToken(); err != nil {
		return err
	}
	for {
		token, err := dec.ReadToken()
		if err != nil || token.Kind() == '}' {
			return err
		}
		if err := decode(token.String()); err != nil {
			return err
		}
	}
}
