package persistence

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/holdfast-go/holdfast/internal/encoding/jsondiff"
	"github.com/holdfast-go/holdfast/internal/encoding/valuediff"
	"github.com/holdfast-go/holdfast/sharding"
)

// WriteMessage configures a method to encode its request or reply of type V in an older
// format. Nodes that run the previous release of your program can then still decode the
// request or reply during a rolling update. The older format is used both for calls between
// nodes and for the records that the journal keeps for retries. Call WriteMessage before
// declaring the method with [Handle] or a similar function.
//
// downcast encodes a value in the older format, and upcast decodes it. To avoid losing
// data, downcast may add fields that the older format did not have. The previous release
// ignores such a field in a reply. A request that sets one waits for a node that knows it.
//
// If downcast returns an error or loses data, the value is written in the current format
// instead. The previous release rejects such a message, and package persistencetest reports
// the loss.
//
// Keep the call to WriteMessage for as long as the method keeps its name. An entity
// recognizes a retry, including a retry from a workflow, by comparing the encoded requests.
// Without WriteMessage, the same request would be encoded differently.
func WriteMessage[V, S, E any](t *Type[S, E], method string, downcast func(V) ([]byte, error), upcast func(payload []byte) (V, error)) {
	of := messageOf{method, reflect.TypeFor[V]()}
	switch {
	case downcast == nil || upcast == nil:
		t.addProblem("WriteMessage of method %q lacks a function", method)
	case of.typ.Kind() == reflect.Interface:
		t.addProblem("WriteMessage of method %q is for the interface %v: use the concrete type of the request or reply", method, of.typ)
	case t.methods[method] != nil:
		t.addProblem("WriteMessage of method %q comes after the method was made: call it before", method)
	case t.older[of] != nil:
		t.addProblem("WriteMessage of method %q is called twice for type %v", method, of.typ)
	default:
		t.older[of] = &olderMessage{
			write: func(v any) ([]byte, error) { return downcast(typed[V](v)) },
			read:  func(payload []byte) (any, error) { return upcast(payload) },
		}
	}
}

// messageOf identifies the requests, or the replies, of a method.
type messageOf struct {
	method string
	typ    reflect.Type
}

// olderMessage writes and reads a message in the form of the previous release.
type olderMessage struct {
	write func(v any) ([]byte, error)
	read  func(payload []byte) (any, error)
	// used is set once a method with such a request or reply has been declared.
	used bool
}

// messageCodec returns the codec for the requests and replies of a method, which have the given types.
func (k *kind) messageCodec(c sharding.Codec, method string, types ...reflect.Type) sharding.Codec {
	older := olderCodec{c, map[reflect.Type]*olderMessage{}}
	for _, typ := range types {
		if m := k.older[messageOf{method, typ}]; m != nil {
			m.used = true
			older.messages[typ] = m
		}
	}
	if len(older.messages) == 0 {
		return c
	}
	return older
}

// encodeOlder returns a message in the form of the previous release. present is its present form.
func (m *olderMessage) encodeOlder(c sharding.Codec, v any, present []byte) ([]byte, error) {
	payload, err := m.write(v)
	if err != nil {
		return nil, err
	}
	back, err := m.read(payload)
	if err != nil {
		return nil, fmt.Errorf("it cannot be read again: %w", err)
	}
	if b, err := c.Marshal(back); err == nil && bytes.Equal(b, present) {
		return payload, nil
	}
	if d := valuediff.Compare(v, back); d != nil {
		field, _, _ := strings.Cut(d.Path, "[") // this may be logged, and keys of maps may be personal data
		return nil, fmt.Errorf("%w: field %q of %T changes when it is read back", errLossy, field, v)
	}
	return payload, nil // some codecs encode a value in several ways
}

// olderCodec is a codec that writes some messages in the form of the previous release. It reads both forms.
type olderCodec struct {
	sharding.Codec

	messages map[reflect.Type]*olderMessage
}

// Marshal implements sharding.Codec.
func (c olderCodec) Marshal(v any) ([]byte, error) {
	present, err := c.Codec.Marshal(v)
	m := c.messages[reflect.TypeOf(v)]
	if err != nil || m == nil {
		return present, err
	}
	payload, err := m.encodeOlder(c.Codec, v, present)
	if err == nil {
		return payload, nil
	}
	// Fall back to the current form, unless a receiver would misread it as the older one. That happens if a field has
	// kept its name and changed its meaning.
	if back := reflect.New(reflect.TypeOf(v)); c.Unmarshal(present, back.Interface()) == nil && valuediff.Compare(v, back.Elem().Interface()) == nil {
		return present, nil
	}
	return nil, err
}

// Unmarshal implements sharding.Codec.
func (c olderCodec) Unmarshal(b []byte, into any) error {
	p := reflect.ValueOf(into).Elem()
	m := c.messages[p.Type()]
	if m == nil {
		return c.Codec.Unmarshal(b, into)
	}

	// Try the older form first. Encoding the value again reveals fields that the upcast has ignored.
	v, err := m.read(b)
	if err == nil {
		var own []byte
		if own, err = m.write(v); err == nil {
			err = jsondiff.CheckTexts(b, own)
		}
	}

	if err == nil {
		p.Set(reflect.ValueOf(v))
		return nil
	}
	if c.Codec.Unmarshal(b, into) == nil && jsondiff.Check(b, p.Interface(), c.Codec.Marshal) == nil {
		return nil
	}
	return err
}

// checkMessages reports to tests the messages that lose something in their older form.
func (ht *hostedType) checkMessages(method string, messages ...any) {
	for _, v := range messages {
		m := ht.older[messageOf{method, reflect.TypeOf(v)}]
		if ht.check == nil || m == nil {
			continue
		}
		present, err := ht.codec.Marshal(v)
		if err == nil {
			_, err = m.encodeOlder(ht.codec, v, present)
		}
		if errors.Is(err, errLossy) {
			ht.check(fmt.Errorf("message of method %q: %w", method, err))
		}
	}
}
