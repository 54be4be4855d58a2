package disaster_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/daemon"
	"github.com/holdfast-go/holdfast/workflow"
)

const token = "a-token-for-the-test-0123456789"

// Every kind of work is overdue. None runs during the hold, but entities, views and operations do.
func TestHold(t *testing.T) {
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		ctx, p, store := t.Context(), newProvider(t), memory.New()
		var daemonRuns, viewed, handlers atomic.Int64
		subs := newSubscriptions(p)
		payouts := workflow.New("payout", func(ctx context.Context, w *workflow.Run, _ int) (bool, error) {
			if err := w.Sleep(ctx, 10*time.Minute); err != nil {
				return false, err
			}
			return workflow.Step(ctx, w, "pay", func(ctx context.Context) (bool, error) { return true, p.pay(ctx, w.ID()) })
		})
		payouts.Shards = 2
		reaction := projection.React("mail", subs.Type, projection.FromNow(), func(ctx context.Context, _ sharding.Router, e projection.Envelope[subscription]) error {
			if e.Entity != "repaired" {
				return nil
			}
			return p.pay(ctx, "reaction")
		})
		view := projection.New(projection.Config[subscription, projection.NoTx]{
			Name: "count", Source: subs.Type, View: projection.Idempotent(nil),
			Handle: func(context.Context, projection.NoTx, projection.Envelope[subscription]) error {
				viewed.Add(1)
				return nil
			},
		})
		fees := schedule.New("fees", "30 * * * *", "UTC", func(ctx context.Context, _ sharding.Router, due time.Time) error {
			return p.pay(ctx, due.Format("fee 15:04"))
		})
		poller := daemon.Singleton(daemon.Config{Name: "poller", Run: func(ctx context.Context, _ daemon.Process) error {
			daemonRuns.Add(1)
			<-ctx.Done()
			return nil
		}})
		cfg := config(store, subs.Type, payouts, reaction, view, fees, poller)
		cfg.Management.Tokens = []string{token}
		cfg.HTTP = &holdfast.HTTP{Addr: "127.0.0.1:0", Handler: func(*holdfast.Node) http.Handler { handlers.Add(1); return http.NotFoundHandler() }}

		node := start(t, l, cfg)
		check(t, errors.Join(payouts.Start(ctx, node, "kept", 0), payouts.Start(ctx, node, "canceled", 0)))
		ask(t, subs.subscribe, node, "7", subscription{"renewal", time.Now().Add(10 * time.Minute)})
		finish(t, node)
		time.Sleep(2 * time.Hour)

		check(t, archive.Hold(ctx, restored(t, store)))
		if err := journal.RecordOwner(ctx, store, "shop", map[string]int{"payout": 2}); err == nil {
			t.Error("a release without holds could claim the entity types")
		}
		if _, err := archive.Move(ctx, store, memory.New(), archive.MoveOptions{}); !errors.Is(err, mark.ErrHeld) {
			t.Errorf("Move: got %v, want ErrHeld", err)
		}
		if moved, err := archive.Unmove(ctx, store); moved || err != nil {
			t.Errorf("Unmove: got %v, %v, want no change", moved, err)
		}

		node = start(t, l, cfg)
		ask(t, subs.subscribe, node, "repaired", subscription{})
		check(t, errors.Join(payouts.Cancel(ctx, node, "canceled", "test"), payouts.Start(ctx, node, "new", 0)))
		skip(t, l, node, "fees", "2000-01-01T00:30:00Z")
		time.Sleep(time.Minute)
		for _, p := range node.Problems(ctx).Problems {
			if p.Kind != problems.WorkHeld && p.Kind != problems.CommitsLost {
				t.Errorf("got the problem %q during the hold", p.What)
			}
		}

		if _, found := problem(t, node, problems.WorkHeld); !found {
			t.Error("the hold is not reported")
		}
		if held, err := archive.Resume(ctx, store); !held || err != nil {
			t.Fatalf("Resume: got %v, %v", held, err)
		}

		finish(t, node)
		p.want(0)
		if daemonRuns.Load() != 1 || handlers.Load() != 1 || viewed.Load() != 2 {
			t.Errorf("got %d runs of the daemon, %d handlers and %d events in the view, want 1, 1 and 2", daemonRuns.Load(), handlers.Load(), viewed.Load())
		}

		node = start(t, l, cfg)
		time.Sleep(time.Minute)
		p.want(0, "kept", "renewal", "reaction", "fee 01:30")
		if _, found := problem(t, node, problems.WorkHeld); found || daemonRuns.Load() != 2 || handlers.Load() != 2 {
			t.Errorf("got the problem: %v, %d runs of the daemon and %d handlers, want false, 2 and 2", found, daemonRuns.Load(), handlers.Load())
		}
	})
}

// skip skips a run of a schedule through the management API.
func skip(t *testing.T, l *memnet.LAN, node *holdfast.Node, name, due string) {
	t.Helper()
	body := strings.NewReader(`{"operation": "skip", "reason": "test", "due": "` + due + `"}`)
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+node.ManagementAddr()+"/cluster/schedules/"+name, body)
	check(t, err)
	request.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}, "Connection": {"close"}}
	response, err := l.Client().Do(request)
	check(t, err)
	text, err := io.ReadAll(response.Body)
	check(t, errors.Join(err, response.Body.Close()))
	if response.StatusCode != http.StatusOK {
		t.Fatalf("skip: got %s", text)
	}
}
