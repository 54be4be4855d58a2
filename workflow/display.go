package workflow

import (
	"reflect"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/encoding/codec"
	"github.com/holdfast-go/holdfast/internal/encoding/roundtrip"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// HasSent reports whether the current round of a history has sent a command, directly or from a Step.
func (*storedType) HasSent(stored any, commandID string) bool {
	h, _ := stored.(history.History)
	return h.Begun != nil && slices.ContainsFunc(h.Steps, func(r history.Record) bool {
		key := h.Begun.StepKey(r.Place)
		return commandID == r.ID || commandID == journal.KeepPrefix+key || strings.HasPrefix(commandID, once.ConditionalPrefix+key)
	})
}

// HasMessages reports whether the input or the result is stored as protobuf.
func (s *storedType) HasMessages() bool {
	return s.input != nil && (codec.IsMessage(s.input) || codec.IsMessage(s.result))
}

// DisplayMessages returns a copy of a history or of one of its events, in which a protobuf input and result are JSON.
// The copy is for operators, and cannot be replayed. HasMessages must be true.
func (s *storedType) DisplayMessages(stored any) any {
	switch v := stored.(type) {
	case history.History:
		v.Begun, v.End = s.displayStart(v.Begun), s.displayEnd(v.End)
		return v
	case history.Event:
		v.Begun, v.End = s.displayStart(v.Begun), s.displayEnd(v.End)
		return v
	}
	return stored
}

func (s *storedType) displayStart(b *history.Begun) *history.Begun {
	if b == nil {
		return nil
	}

	out := *b
	out.Input = displayMessage(b.Input, s.input)
	if b.First != nil {
		out.First = new(displayMessage(*b.First, s.input))
	}
	return &out
}

func (s *storedType) displayEnd(e *history.End) *history.End {
	if e == nil || e.Code != "" { // the value of an error describes its causes
		return e
	}

	out := *e
	out.Value = displayMessage(e.Value, s.result)
	return &out
}

// displayMessage returns v unchanged unless it can be decoded as a message of the given type.
func displayMessage(v history.Value, typ reflect.Type) history.Value {
	if !codec.IsMessage(typ) {
		return v
	}

	if m, err := roundtrip.Of(typ).Decode(nil, v.Data()); err == nil {
		if text, _ := codec.Display(m); text != nil {
			return history.Value{JSON: text}
		}
	}
	return v
}
