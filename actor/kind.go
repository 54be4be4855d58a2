package actor

import (
	"errors"
	"fmt"
)

// A Kind is a factory for many actors with the same Props. An actor of a Kind uses a
// third of the memory of an actor created by [Spawn]. It shares its settings with the
// other actors of the Kind, and it skips the registration with the Proto.Actor library
// that Spawn performs.
//
// Internal to Holdfast: it can change in any release.
type Kind[M any] struct{ k *kind[M] }

// NewKind returns a Kind whose actors use p. If p is invalid, the error lists all
// problems. Three fields of p must be left unset:
//
//   - New, because each call to [Kind.Spawn] supplies the behavior.
//   - MaxRestarts, because actors of a Kind do not restart.
//   - Name, because names are generated.
//
// Internal to Holdfast: it can change in any release.
func NewKind[M any](s *System, p Props[M]) (*Kind[M], error) {
	var errs []error
	if p.New != nil || p.MaxRestarts != 0 || p.Name != "" {
		errs = append(errs, errors.New("actor: Props.New, MaxRestarts and Name of a kind must not be set: actors of a kind have no name and do not restart"))
	}
	p.New = func() Behavior[M] { return nil } // never called without restarts
	errs = append(errs, p.Validate())
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	k := newKind(s, p.withDefaults())
	k.shared = true
	return &Kind[M]{k}, nil
}

// Spawn creates an actor with the behavior b. It returns ErrNilBehavior or ErrShutdown.
func (k *Kind[M]) Spawn(b Behavior[M]) (Ref[M], error) {
	if b == nil {
		return Ref[M]{}, ErrNilBehavior
	}
	c := newCell(k.k, b)
	if !c.system.link(&c.system.root, &c.node) {
		return Ref[M]{}, fmt.Errorf("%w: actor of a kind", ErrShutdown)
	}
	c.Start()
	return Ref[M]{c}, nil
}
