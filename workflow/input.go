package workflow

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/holdfast-go/holdfast/sharding"
)

// Input returns a workflow's input. If the workflow has restarted with [Again], Input
// returns the input of the latest restart. It returns ErrNotFound if the workflow does not
// exist.
func (t *Type[I, O]) Input(ctx context.Context, r sharding.Router, id string) (I, error) {
	var in I
	s, err := t.Status(ctx, r, id)
	if err != nil {
		return in, err
	}

	text := []byte(s.Input)
	if len(text) == 0 || text[0] == '"' { // Status replaces large and binary inputs with a description
		history, err := t.Export(ctx, r, id)
		if err != nil {
			return in, err
		}
		var e exported
		if err := json.Unmarshal(history, &e); err != nil || e.History.Begun == nil {
			return in, sharding.Errorf(sharding.Unreadable, "the history of workflow %s/%s cannot be decoded", t.name, id)
		}
		text = e.History.Begun.Input.Data()
	}

	if err := t.codec().Unmarshal(text, &in); err != nil {
		return in, &sharding.Error{Code: sharding.Unreadable, Type: t.name, ID: id, Err: fmt.Errorf("the input cannot be decoded: %w", err)}
	}
	return in, nil
}
