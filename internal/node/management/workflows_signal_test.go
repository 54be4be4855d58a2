package management

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/sharding"
)

// unreadableHistory is a workflow type whose signals cannot be checked.
type unreadableHistory struct{ remediable }

func (unreadableHistory) CheckSignal(context.Context, sharding.Router, string, string, json.RawMessage) (bool, error) {
	return false, sharding.Errorf(sharding.Failed, "the reply is too large")
}

func TestSignalAfterFailedCheck(t *testing.T) {
	w, q := workflows{new(Server)}, httpapi.Remedy{Signal: "approved"}
	q.DryRun = true

	_, err := w.signal(t.Context(), nil, unreadableHistory{}, q)
	if p, ok := errors.AsType[*httpapi.Problem](err); !ok || p.MayHaveRun || !strings.Contains(p.Detail, "was not sent") {
		t.Errorf("got %v, want a problem that reports an unsent signal", err)
	}

	q.Force = true
	if change, err := w.signal(t.Context(), nil, unreadableHistory{}, q); err != nil || !strings.Contains(change, "without a check") {
		t.Errorf("with Force: got %q, %v, want the signal to be sent", change, err)
	}
}
