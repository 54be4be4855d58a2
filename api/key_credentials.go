package api

import (
	"context"

	"github.com/holdfast-go/holdfast/internal/call/once"
	"github.com/holdfast-go/holdfast/sharding"
)

// If the Mux knows no user, a middleware may still identify one. Other credentials then mean either another user or a
// refreshed token. The command IDs therefore stay the same, so nothing runs twice, but a recorded outcome is returned
// only for the credentials that it was recorded with.

// guard returns a deliverFunc that returns errRepeated instead of an outcome that was recorded for other credentials.
// Only a repeated command needs a read.
func (p *placement) guard(ctx context.Context, deliver deliverFunc) deliverFunc {
	if !p.guarded {
		return deliver
	}
	return func(id string, aliases once.Aliases) error {
		err := deliver(id, aliases.WithSender(p.note.sender))
		switch refusalCode(err) {
		case once.OtherSender:
			return errRepeated()
		case once.HasRun:
			if err = p.checkSender(ctx, id); err == nil {
				err = deliver(id, aliases)
			}
			return hasRun(err)
		}
		return err
	}
}

// hasRun corrects an error that would deny the effect of a command which is known to have run.
func hasRun(err error) error {
	if err == nil || sharding.MayHaveRun(err) || sharding.CodeOf(err) == sharding.Rejected {
		return err
	}
	return &sharding.Error{Code: sharding.Lost, Err: err}
}

// checkSender returns errRepeated unless the command with an ID came with the credentials of this request. A command
// without a note, such as one from an earlier release, counts as sent without credentials.
func (p *placement) checkSender(ctx context.Context, id string) error {
	search := placement{key: p.key, to: p.to, keyIsID: id == p.text}
	var first note
	for level := 0; level < levels && first.request != p.note.request; level++ {
		other, err := search.readNote(ctx, search.aliasID(level))
		if err != nil {
			return err
		}
		if other.series == p.note.series || (search.keyIsID && level == 0) {
			first = other
		}
	}

	// A function may finish the work of its earlier run. Its invocation then withholds the response.
	if first.user == "" && (first.sender == p.note.sender || (p.isFunction() && first.request == p.note.request)) {
		return nil
	}
	return errRepeated()
}
