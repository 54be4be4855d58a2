package program

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// TestStoredRetries uses the records that release 6 added: the intents of a handler and of a Step, a
// checkpoint, the tenant of a workflow, and the size and queue of a limit.
func TestStoredRetries(t *testing.T) {
	if path := os.Getenv(makeEnv); path != "" {
		startStudio(t, path, true).record(t)
		return
	}
	forEachStore(t, "retries.sqlite", func(t *testing.T, path string) { startStudio(t, path, false).resume(t) })
}

// forEachStore runs a subtest with a copy of the named store of each release that has one.
func forEachStore(t *testing.T, name string, test func(t *testing.T, path string)) {
	t.Helper()
	files, err := filepath.Glob("../testdata/*/" + name)
	if err != nil || len(files) == 0 {
		t.Fatalf("got %d files, %v", len(files), err)
	}
	for _, file := range files {
		t.Run(filepath.Base(filepath.Dir(file)), func(t *testing.T) {
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			path := filepath.Join(t.TempDir(), name)
			if err := os.WriteFile(path, data, 0o600); err != nil {
				t.Fatal(err)
			}
			test(t, path)
		})
	}
}

// studio is a service whose workflows charge a fee and render frames, and whose handler doubles a balance.
type studio struct {
	node *holdfast.Node

	pay     sharding.Method[deposit, int]
	balance sharding.Method[struct{}, int]
	double  sharding.Method[string, int]
	renders *workflow.Type[string, string]
	slots   *workflow.Limit
	// saved receives a value when a Step has saved its checkpoint.
	saved chan struct{}
}

// startStudio starts the service. If interrupted is set, its functions send their commands but do not finish.
func startStudio(t *testing.T, path string, interrupted bool) *studio {
	t.Helper()
	accounts, pay, balance := newAccounts()
	s := &studio{pay: pay, balance: balance, slots: workflow.NewLimit("renderer", func(string) int { return 0 }), saved: make(chan struct{}, 10)}
	grants := persistence.NewType("grant", func(sum, n int) int { return sum + n })
	s.double = persistence.HandleResult(grants, "double", func(ctx context.Context, _ persistence.Result[int], account string) ([]int, error) {
		amount, err := balance.Ask(ctx, sharding.RouterOf(ctx), account, struct{}{})
		if err == nil {
			_, err = pay.Ask(ctx, sharding.RouterOf(ctx), account, deposit{amount})
		}
		if err == nil && interrupted {
			err = errors.New("the mail server is unavailable")
		}
		return []int{amount}, err
	}, func(r persistence.Result[int]) int { return r.State })
	s.renders = workflow.New("render", func(ctx context.Context, w *workflow.Run, pool string) (string, error) {
		return workflow.Step(ctx, w, "render", func(ctx context.Context) (string, error) {
			fee, err := pay.Ask(ctx, sharding.RouterOf(ctx), api.CallerOf(ctx).Scope(pool), deposit{3})
			if err != nil {
				return "", err
			}
			frame, _ := workflow.LastCheckpoint[int](ctx)
			if !interrupted {
				return fmt.Sprintf("%s paid %d, from frame %d", api.CallerOf(ctx).Tenant, fee, frame), nil
			}
			if err := workflow.Checkpoint(ctx, 40); err != nil {
				return "", err
			}
			s.saved <- struct{}{}
			<-ctx.Done()
			return "", ctx.Err()
		}, s.slots.For(pool), workflow.GiveUpAfter(5))
	})
	s.renders.Deadline = -1 // the store is opened years later
	store, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	s.node, err = holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "studio", Entities: []sharding.Entity{accounts, grants, s.renders, s.slots}, Journal: store, StrictTenants: true,
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(s.node.Shutdown(context.Background()), store.Close()); err != nil {
			t.Error(err)
		}
	})
	return s
}

// record leaves a failed handler, a running Step and a Step that waits for a slot in the store.
func (s *studio) record(t *testing.T) {
	t.Helper()
	ctx := t.Context()
	if _, err := s.pay.Ask(ctx, s.node, "acme/alice", deposit{10}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.double.Ask(sharding.CommandID(ctx, "grant"), s.node, "acme/1", "acme/alice"); err == nil {
		t.Fatal("the handler has not failed")
	}
	err := errors.Join(
		s.slots.SetSize(ctx, s.node, "open", 2),
		s.renders.Start(ctx, s.node, "acme/running", "open"),
		persistence.Transact(ctx, s.node, s.pay.On("acme/bob", deposit{1}, nil), s.renders.StartOn("acme/waiting", "closed")))
	if err != nil {
		t.Fatal(err)
	}
	<-s.saved
	until(t, "a Step in the queue", func() bool {
		status, _ := s.renders.Status(ctx, s.node, "acme/waiting")
		return strings.Contains(fmt.Sprint(status), "renderer/closed")
	})
}

// resume checks that each function continues without repeating its commands.
func (s *studio) resume(t *testing.T) {
	t.Helper()
	ctx := t.Context()
	if got, err := s.double.Ask(sharding.CommandID(ctx, "grant"), s.node, "acme/1", "acme/alice"); got != 10 || err != nil {
		t.Errorf("the retried handler: got %d, %v; want the recorded balance of 10", got, err)
	}
	if got, err := s.balance.Ask(ctx, s.node, "acme/alice", struct{}{}); got != 20 || err != nil {
		t.Errorf("balance: got %d, %v; want 20", got, err)
	}
	if err := s.slots.SetSize(ctx, s.node, "closed", 1); err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string]string{"acme/running": "acme paid 3, from frame 40", "acme/waiting": "acme paid 3, from frame 0"} {
		if got, err := s.renders.Wait(ctx, s.node, id); got != want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", id, got, err, want)
		}
	}
}
