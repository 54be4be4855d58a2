package persistence

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/holdfast-go/holdfast/internal/call/erasure"
	"github.com/holdfast-go/holdfast/internal/call/provenance"
	"github.com/holdfast-go/holdfast/persistence/internal/storeio"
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

const (
	// A shared secret is stored for journal.KeepFor, so an entity creates one only after shareAfter requests since
	// it was loaded. Entities that are rarely used would otherwise need more storage.
	shareAfter = 8
	// shareFor is how long a secret is shared. A box that uses it can be opened for the rest of journal.KeepFor.
	shareFor = 24 * time.Hour
)

// sharedSecret is a stored secret that an entity returns to all callers, which saves a write for each.
type sharedSecret struct {
	// reply is the JSON of an erasure.Secret.
	reply []byte
	until time.Time
}

// isSecretRequest reports whether a call asks for a secret.
func isSecretRequest(c *sharding.Call) bool {
	q, _ := c.Request.(voided)
	return c.Method == voidMethod && c.CommandID != "" && (q.Method == erasure.SecretMethod.Name || q.Method == erasure.SharedSecretMethod.Name)
}

// handleSecret handles a call for which isSecretRequest is true.
func (e *entity) handleSecret(ctx context.Context, c *sharding.Call, q voided) (any, error) {
	cmd, err := newCommand(c)
	if err != nil {
		return nil, err
	}
	cmd.Reply = encodeReply(q.Request)
	if q.Method == erasure.SharedSecretMethod.Name {
		return e.shareSecret(ctx, c, cmd)
	}
	if err := e.storeSecret(ctx, cmd); err != nil && !isError[*journal.DuplicateError](err) {
		return e.appendFailed(ctx, c, cmd, false, err)
	}
	return cmd.Reply, nil
}

// shareSecret returns the entity's shared secret. If there is none, it stores the caller's secret, which is cmd.
func (e *entity) shareSecret(ctx context.Context, c *sharding.Call, cmd *journal.Command) (any, error) {
	rare, now := e.ensureRare(), e.typ.now()
	if rare.secret != nil && now.Before(rare.secret.until) {
		if !e.activation.Valid() { // the next owner may have erased it
			return nil, errNotOwner
		}
		return slices.Clone(rare.secret.reply), nil
	}

	if rare.secret != nil {
		e.dropSecret()
	}
	shares := rare.secretsStored == shareAfter && (e.openBatch == nil || e.openBatch.secret == nil)
	rare.secretsStored = min(rare.secretsStored+1, shareAfter)
	if shares {
		cmd.ID = journal.KeepPrefix + cmd.ID
	}

	reply, err := json.Marshal(erasure.Secret{Command: cmd.ID, Stored: cmd.Reply})
	if err != nil {
		return nil, err
	}

	switch err := e.storeSecret(ctx, cmd); {
	case isError[*journal.DuplicateError](err): // it may have been erased since, so it must not be shared
	case err != nil:
		return e.appendFailed(ctx, c, cmd, false, err)
	case shares && e.openBatch != nil:
		e.openBatch.secret = &sharedSecret{slices.Clone(reply), now.Add(shareFor)}
	case shares:
		rare.secret = &sharedSecret{slices.Clone(reply), now.Add(shareFor)}
	}
	return reply, nil
}

// dropSecret stops sharing a secret that has been erased or is too old.
func (e *entity) dropSecret() {
	if e.rare != nil {
		e.rare.secret, e.rare.secretsStored = nil, 0
	}
}

// storeSecret stores the record of a secret, or adds it to the open batch.
func (e *entity) storeSecret(ctx context.Context, cmd *journal.Command) error {
	record := journal.Append{Command: cmd, Time: e.typ.now()}
	if e.openBatch != nil { // the batch is admitted as a whole
		return e.append(ctx, record)
	}
	permit, err := e.typ.admitWrite(ctx)
	if err != nil {
		return err
	}
	err = e.append(ctx, record)
	permit.release(ctx, storeio.Responded(err))
	return err
}
