package codec

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"

	"google.golang.org/protobuf/proto"
)

// IsBinary reports whether typ is a sharding.Binary, which marks its only field with a tag.
func IsBinary(typ reflect.Type) bool {
	return typ.Kind() == reflect.Struct && typ.NumField() == 1 && typ.Field(0).Tag == `holdfast:"binary"`
}

// MarshalBinary returns the JSON of a sharding.Binary: null, or the encoded message in base64. The fields are sorted
// by number, so that the hash of a request does not depend on which of them the program knows.
func MarshalBinary(m proto.Message) ([]byte, error) {
	if m == nil || !m.ProtoReflect().IsValid() {
		return []byte("null"), nil
	}

	wire, err := MarshalValue(m)
	if err != nil {
		return nil, err
	}

	fields := splitFields(wire, m.ProtoReflect().Descriptor(), maxNesting)
	if fields == nil && len(wire) > 0 {
		return nil, fmt.Errorf("encode %T as protobuf: its unknown fields are malformed", m)
	}
	return json.Marshal(appendFields(make([]byte, 0, len(wire)), fields, func(wireField) int { return 0 }))
}

// UnmarshalBinary decodes the result of MarshalBinary, or the JSON that a message has without the wrapper. into points
// to the field of a sharding.Binary.
func UnmarshalBinary(text []byte, into any) error {
	if typ := reflect.TypeOf(into).Elem(); typ.Kind() != reflect.Pointer {
		return fmt.Errorf("the type argument of sharding.Binary must be a pointer to a generated message; got %v", typ)
	}
	if !bytes.HasPrefix(bytes.TrimSpace(text), []byte(`"`)) {
		return UnmarshalJSON(text, into)
	}

	var wire []byte
	if err := json.Unmarshal(text, &wire); err != nil {
		return err
	}
	return UnmarshalValue(wire, into)
}
