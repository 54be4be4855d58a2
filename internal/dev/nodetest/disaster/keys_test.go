package disaster_test

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/call/erasure"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// newPayments returns workflows that pay for the effect that the function returns.
func newPayments(p *provider, effect func() string) *workflow.Type[int, int] {
	payments := workflow.New("payment", func(ctx context.Context, w *workflow.Run, cents int) (int, error) {
		return workflow.Step(ctx, w, "charge", func(ctx context.Context) (int, error) { return cents, p.pay(ctx, effect()) })
	})
	payments.Shards = 2
	return payments
}

// subscription is the state and the event of an entity that pays for Item at Due.
type subscription struct {
	Item string
	Due  time.Time
}

type subscriptions struct {
	*persistence.Type[subscription, subscription]

	subscribe sharding.Method[subscription, bool]
	erase     sharding.Method[bool, bool]
}

func newSubscriptions(p *provider) subscriptions {
	t := persistence.NewType("subscription", func(_, s subscription) subscription { return s })
	t.Shards = 2
	persistence.Remind(t, func(s subscription) []persistence.Reminder {
		if s.Item == "" {
			return nil
		}
		return []persistence.Reminder{{Name: "renew", Due: s.Due}}
	}, func(ctx context.Context, r persistence.Result[subscription], _ persistence.Reminder) ([]subscription, error) {
		return []subscription{{}}, p.pay(ctx, r.State.Item)
	})
	done := func(subscription) bool { return true }
	return subscriptions{
		t, persistence.Handle(t, "subscribe", func(_, s subscription) ([]subscription, error) { return []subscription{s}, nil }, done),
		persistence.Erase(t, "erase", func(subscription, bool) ([]subscription, error) { return nil, nil }, done),
	}
}

// A workflow whose start was lost, and a reminder whose firing was lost, repeat their keys. That also holds if the
// backup is exported to another store.
func TestKeysSurviveRestore(t *testing.T) {
	for _, exported := range []bool{false, true} {
		memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
			p, live := newProvider(t), newPrimary()
			subs, payments := newSubscriptions(p), newPayments(p, func() string { return "payment" })
			charging := projection.React("charging", subs.Type, projection.FromNow(), func(ctx context.Context, r sharding.Router, e projection.Envelope[subscription]) error {
				time.Sleep(time.Second)
				if e.Event.Item == "" {
					return nil
				}
				return payments.Start(ctx, r, sharding.Key(ctx), 4900)
			})
			node := start(t, l, config(live, subs.Type, payments, charging))
			ask(t, subs.subscribe, node, "7", subscription{"renewal", time.Now().Add(3 * time.Second)})
			backup := restored(t, live.backUp())
			finish(t, node)
			if exported {
				var file bytes.Buffer
				_, err := archive.Export(t.Context(), backup, &file, archive.Options{})
				check(t, err)
				backup = memory.New()
				_, err = archive.Import(t.Context(), &file, backup, archive.Options{})
				check(t, err)
			}
			finish(t, start(t, l, config(backup, subs.Type, payments, charging)))
			p.want(2, "payment", "renewal")
		})
	}
}

func TestStartInTransactionKeepsKey(t *testing.T) {
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		p, live := newProvider(t), newPrimary()
		subs, payments := newSubscriptions(p), newPayments(p, func() string { return "payment" })
		checkOut := func(node *holdfast.Node) {
			check(t, persistence.Transact(sharding.CommandID(t.Context(), "request-1"), node, subs.subscribe.On("7", subscription{}, nil), payments.StartOn("7", 4900)))
			finish(t, node)
		}
		node := start(t, l, config(live, subs.Type, payments))
		backup := live.backUp()
		checkOut(node)
		checkOut(start(t, l, config(restored(t, backup), subs.Type, payments)))
		p.want(1, "payment")
	})
}

