package main

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strings"

	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// The tenant acme has the account "acme/account". Its user "acme/anna" has sessions such as
// "acme/anna/trip", and turns such as "acme/anna/5f0c…".

func accountOf(id string) string         { return id[:strings.Index(id, "/")] + "/account" }
func userOf(session string) string       { return session[:strings.LastIndex(session, "/")] }
func turnID(session, turn string) string { return userOf(session) + "/" + turn }

// newTurn returns the name of a turn. A repeated request gets the same name.
func newTurn(ctx context.Context) string {
	key := sharding.Key(ctx)
	if key == "" { // the request has no Idempotency-Key
		key = rand.Text()
	}
	sum := sha256.Sum256([]byte(key))
	return hex.EncodeToString(sum[:12])
}

// forwarding passes the user's decisions to the turn. The session has checked and stored them.
var forwarding = projection.React("forwarding", sessions, projection.FromNow(),
	func(ctx context.Context, r sharding.Router, e projection.Envelope[event]) error {
		switch event := e.Event.(type) {
		case decided:
			return unlessGone(approval.Send(ctx, r, turns, turnID(e.Entity, event.Turn), event.Approved))
		case stopped:
			return unlessGone(turns.Cancel(ctx, r, turnID(e.Entity, event.Turn), "stopped by the user"))
		}
		return nil
	})

// eraseSessions erases sessions and their turns, whose histories and streams contain the replies.
func eraseSessions(ctx context.Context, w *workflow.Run, ids []string) error {
	for _, session := range ids {
		names, err := eraseSession.Ask(ctx, w, session, struct{}{})
		if err != nil {
			return err
		}
		if _, err := workflow.Step(ctx, w, "erase turns", func(ctx context.Context) (int, error) {
			for _, turn := range names {
				if err := unlessGone(turns.Erase(ctx, sharding.RouterOf(ctx), turnID(session, turn), "erased")); err != nil {
					return 0, err
				}
			}
			return len(names), nil
		}); err != nil {
			return err
		}
	}
	return nil
}

// unlessGone ignores the error for a workflow that has finished or has been deleted.
func unlessGone(err error) error {
	if errors.Is(err, workflow.ErrOver) || errors.Is(err, workflow.ErrNotFound) {
		return nil
	}
	return err
}

func nothing[S any](S) struct{} { return struct{}{} }
