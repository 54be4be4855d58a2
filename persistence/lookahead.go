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
	var none S
	codec := codecOf(&t.Settings)
	_, after, err := t.states.EncodeAndCopy(codec.custom, state, roundtrip.Stored)
	if err != nil {
		return none, fmt.Errorf("persistence: entity type %q: copy of the state: %w", t.name, err)
	}
	_, decoded, err := t.events.complete().encode(codec, list[E](events), nil)
	if err != nil {
		return none, fmt.Errorf("persistence: entity type %q: %w", t.name, err)
	}
	for _, e := range decoded {
		after = t.next(after, e)
	}
	return typed[S](after), nil
}
