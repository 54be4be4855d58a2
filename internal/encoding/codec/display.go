package codec

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// Display encodes a user's value as JSON for operators, whichever codec stores it. The note explains
// what the JSON omits. If the value cannot be encoded, text is nil and the note is the reason.
func Display(v any) (text []byte, note string) {
	defer func() {
		if r := recover(); r != nil {
			text, note = nil, fmt.Sprintf("encoding a %T as JSON panicked: %v", v, r)
		}
	}()
	text, err := displayJSON(v)
	if err != nil {
		return nil, fmt.Sprintf("a %T cannot be encoded as JSON: %v", v, err)
	}
	if v != nil {
		if path := findUnexported(reflect.TypeOf(v), 8); path != "" {
			note = fmt.Sprintf("unexported fields, such as %s, are not shown; implement json.Marshaler to show them", path)
		}
	}
	return text, note
}

func displayJSON(v any) ([]byte, error) {
	if v == nil {
		return []byte("null"), nil
	}
	if _, ok := v.(proto.Message); !ok { // a pointer also has the methods with a pointer receiver
		p := reflect.New(reflect.TypeOf(v))
		p.Elem().Set(reflect.ValueOf(v))
		v = p.Interface()
	}

	var out bytes.Buffer
	if m, ok := v.(proto.Message); ok {
		text, err := protojson.Marshal(m)
		if err != nil {
			return nil, err
		}
		err = json.Compact(&out, text)
		return out.Bytes(), err
	}

	enc := json.NewEncoder(&out)
	enc.SetEscapeHTML(false)
	err := enc.Encode(v)
	return bytes.TrimSpace(out.Bytes()), err
}

// MessageFromJSON decodes the JSON form of a protobuf message. [IsMessage] must be true for typ.
// Unknown fields are an error.
func MessageFromJSON(text []byte, typ reflect.Type) (any, error) {
	if typ.Kind() != reflect.Pointer {
		return nil, fmt.Errorf("%v is not a concrete message type", typ)
	}
	m, _ := reflect.TypeAssert[proto.Message](reflect.New(typ.Elem()))
	return m, protojson.Unmarshal(text, m)
}
