//go:build compat

package compat

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/buildtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
)

// postJSON sends a request to any node, and decodes the response into reply.
func (f *fleet) postJSON(ctx context.Context, path string, request, reply any) error {
	n := f.pick(ctx, func(*process) bool { return true })
	if n == nil {
		return ctx.Err()
	}
	defer n.RUnlock()

	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	req, _ := http.NewRequestWithContext(ctx, http.MethodPost, n.service()+path, bytes.NewReader(body)) // it is valid
	req.Header.Set("Content-Type", "application/json")
	resp, err := f.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read

	body, err = io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return errors.Join(err, fmt.Errorf("%s: %s", resp.Status, body))
	}
	return json.Unmarshal(body, reply)
}

// An update and its rollback keep every state, and no timer fires twice or early. A timer may be lost only if a node of
// the release takes part, and its entity does not start it again in OnStart.
func TestTimersSideBySide(t *testing.T) {
	before, now := serviceOf(t, latest(t).checkout(t), "timers"), buildtest.Program(t, "internal/dev/compat/timers")
	f := newFleet(t, "--store=sqlite://"+filepath.Join(t.TempDir(), "journal"))
	f.own = serveFlags
	for range fleetNodes {
		f.start(before)
	}

	var ids []string
	for i := range 30 {
		ids = append(ids, fmt.Sprint("plain", i), fmt.Sprint("recipe", i))
	}

	timers := 0 // per entity
	for _, phase := range []struct{ name, program string }{{"update", now}, {"restart", now}, {"rollback", before}} {
		for range fleetNodes {
			timers++
			for i, id := range ids {
				alarm := map[string]any{"Name": fmt.Sprint(phase.name, timers), "Millis": 150 * i}
				if err := f.postJSON(t.Context(), "/set/"+id, alarm, new(int)); err != nil {
					t.Fatal(err)
				}
			}
			f.start(phase.program)
			f.stopFirst(phase.name)
		}

		for _, id := range slices.Backward(ids) {
			waittest.Nil(t, "the timers of "+id+" after the "+phase.name, func() error { return checkClock(f, id, timers) })
		}
	}
}

func checkClock(f *fleet, id string, timers int) error {
	var got struct {
		Fired map[string]int
		Early int
	}
	if err := f.postJSON(f.t.Context(), "/read/"+id, struct{}{}, &got); err != nil {
		return err
	}
	if len(got.Fired) != timers || got.Early > 0 {
		return fmt.Errorf("got %+v, want %d timers, none of them early", got, timers)
	}

	for name, n := range got.Fired {
		mayBeLost := strings.HasPrefix(id, "plain") && !strings.HasPrefix(name, "restart")
		if n > 1 || (n == 0 && !mayBeLost) {
			return fmt.Errorf("timer %s has fired %d times", name, n)
		}
	}
	return nil
}
