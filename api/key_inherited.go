package api

import (
	"cmp"
	"context"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/internal/call/requestlog"
	"github.com/holdfast-go/holdfast/sharding"
)

// A command that a function passes to another Router, such as the node, inherits the key itself as its ID. The first
// owner keeps that ID, because nodes of release 14 know no other, and records a note with it. Later owners find the
// note, and use their scoped IDs.

// sendInherited sends a command that a function has given to another Router.
func (c *commands) sendInherited(ctx context.Context, cmd once.Command, id string, deliver deliverFunc) (err error) {
	if id != c.key.text {
		return deliver(id, "")
	}
	defer func() {
		if isRepeated(err) {
			c.setConflict(err)
		}
	}()

	to := cmd.To
	if len(cmd.Parts) > 0 {
		to = cmd.Parts[0]
	}
	p := &placement{key: c.key, to: part{target: target{to.Type, to.ID, ""}}, keyIsID: true}
	if cmd.Volatile || !p.isStorable() {
		return p.sendToMemory(id, deliver)
	}
	if _, own := c.inherited.Load(p.to.target); own {
		return deliver(id, "")
	}

	// The sender of a tell would not learn of a rejection, so a tell starts with the records.
	if !cmd.Tell {
		err := deliver(id, once.Aliases("").With(p.alias()).WithSender(p.note.sender))
		if code := refusalCode(err); code != once.HasRun && code != once.AliasTaken && !mayHaveHitAlias(err) {
			if err == nil || code != "" {
				c.inherited.Store(p.to.target, true)
			}
			return err
		}
		return hasRun(c.resolveInherited(ctx, p, false, deliver))
	}
	return c.resolveInherited(ctx, p, true, deliver)
}

// sendToMemory sends a command with a shared ID to an in-memory entity, which compares the senders itself.
func (p *placement) sendToMemory(id string, deliver deliverFunc) error {
	err := deliver(id, once.Aliases("").WithSender(cmp.Or(p.note.user, p.note.sender)))
	if refusalCode(err) == once.OtherSender {
		return errRepeated()
	}
	return err
}

// resolveInherited finds out who has used the key in an entity, and sends the command with the ID of this owner.
func (c *commands) resolveInherited(ctx context.Context, p *placement, tell bool, deliver deliverFunc) error {
	guarded := deliver
	if !tell { // a tell has no reply
		guarded = p.guard(ctx, deliver)
	}

	other, isAlias, found, err := p.readKey(ctx)
	switch {
	case err != nil:
		return err
	case p.note.repeats(other):
		return errRepeated()
	case isAlias:
	case tell && !found && other == note{}:
		return deliver(p.text, once.Aliases("").With(p.alias()))
	case other == note{}:
		return c.repeatWithoutNote(ctx, p, deliver)
	case other.series == p.note.series:
		return guarded(p.text, "")
	}

	// A retry must find these records for as long as the command is remembered.
	for _, id := range []string{p.text, p.noteID()} {
		if err := p.log.RenewCommand(ctx, p.stream(), id); err != nil {
			return err
		}
	}
	later := &placement{key: p.key, to: p.to, level: 1}
	return sendAliased(ctx, command{tell: tell}, []*placement{later}, func(aliases once.Aliases) error {
		return guarded(scopedID(p.text, p.owner), aliases)
	})
}

// repeatWithoutNote handles a record whose owner is unknown, because it comes from an earlier release, from other code
// or from a rejected transaction. It counts as this request's own only if the request has had an earlier attempt. The
// first decision is stored, because a rejected request has one afterwards.
func (c *commands) repeatWithoutNote(ctx context.Context, p *placement, deliver deliverFunc) error {
	name := c.attempt.series.Child("inherited", p.to.entityType, p.to.id)
	own, err := requestlog.Put(ctx, p.log, name, c.attempt.number > 1)
	switch {
	case err != nil:
		return err
	case !own:
		return errRepeated()
	}
	return deliver(p.text, "")
}

func refusalCode(err error) string {
	refusal, _ := sharding.AsRefusal(err)
	return refusal.Code
}
