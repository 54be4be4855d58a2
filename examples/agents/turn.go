package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

const (
	maxAttempts  = 3
	maxToolCalls = 5
	approveFor   = 24 * time.Hour
	maxNote      = 1000 // bytes
)

// Prompt is a message of the user.
type Prompt struct {
	Text string `json:"text" required:"true" minLength:"1" maxLength:"8000"`
}

// Receipt is the response to a Prompt. Credits is the tenant's new balance.
type Receipt struct {
	Turn    string `json:"turn"`
	Credits int    `json:"credits"`
}

// send charges for a message, stores it and starts its turn. All of that happens, or none of it.
func send(ctx context.Context, r sharding.Router, session string, p Prompt) (Receipt, error) {
	receipt := Receipt{Turn: newTurn(ctx)}
	err := persistence.Transact(ctx, r,
		addSession.On(userOf(session), session, nil),
		ask.On(session, asked{receipt.Turn, p.Text}, nil),
		charge.On(accountOf(session), price, &receipt.Credits),
		turns.StartOn(turnID(session, receipt.Turn), session))
	return receipt, err
}

// Token is a piece of a reply. Message is the number of messages in the session before that reply.
type Token struct {
	Message int    `json:"message"`
	Text    string `json:"text"`
}

var (
	tokens   = workflow.Stream[Token]("tokens")
	approval = workflow.Signal[bool]("approval")
)

// turns responds to one message, and refunds its price if that fails.
var turns = workflow.New("turn", func(ctx context.Context, w *workflow.Run, session string) (string, error) {
	status := "done"
	switch err := converse(ctx, w, session); {
	case errors.Is(err, workflow.ErrCancelled), errors.Is(err, errErased):
		status = "stopped"
	case errors.Is(err, workflow.ErrTimeout):
		status = "expired"
	case err != nil:
		undo := persistence.Transact(w.Always(ctx), w, end.On(session, "failed", nil), refund.On(accountOf(session), price, nil))
		return "", errors.Join(err, undo)
	}
	_, err := end.Ask(w.Always(ctx), w, session, status)
	return status, err
})

// converse generates replies until one has no tool call.
func converse(ctx context.Context, w *workflow.Run, session string) error {
	for range maxToolCalls {
		got, err := workflow.Step(ctx, w, "generate", func(ctx context.Context) (reply, error) {
			return generate(ctx, session)
		}, generating.For(accountOf(session)), workflow.GiveUpAfter(maxAttempts), workflow.FirstDelay(time.Second))
		if err != nil {
			return err
		}
		if _, err := say.Ask(w.Always(ctx), w, session, got.Message); err != nil {
			return err
		}
		if got.Stopped {
			return workflow.ErrCancelled
		}
		if got.Message.Call == nil {
			return nil
		}

		result, err := runTool(ctx, w, userOf(session), *got.Message.Call)
		if err != nil {
			return err
		}
		if _, err := say.Ask(w.Always(ctx), w, session, Message{Role: "tool", Text: result}); err != nil {
			return err
		}
	}
	return fmt.Errorf("the model has made %d tool calls in one turn", maxToolCalls)
}

type reply struct {
	Message Message
	// Stopped is set if the user has stopped the turn, so that the message is incomplete.
	Stopped bool
}

// generate asks the model for the next message, and streams its text.
func generate(ctx context.Context, session string) (reply, error) {
	s, err := readSession.Ask(ctx, sharding.RouterOf(ctx), session, struct{}{})
	if err != nil {
		return reply{}, err
	}
	if s.Erased {
		return reply{}, errErased
	}

	notes, err := readNotes.Ask(ctx, sharding.RouterOf(ctx), userOf(session), struct{}{})
	if err != nil {
		return reply{}, err
	}
	var text strings.Builder
	call, err := model.Complete(ctx, notes, s.Messages, func(piece string) {
		text.WriteString(piece)
		_ = tokens.Write(ctx, Token{s.Count, piece}) // the page still gets the stored reply
	})
	if errors.Is(context.Cause(ctx), context.Canceled) && text.Len() > 0 { // keep what the user has seen
		return reply{Message{Role: "assistant", Text: text.String()}, true}, nil
	}
	return reply{Message: Message{"assistant", text.String(), call}}, err
}

// runTool waits for the user's decision, and returns the result of a call for the model.
func runTool(ctx context.Context, w *workflow.Run, user string, call Call) (string, error) {
	approved, err := approval.Receive(ctx, w, approveFor)
	if err != nil || !approved {
		return "The user has denied the call.", err
	}
	var arguments struct{ Note string }
	if call.Name != "remember" || json.Unmarshal([]byte(call.Arguments), &arguments) != nil || arguments.Note == "" || len(arguments.Note) > maxNote {
		return fmt.Sprintf("The only tool is remember, which requires a note of 1 to %d bytes.", maxNote), nil //nolint:nilerr // the model can correct its call
	}
	_, err = addNote.Ask(ctx, w, user, arguments.Note)
	return "The note was saved.", err
}
