package persistence

import (
	"context"

	"github.com/holdfast-go/holdfast/internal/call/provenance"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// A caller that stores a copy of an entity's data encrypts it with a secret, which the entity keeps as a
// recorded reply. Erase deletes that reply with all others. See package erasure.

var _ provenance.Method = method{}

// RevealsErasable implements provenance.Method. The reply of an Erase command contains no erased data.
func (m method) RevealsErasable() bool { return *m.erases && m.begins != erasedHistory }

// revealsState reports whether the reply of a call to an erasable entity may contain its data.
func revealsState(def *sharding.MethodDef) bool {
	if m, ok := def.Invoke.(method); ok {
		return m.RevealsErasable()
	}
	return def != voidMethod
}

// keepSecret records a secret as the reply of a command, and returns the stored bytes.
func (e *entity) keepSecret(ctx context.Context, c *sharding.Call, secret []byte) (any, error) {
	cmd, err := newCommand(c)
	if err != nil {
		return nil, err
	}
	cmd.Reply = encodeReply(secret)
	slot, err := e.b.admitWrite(ctx)
	if err != nil {
		return nil, err
	}
	err = e.append(ctx, journal.Append{Command: cmd, Time: e.b.now()})
	slot.release(ctx, responded(err))
	if err != nil && !isError[*journal.DuplicateError](err) {
		return e.appendFailed(ctx, c, cmd, false, err)
	}
	return cmd.Reply, nil
}
