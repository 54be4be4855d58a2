package rerun_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/call/rerun"
	"github.com/holdfast-go/holdfast/internal/call/scope"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/goldentest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/sharding"
)

// recorder is a router that records command IDs, and fails calls to an entity whose ID is an error code.
type recorder struct {
	sharding.Router

	ids []string
}

func (r *recorder) RouteAsk(ctx context.Context, _, id string, _ *sharding.MethodDef, _ any) (any, error) {
	commandID, _ := sharding.CommandIDFrom(ctx)
	r.ids = append(r.ids, commandID)
	if id != "ok" {
		return nil, sharding.Errorf(sharding.Code(id), "failed")
	}
	return 0, nil
}

func add() sharding.Method[int, int] {
	m, _ := sharding.MakeMethod[int, int]("counter", "add", nil, nil)
	return m
}

// Receivers store the IDs, so a later release must derive the same ones.
func TestStableIDs(t *testing.T) {
	next := &recorder{}
	err := new(rerun.Runner).Run(rerun.Routed(t.Context(), next), rerun.Options{Access: scope.NoTenant(), ID: rerun.Key("a", "b"), Key: rerun.Key("a", "b")}, func(ctx context.Context, r sharding.Router) error {
		_ = add().Tell(ctx, r, "ok", 1)
		_ = add().Tell(sharding.CommandID(ctx, "own"), r, "ok", 1)
		return add().Tell(ctx, sharding.RouterOf(ctx), "ok", 1)
	})
	want := []string{"keep30d-6a870fc7816a8268b169a4b6c225bf8b/547dc9457d8ffa3f758288c9", "own", "keep30d-6a870fc7816a8268b169a4b6c225bf8b/d8fdef8752d38a707d31bed0"}
	if err != nil || !slices.Equal(next.ids, want) || !strings.HasPrefix(want[0], journal.KeepPrefix) {
		t.Errorf("got %q, %v, want %q", next.ids, err, want)
	}
}

// A function may send another command after a failure only if a later run would see the same failure.
func TestFallbackAfterFailure(t *testing.T) {
	slowtest.Skip(t)
	for code, final := range map[sharding.Code]bool{
		sharding.Rejected: true, sharding.Malformed: true,
		sharding.Timeout: false, sharding.Overloaded: false, sharding.Failed: false, sharding.CommandReused: false,
	} {
		next := &recorder{}
		err := new(rerun.Runner).Run(rerun.Routed(t.Context(), next), rerun.Options{Access: scope.NoTenant(), ID: "key"}, func(ctx context.Context, r sharding.Router) error {
			if add().Tell(ctx, r, string(code), 1) != nil {
				_ = add().Tell(context.WithoutCancel(ctx), r, "ok", 1)
			}
			return nil
		})
		if (final && (err != nil || len(next.ids) != 2)) || (!final && (sharding.CodeOf(err) != code || len(next.ids) != 1)) {
			t.Errorf("%s: got %v after %d commands, want the fallback only after a final failure", code, err, len(next.ids))
		}
	}
}

// Providers store the key, so it must not depend on the version of Go.
func TestGoldenKey(t *testing.T) {
	const text = goldentest.Text
	goldentest.Check(t, rerun.Key(text, text), "e230ee5e45e9f378a34c8db1248f6b90")
}
