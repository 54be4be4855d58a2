package persistence

import (
	"context"
	"crypto/rand"

	"github.com/holdfast-go/holdfast/internal/call/erasure"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// A caller that stores a copy of an entity's data encrypts it with a secret, which the entity keeps as a
// recorded reply. Erase deletes that reply with all others. See package erasure.

// secretName takes the place of a method's name in a call of voidMethod. Release 5 rejects that call
// immediately, whereas a call of a new method would wait for a node that has it.
const secretName = "holdfast.secret" //nolint:gosec // a name

var _ erasure.Depositor = method{}

// DepositSecret implements erasure.Depositor. The reply of an Erase command contains no erased data, so it
// needs no secret.
func (m method) DepositSecret(ctx context.Context, r sharding.Router, entityType, id string) ([]byte, error) {
	if !*m.erases || m.begins == erasedHistory {
		return nil, nil
	}
	secret := []byte(rand.Text())
	_, err := r.RouteAsk(ctx, entityType, id, voidMethod, voided{secretName, secret})
	if sharding.CodeOf(err) == sharding.Malformed {
		return nil, nil
	}
	return encodeReply(secret), err
}

// keepSecret records a secret as the reply of a command.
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
	slot.release(responded(err))
	if err != nil && !isError[*journal.DuplicateError](err) {
		return e.notAppended(ctx, c, cmd, false, err)
	}
	return []byte{}, nil
}
