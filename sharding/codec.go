package sharding

import (
	"github.com/holdfast-go/holdfast/internal/encoding/codec"
	"github.com/holdfast-go/holdfast/internal/encoding/roundtrip"
)

// A Codec encodes and decodes requests and replies. It must be safe for concurrent use,
// and all nodes must use the same codec for an entity type.
//
// To detect data loss, Holdfast decodes each value again after encoding it. The call
// fails if the decoded value differs from the original.
type Codec interface {
	Marshal(v any) ([]byte, error)
	// Unmarshal decodes b into the value that into points to. It must not retain b.
	Unmarshal(b []byte, into any) error
}

// DefaultCodec encodes protobuf messages as protobuf and all other values as JSON.
type DefaultCodec struct{}

// Marshal implements Codec.
func (DefaultCodec) Marshal(v any) ([]byte, error) { return codec.MarshalValue(v) }

// Unmarshal implements Codec.
func (DefaultCodec) Unmarshal(b []byte, into any) error { return codec.UnmarshalValue(b, into) }

// CodecOf returns a codec that forwards to s.Codec, for use with [MakeMethod]. It reads
// s.Codec on every use, so a program can declare its methods first and set s.Codec
// afterwards.
func CodecOf(s *Settings) Codec { return settingsCodec{s} }

// isDefault reports whether a codec is the default one now.
func isDefault(c Codec) bool {
	if of, ok := c.(settingsCodec); ok {
		c = of.current()
	}
	_, ok := c.(DefaultCodec)
	return ok
}

// customCodec returns c, or nil if c is the default, as package roundtrip expects.
func customCodec(c Codec) roundtrip.Codec {
	if isDefault(c) {
		return nil
	}
	return c
}

type settingsCodec struct{ s *Settings }

func (c settingsCodec) current() Codec {
	if c.s.Codec != nil {
		return c.s.Codec
	}
	return DefaultCodec{}
}

func (c settingsCodec) Marshal(v any) ([]byte, error)      { return c.current().Marshal(v) }
func (c settingsCodec) Unmarshal(b []byte, into any) error { return c.current().Unmarshal(b, into) }

// copyValue copies a request or reply of the given type without encoding it, and
// estimates its size. ok is false if the value has to be encoded instead.
func (m *MethodDef) copyValue(typ *roundtrip.Type, v any) (copied any, size int, ok bool) {
	if typ == nil { // not created by MakeMethod, so its Go types are unknown
		return v, 0, true
	}
	return typ.Copy(customCodec(m.codec), v, MaxPayload)
}

// copyRequest returns a request as another node would receive it.
func (m *MethodDef) copyRequest(request any) (any, error) {
	return m.copyOrRecode(m.requests, request, m.EncodeRequest, m.DecodeRequest)
}

// copyReply returns a reply as another node would receive it.
func (m *MethodDef) copyReply(reply any) (any, error) {
	return m.copyOrRecode(m.replies, reply, m.EncodeReply, m.DecodeReply)
}

func (m *MethodDef) copyOrRecode(typ *roundtrip.Type, v any, encode func(any) ([]byte, error), decode func([]byte) (any, error)) (any, error) {
	if copied, _, ok := m.copyValue(typ, v); ok {
		return copied, nil
	}
	b, err := encode(v)
	if err != nil {
		return nil, err
	}
	return decode(b)
}
