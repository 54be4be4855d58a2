package persistence

import (
	"fmt"

	"github.com/holdfast-go/holdfast/internal/encoding/roundtrip"
)

// LookAhead returns the state that would result from applying events to state. Use it in a
// command that must inspect that result before it accepts the request.
//
// LookAhead works on copies, so it does not modify its arguments. Calling Apply directly
// would change the entity's real state if Apply modifies maps or slices in place. LookAhead
// returns an error if the type's codec cannot encode and decode the state or an event
// without loss.
func (t *Type[S, E]) LookAhead(state S, events ...E) (S, error) {
	after, err := t.lookAhead(&t.Settings, state, list[E](events))
	return typed[S](after), err
}

func (k *kind) lookAhead(s *Settings, state any, events eventList) (any, error) {
	codec := codecOf(s)
	_, after, err := k.states.EncodeAndCopy(codec.custom, state, roundtrip.Stored)
	if err != nil {
		return nil, fmt.Errorf("persistence: entity type %q: copy of the state: %w", k.name, err)
	}
	_, decoded, err := k.events.withPlainVariant().encode(codec, events, nil)
	if err != nil {
		return nil, fmt.Errorf("persistence: entity type %q: %w", k.name, err)
	}
	for _, e := range decoded {
		after = k.applyEvent(after, e)
	}
	return after, nil
}
