package sharding

import (
	"google.golang.org/protobuf/proto" //nolint:depguard // only the interface, as a constraint

	"github.com/holdfast-go/holdfast/internal/encoding/codec"
)

// Binary keeps a protobuf message in its binary encoding inside a struct, slice or map, which is encoded as JSON:
//
//	type Zone struct {
//		Drivers map[string]sharding.Binary[*pb.Driver]
//	}
//
// Without Binary, such a message is encoded by the names of its fields, so a renamed field is read as zero. Binary
// supports renamed and unknown fields, new oneof cases, and the opaque API.
//
// Use Binary only for new fields, methods and types. It can read the JSON of an unwrapped message, but nodes without
// the wrapper cannot read its output. Wrapping also changes the encoding of requests, which breaks retries and
// running workflows.
type Binary[M proto.Message] struct {
	// M is a pointer to a generated message. It may be nil.
	M M `holdfast:"binary"`
}

// MarshalJSON returns the encoded message as a base64 string, or null if M is nil.
func (b Binary[M]) MarshalJSON() ([]byte, error) { return codec.MarshalBinary(b.M) }

// UnmarshalJSON decodes the result of MarshalJSON, or the JSON object of an unwrapped message.
func (b *Binary[M]) UnmarshalJSON(text []byte) error { return codec.UnmarshalBinary(text, &b.M) }
