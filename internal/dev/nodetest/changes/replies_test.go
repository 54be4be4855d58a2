package changes_test

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/workflow"
)

type (
	dueReply struct {
		Due int `json:"due,omitempty"`
	}
	dueCentsReply struct {
		Cents int `json:"dueCents,omitempty"`
	}
	longerReply struct {
		Due  int `json:"due,omitempty"`
		Note int `json:"note,omitempty"`
	}
)

func cartsReplying[R any](adjust ...func(*persistence.Type[int, int])) holdfast.Config {
	carts := persistence.NewState[int]("cart")
	for _, f := range adjust {
		f(carts)
	}
	persistence.Update(carts, "check-out", func(sum, cents int) (int, error) { return sum + cents, nil }, func(int) (r R) { return r })
	return release(carts)
}

func workflowReturning[R any]() holdfast.Config {
	return release(workflow.New("checkout", func(context.Context, *workflow.Run, int) (r R, _ error) { return r, nil }))
}

// A retry would read a renamed field of a stored reply as zero, if that field is omitted when empty.
func TestRenamedReply(t *testing.T) {
	keepsFormat := cartsReplying[dueCentsReply](func(carts *persistence.Type[int, int]) {
		persistence.WriteMessage(carts, "check-out", func(r dueCentsReply) ([]byte, error) { return json.Marshal(dueReply{r.Cents}) },
			func(b []byte) (dueCentsReply, error) {
				var old dueReply
				err := json.Unmarshal(b, &old)
				return dueCentsReply{old.Due}, err
			})
	})
	confirmed := cartsReplying[dueCentsReply]()
	confirmed.AcceptChanges = []string{"cart/reply-of-check-out:due=dueCents"}

	for name, tc := range map[string]struct {
		first, next holdfast.Config
		exit        int
	}{
		"renamed":              {cartsReplying[dueReply](), cartsReplying[dueCentsReply](), 13},
		"result of a workflow": {workflowReturning[dueReply](), workflowReturning[dueCentsReply](), 13},
		"confirmed":            {cartsReplying[dueReply](), confirmed, 0},
		"WriteMessage":         {cartsReplying[dueReply](), keepsFormat, 0},
		"added":                {cartsReplying[dueReply](), cartsReplying[longerReply](), 0},
		"removed":              {cartsReplying[longerReply](), cartsReplying[dueReply](), 0},
		"detected by callers":  {cartsReplying[dueReply](), cartsReplying[struct{ Cents int }](), 0},
	} {
		inWorld(t, func(w *world) {
			w.deploy(tc.first, nil)
			if err := w.try(tc.next, nil); holdfast.ExitCode(err) != tc.exit {
				w.Errorf("%s: got %v, want the exit code %d", name, err, tc.exit)
			}
		})
	}
}
