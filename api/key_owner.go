package api

import (
	"context"
	"strings"
	"sync"

	"github.com/holdfast-go/holdfast/internal/call/requestlog"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Two owners may use the same key on one entity, and must then get different command IDs. A scoped ID includes a
// hash of its owner. An unscoped ID has two kinds of records in the request log:
//
//	first  identifies the only owner who may use the unscoped ID
//	later  exists for each other owner, who keeps the scoped ID even after the first record has expired
//
// Nodes of all releases must interpret these records in the same way; see docs/reference/formats.md.

// ownership is the value of both records.
type ownership struct {
	Owner   string `json:"owner"`
	Request string `json:"request,omitempty"`
}

// noOwner is stored in a first record so that all owners use their scoped IDs.
const noOwner = "nobody"

func (k *key) ownership() ownership { return ownership{k.owner, k.request} }

// firstOwner returns the name of the first record of a command ID.
func (k *key) firstOwner(to target, id string) requestlog.Name {
	return k.name("command", to.entityType, to.id, id)
}

// scheme returns the scheme for a command to an entity type.
func (k *key) scheme(ctx context.Context, entityType string) (scheme, error) {
	switch {
	case k.log == nil:
		return scopedIDs, nil
	case k.request != "": // the first record also binds a function's commands to its request
		return ownedIDs, nil
	case strings.HasPrefix(k.text, journal.KeepPrefix): // its retries may arrive after a transition has finished
		return ownedIDs, nil
	}
	return k.schemes.current(ctx, k.log, entityType, k.wanted)
}

// acquireCommandID returns the ID with which the key's owner sends a command whose unscoped ID is id. repeat
// reports whether the request may have been sent before.
func (k *key) acquireCommandID(ctx context.Context, to target, id string, repeat bool) (string, error) {
	if k.log == nil && k.anonymous {
		return id, nil
	}
	s, err := k.scheme(ctx, to.entityType)
	var owns bool
	switch {
	case err != nil, s == scopedIDs:
	case s == transitional:
		owns, err = k.ownsAlready(ctx, k.firstOwner(to, id))
	case k.request == "":
		owns, err = k.ownsForMethod(ctx, k.firstOwner(to, id))
	default:
		owns, err = k.ownsForFunction(ctx, k.firstOwner(to, id), repeat)
	}

	if owns {
		return id, err
	}
	// Keys are ASCII, so no client can choose a key that equals another owner's scoped ID.
	return withSuffix(id, "§"+digest(id, k.owner)), err
}

// ownsForFunction tries to become the first owner, and reports whether the unscoped ID belongs to the key's owner.
// The request was admitted with its attempt.
func (k *key) ownsForFunction(ctx context.Context, first requestlog.Name, repeat bool) (bool, error) {
	if repeat {
		if later, err := k.isLater(ctx, first); later || err != nil {
			return false, err
		}
	}
	record, err := requestlog.Put(ctx, k.log, first, k.ownership())
	if err != nil {
		return false, err
	}
	return k.resolveOwner(ctx, first, record)
}

// ownsForMethod is like ownsForFunction for a single command, which may always be a retry. It reads the later record
// while it writes the first one. That write is harmless if the later record exists, because it takes precedence.
func (k *key) ownsForMethod(ctx context.Context, first requestlog.Name) (bool, error) {
	reading, err := k.log.Admit(ctx)
	if err != nil {
		return false, err
	}
	writing, err := k.log.Admit(ctx)
	if err != nil {
		return false, err
	}

	var later bool
	var readErr error
	var read sync.WaitGroup
	read.Go(func() { later, readErr = k.isLater(reading, first) })
	record, err := requestlog.Put(writing, k.log, first, k.ownership())
	read.Wait()
	switch {
	case later || readErr != nil:
		return false, readErr
	case err != nil:
		return false, err
	}
	return k.resolveOwner(ctx, first, record)
}

// ownsAlready reports whether an earlier attempt has acquired the unscoped ID. If not, it makes sure that no later
// attempt will.
func (k *key) ownsAlready(ctx context.Context, first requestlog.Name) (bool, error) {
	ctx, err := k.log.Admit(ctx)
	if err != nil {
		return false, err
	}
	record, existed, err := requestlog.Insert(ctx, k.log, first, ownership{Owner: noOwner})
	if err != nil || !existed {
		return false, err
	}
	if record.Owner == k.owner {
		if later, err := k.isLater(ctx, first); later || err != nil {
			return false, err
		}
	}
	return k.resolveOwner(ctx, first, record)
}

// isLater reports whether the key's owner has a later record.
func (k *key) isLater(ctx context.Context, first requestlog.Name) (bool, error) {
	record, found, err := requestlog.Get[ownership](ctx, k.log, first.Child(k.owner))
	if found {
		err = k.checkRequest(record)
	}
	return found, err
}

// resolveOwner reports whether the first record identifies the key's owner. If not, it stores the later record.
func (k *key) resolveOwner(ctx context.Context, first requestlog.Name, record ownership) (owns bool, err error) {
	owns = record.Owner == k.owner
	if !owns {
		if record, err = requestlog.Put(ctx, k.log, first.Child(k.owner), k.ownership()); err != nil {
			return false, err
		}
	}
	return owns, k.checkRequest(record)
}

func (k *key) checkRequest(record ownership) error {
	if record.Request != k.request {
		return errKeyReused()
	}
	return nil
}
