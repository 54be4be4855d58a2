package persistence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/call/tenant"
	"github.com/holdfast-go/holdfast/persistence/internal/storeio"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// StateAt is like the function [StateAt], for an entity of the Inspector's type. Like Load, it returns an error only if the
// store fails.
func (in *Inspector) StateAt(ctx context.Context, id string, at time.Time) (out Inspected, err error) {
	defer func() {
		if r := recover(); r != nil {
			out, err = Inspected{Err: fmt.Errorf("the entity's code panicked: %v", r)}, nil
		}
	}()

	out.Result, out.Err = in.kind.stateAt(ctx, in.settings, in.store, id, at)
	if errors.Is(out.Err, journal.ErrUnavailable) || ctx.Err() != nil {
		return Inspected{}, out.Err
	}
	return out, nil
}

// Rejection returns the rejection in a command record of the entity with the given ID, or nil if there is none. If
// another entity of a transaction has rejected it, by is that entity's type and ID. A rejection by an entity of
// another tenant has only its code. method is empty for a transaction, and for a record of an earlier release.
func (in *Inspector) Rejection(id string, c journal.Command) (r *sharding.Refusal, method, by string) {
	if _, isAlias := once.NoteOf(c.Reply); isAlias {
		return nil, "", ""
	}
	_, r, _ = decodeRecord(c.Reply)
	if r == nil {
		return nil, "", ""
	}
	_, name := cutMethod(c.Reply)
	method = string(name)

	i := strings.LastIndex(r.Text, signaturePrefix)
	if i < 0 {
		return r, method, ""
	}
	by, err := strconv.Unquote(r.Text[i+len(signaturePrefix):])
	typ, other, _ := strings.Cut(by, "/")
	switch {
	case err != nil:
		return r, method, ""
	case tenant.Owner(other) != tenant.Owner(id):
		return &sharding.Refusal{Code: r.Code}, method, ""
	case other == id && (typ == in.kind.name || typ == in.kind.storedName(in.settings)):
		by = ""
	}
	return &sharding.Refusal{Code: r.Code, Text: r.Text[:i]}, method, by
}

// Preview runs a command on a private copy of an entity's stored state. It returns the resulting events as they would be
// stored, the state after them, and the reply. It neither writes nor starts the entity.
//
// It returns an error that wraps [errors.ErrUnsupported] unless m is a command whose function has no context. Such a
// function has no way to call other entities, and must not have side effects.
func (in *Inspector) Preview(
	ctx context.Context, id string, m *sharding.MethodDef, request any,
) (events []journal.Recorded, state, reply any, err error) {
	command, _ := m.Invoke.(method)
	if !command.pure {
		return nil, nil, nil, errors.ErrUnsupported
	}
	defer func() {
		if r := recover(); r != nil {
			err = sharding.Errorf(sharding.Failed, "the entity's code panicked: %v", r)
		}
		if coded, ok := err.(*sharding.Error); ok && coded.ID == "" { //nolint:errorlint // a region adds the name to a real call's error
			err = &sharding.Error{Code: coded.Code, Type: in.kind.name, ID: id, Err: coded.Err}
		}
	}()

	next, err := in.kind.loadStored(ctx, in.settings, in.store, id)
	if storeio.IsUnreadable(err) {
		return nil, nil, nil, sharding.Errorf(sharding.Unreadable, "%w", err)
	} else if err != nil {
		return nil, nil, nil, sharding.Errorf(sharding.Unavailable, "%w", err)
	}

	// The entity has no assignment and no fence, so it cannot write.
	e := &entity{typ: in.kind.bind(in.settings, in.store, BindOptions{}), activation: sharding.Activation{ID: id}}
	next.Now = e.typ.now().Round(0).UTC()
	decided, err := command.decide(ctx, next, request)
	if err != nil {
		return nil, nil, nil, err
	}
	if command.begins != sameHistory {
		next, decided = e.typ.newHistory(next, decided)
	}
	ch, err := e.apply(ctx, next, decided, command)
	if err != nil {
		return nil, nil, nil, err
	}

	reply = command.reply(ch.next, request, ch.events)
	if _, err := e.encodeReply(ctx, &sharding.Call{Method: m}, command, reply); err != nil {
		return nil, nil, nil, err
	}
	if err := e.typ.checkLimits(ch); err != nil {
		return nil, nil, nil, sharding.Errorf(sharding.TooLarge, "nothing was written: %w", err)
	}

	for i, event := range ch.encoded {
		events = append(events, journal.Recorded{Event: event, Seq: next.Seq + uint64(i) + 1, Time: next.Now})
	}
	return events, ch.next.State, reply, nil
}

// checkLimits returns an error if the write of a change would fail because of its reminders or the size of an event.
func (ht *hostedType) checkLimits(ch change) error {
	limit := min(journal.MaxEvent, cmp.Or(ht.maxAppend, journal.MaxEvent))
	for _, event := range ch.encoded {
		if len(event.Payload) > limit {
			return &journal.TooLargeError{What: "event " + strconv.Quote(event.Type), Size: len(event.Payload), Limit: limit}
		}
	}
	_, err := ht.firstDue(ch.next.State)
	return err
}