// All payments have the same input, and as much as possible of the same ID and cause. The provider fails the test if
// two of them share a key.
func TestDifferentWorkflowsGetDifferentKeys(t *testing.T) {
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		p, live := newProvider(t), newPrimary()
		var paid []string
		var current atomic.Pointer[string]
		payments := newPayments(p, func() string { return *current.Load() })
		payments.KeepEnded = time.Hour
		pay := func(node *holdfast.Node, effect, id, command string) {
			t.Helper()
			paid = append(paid, effect)
			current.Store(&effect)
			ctx := t.Context()
			if command != "" {
				ctx = sharding.CommandID(ctx, command)
			}
			check(t, payments.Start(ctx, node, id, 4900))
			time.Sleep(time.Second)
		}
		node := start(t, l, config(live, payments))
		backup := live.backUp()
		pay(node, "first", "a/1", "request")
		pay(node, "another tenant", "b/1", "request")
		pay(node, "lost, with a cause", "2", "request-2")
		pay(node, "lost, without a cause", "3", "")
		check(t, payments.Erase(t.Context(), node, "a/1", "test"))
		finish(t, node)
		time.Sleep(3 * 24 * time.Hour) // the record of the command expires
		node = start(t, l, config(live, payments))
		pay(node, "after an erasure", "a/1", "request")
		finish(t, node)

		node = start(t, l, config(restored(t, backup), payments))
		pay(node, "reused ID, with another cause", "2", "request-4")
		pay(node, "reused ID, without a cause", "3", "")
		finish(t, node)

		node = start(t, l, config(memory.New(), payments))
		pay(node, "staging with a journal of its own", "a/1", "request")
		finish(t, node)

		_, err := archive.RenameCluster(t.Context(), backup, "shop", "staging", archive.Options{})
		check(t, err)
		staging := config(backup, payments)
		staging.Cluster = "staging"
		pay(start(t, l, staging), "staging on a renamed copy", "a/1", "request")
		p.want(0, paid...)
	})
}

// All reminders have the same entity, name and due time.
func TestEqualRemindersGetDifferentKeys(t *testing.T) {
	for _, due := range []time.Time{{}, time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)} { // the latter is the start of virtual time
		memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
			p, live := newProvider(t), newPrimary()
			subs := newSubscriptions(p)
			var paid []string
			pay := func(node *holdfast.Node, effect string) {
				t.Helper()
				paid = append(paid, effect)
				ask(t, subs.subscribe, node, "7", subscription{effect, due})
				time.Sleep(5 * time.Second)
			}
			run := func(store journal.Journal, effect string) {
				node := start(t, l, config(store, subs.Type))
				pay(node, effect)
				finish(t, node)
			}
			node := start(t, l, config(live, subs.Type))
			pay(node, "first")
			backup := live.backUp()
			pay(node, "lost")
			ask(t, subs.erase, node, "7", true)
			pay(node, "after an erasure")
			finish(t, node)
			run(restored(t, backup), "instead of the lost one")
			run(memory.New(), "staging")
			for days := 11; days < 70; days += 11 {
				time.Sleep(11 * 24 * time.Hour)
				run(live, fmt.Sprint("after ", days, " days"))
			}
			p.want(0, paid...)
		})
	}
}

// The secret that protects recorded responses must not be derivable, and must last as long as the workflow.
func TestErasureSecretIsRandom(t *testing.T) {
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		p, live := newProvider(t), newPrimary()
		subs := newSubscriptions(p)
		payments := workflow.New("payment", func(ctx context.Context, w *workflow.Run, round int) (bool, error) {
			if err := w.Sleep(ctx, time.Second); err != nil {
				return false, err
			}
			if round == 0 {
				return false, workflow.Again(1)
			}
			if _, err := subs.subscribe.Ask(ctx, w, "7", subscription{}); err != nil { // its reply is deleted at the end
				return false, err
			}
			return workflow.Step(ctx, w, "charge", func(ctx context.Context) (bool, error) { return true, p.pay(ctx, "payment") })
		})
		payments.Shards = 2
		secretOf := func(store journal.Journal) string {
			secret, err := erasure.WorkflowSecret(t.Context(), store, "payment", "1")
			check(t, err)
			return string(secret)
		}
		run := func(node *holdfast.Node, store journal.Journal) (secret string) {
			check(t, payments.Start(sharding.CommandID(t.Context(), "request"), node, "1", 0))
			secret = secretOf(store)
			time.Sleep(time.Minute)
			if got := secretOf(store); got != secret || got == "" {
				t.Errorf("got the secret %q after the history was rewritten, want %q", got, secret)
			}

			history, err := payments.Export(t.Context(), node, "1")
			if err != nil || bytes.Contains(history, []byte(secret)) {
				t.Errorf("got %s, %v, want an export without the secret", history, err)
			}
			check(t, payments.Erase(t.Context(), node, "1", "test"))
			if got := secretOf(store); got != "" {
				t.Errorf("got the secret %q after the erasure", got)
			}
			finish(t, node)
			return secret
		}
		node := start(t, l, config(live, subs.Type, payments))
		backup := live.backUp()
		if first := run(node, live); first == run(start(t, l, config(restored(t, backup), subs.Type, payments)), backup) {
			t.Error("repeating the start has recomputed the secret")
		}
		p.want(1, "payment")
	})
}
