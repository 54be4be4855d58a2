package persistence_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/observe"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
	"github.com/holdfast-go/holdfast/workflow/workflowtest"
)

// The busy entity sorts first by name, so it also records the command IDs of its batches.
func TestBusyEntitySharesWrites(t *testing.T) {
	slowtest.Skip(t)
	const payers = 40
	b := newBooks()
	b.ledgers.KeepEvents, b.tills.KeepEvents, b.tills.SnapshotEvery = time.Minute, time.Minute, 1
	persistence.Busy(b.ledgers, func(id string) bool { return id == "fees" })
	var effects atomic.Int64
	persistence.Effect(b.ledgers, func(_ context.Context, r persistence.Result[ledger], _ []posting) {
		if n := effects.Add(1); r.State.sum() != int(n) {
			t.Errorf("effect %d got the sum %d", n, r.State.sum())
		}
	})
	runOnce(t, b.all, func(c *holdfasttest.Cluster) {
		effects.Store(0)
		pay := func(round string) (replies map[int]int) {
			var mu sync.Mutex
			var callers sync.WaitGroup
			replies = map[int]int{}
			for i := range payers {
				callers.Go(func() {
					var sum int
					mustTransact(withID(fmt.Sprint(round, i)), c, b.add(aTill, fmt.Sprint(i), 1), b.post[aLedger].On("fees", posting{Amount: 1}, &sum))
					mu.Lock()
					defer mu.Unlock()
					replies[i] = sum
				})
			}
			callers.Wait()
			return replies
		}
		pay("old")
		time.Sleep(90 * time.Second)
		replies := pay("new")
		writes, kept := map[time.Time]bool{}, 0
		for e, err := range b.ledgers.History(context.Background(), c.Journal(), "fees", payers) {
			if err != nil {
				c.Fatal(err)
			}
			writes[e.Time] = true
			kept++
		}

		if kept != payers || len(writes) > payers/2 {
			c.Errorf("got %d events in %d writes, want %d in far fewer", kept, len(writes), payers)
		}
		for e, err := range b.tills.History(context.Background(), c.Journal(), "0", 1) {
			if err != nil || !writes[e.Time] {
				c.Errorf("the payer's event: got time %v and error %v, want the time of one of the payee's events", e.Time, err)
			}
		}

		for _, name := range [][2]string{{"ledger", "fees"}, {"till", "0"}} {
			page, err := c.Journal().Read(context.Background(), journal.Stream{Shard: journal.Shard{Type: name[0]}, ID: name[1]}, 0, 1)
			if err != nil || page.Forgotten == 0 {
				c.Errorf("%v has not deleted old events: %v", name, err)
			}
		}

		if again := pay("new"); !maps.Equal(again, replies) {
			c.Errorf("retries got %v, want %v", again, replies)
		}
		b.want(c, aLedger, "fees", 2*payers)
	})
}

// The next release declares another order, renames a type, and adds a field to the request.
func TestTransactRetryAfterUpdate(t *testing.T) {
	type longer struct {
		Key, Note string
		Amount    int
	}
	b := newBooks()
	registers := persistence.NewType("a-register", func(t till, p posting) till { return till{t.Sum + p.Amount} })
	registers.Formerly = "till"
	post := persistence.Handle(registers, "post", func(t till, q longer) ([]posting, error) { return covered(t.Sum, posting{q.Key, q.Amount}) }, till.sum)
	persistence.Busy(registers, func(id string) bool { return id == "a" })
	runOnce(t, []sharding.Entity{b.tills, b.ledgers}, func(c *holdfasttest.Cluster) {
		mustTransact(withID("fill"), c, b.add(aTill, "b", 3))
		mustTransact(withID("k"), c, b.add(aTill, "b", -3), b.add(aTill, "a", 3))
		mustTransact(withID("types"), c, b.add(aTill, "c", 1), b.add(aLedger, "l", 1))
		for i := range 3 {
			c.Replace(i, registers, b.ledgers)
		}

		var a, other int
		mustTransact(withID("k"), c, post.On("a", longer{Amount: 3}, &a), post.On("b", longer{Amount: -3}, nil))
		mustTransact(withID("types"), c, post.On("c", longer{Amount: 1}, &other), b.add(aLedger, "l", 1))
		if a != 3 || other != 1 {
			c.Errorf("retries got %d and %d, want 3 and 1", a, other)
		}

		err := persistence.Transact(withID("k"), c, post.On("a", longer{Amount: 3, Note: "new"}, nil), post.On("b", longer{Amount: -3}, nil))
		if sharding.CodeOf(err) != sharding.CommandReused {
			c.Errorf("another request: got %v, want command-reused", err)
		}
	})
}

// withoutTransactions is a type that lacks the methods with which entities take part in transactions.
type withoutTransactions struct{ persistence.Bindable }

type defined struct{ d *sharding.Definition }

func (d defined) Definition() *sharding.Definition { return d.d }

func (w withoutTransactions) BindStore(store journal.Journal, o persistence.BindOptions) sharding.Entity {
	d := *w.Bindable.BindStore(store, o).Definition()
	d.Methods = maps.Clone(d.Methods)
	maps.DeleteFunc(d.Methods, func(name string, _ *sharding.MethodDef) bool { return strings.HasPrefix(name, "holdfast.transact") })
	return defined{&d}
}

// A transaction changes nothing if one of its entities cannot take part.
func TestTransactWithUnableParticipant(t *testing.T) {
	slowtest.Skip(t)
	b := newBooks()
	runOnce(t, b.all, func(c *holdfasttest.Cluster) {
		c.Replace(2, withoutTransactions{b.ledgers}, b.all[aPurse], withoutTransactions{b.tills})
		time.Sleep(time.Minute) // for it to receive shards
		outcomes := map[bool]int{}
		for i := range 30 {
			ctx, cancel := context.WithTimeout(withID("k"), time.Second)
			from, to := fmt.Sprint("from", i), fmt.Sprint("to", i)
			err := persistence.Transact(ctx, c.Node(0), b.add(aLedger, from, 1), b.add(aTill, to, 1))
			cancel()
			outcomes[err == nil]++
			want := map[bool]int{true: 1}[err == nil]
			b.want(c, aLedger, from, want)
			b.want(c, aTill, to, want)
			if code := sharding.CodeOf(err); err != nil && code != sharding.Unavailable && code != sharding.UnknownMethod && code != sharding.Timeout {
				c.Errorf("got %v", err)
			}
		}

		if len(outcomes) != 2 {
			c.Errorf("got outcomes %v, want both commits and failures", outcomes)
		}
	})
}

func TestTransactRepliesAreErased(t *testing.T) {
	const secret = "eve@example.com"
	b := newBooks()
	people := persistence.NewState[string]("person")
	set := persistence.Update(people, "set", func(_, email string) (string, error) { return email, nil }, func(string) bool { return true })
	email := persistence.Query(people, "email", func(email string, rejects bool) (string, error) {
		if rejects {
			return "", fmt.Errorf("%w: %s", errUncovered, email)
		}
		return email, nil
	})
	erase := persistence.Erase(people, "erase", func(string, struct{}) ([]string, error) { return nil, nil }, func(string) bool { return true })
	bill := workflow.New("bill", func(ctx context.Context, w *workflow.Run, id string) (bool, error) {
		var address string
		err := persistence.Transact(ctx, w, b.add(aLedger, "l", 1), email.On(id, false, &address))
		return address != "", err
	})
	runOnce(t, []sharding.Entity{b.ledgers, people, bill}, func(c *holdfasttest.Cluster) {
		ctx := context.Background()
		mustTransact(ctx, c, set.On("7", secret, nil))
		for range 2 {
			var got string
			mustTransact(withID("k"), c, b.add(aLedger, "l", 1), email.On("7", false, &got))
			if got != secret {
				c.Errorf("got %q, want %q", got, secret)
			}
			if err := persistence.Transact(withID("no"), c, b.add(aLedger, "l", 1), email.On("7", true, nil)); !errors.Is(err, errUncovered) {
				c.Errorf("got %v, want a rejection", err)
			}
		}

		if ok, err := bill.Run(ctx, c, "1", "7"); !ok || err != nil {
			c.Errorf("workflow: got %v, %v", ok, err)
		}
		if _, err := erase.Ask(ctx, c, "7", struct{}{}); err != nil {
			c.Fatal(err)
		}

		time.Sleep(time.Second)
		if left := persistencetest.Find(c, secret, c.Journal()); len(left) > 0 {
			c.Errorf("the address remains in %v", left)
		}
		if err := persistence.Transact(withID("k"), c, b.add(aLedger, "l", 1), email.On("7", false, nil)); sharding.CodeOf(err) != sharding.Failed {
			c.Errorf("a retry after the erasure: got %v, want failed", err)
		}
		b.want(c, aLedger, "l", 2)
	})
}

func TestTransactTriggersViewsEffectsAndReminders(t *testing.T) {
	slowtest.Skip(t)
	b := newBooks()
	var effects, viewed, cycles atomic.Int64
	persistence.Effect(b.tills, func(ctx context.Context, r persistence.Result[till], _ []posting) {
		effects.Add(1)
		if r.ID == "z" { // the first entity still waits for this one
			if _, err := b.sum[aTill].Ask(ctx, sharding.RouterOf(ctx), "a", struct{}{}); sharding.CodeOf(err) == sharding.Cycle {
				cycles.Add(1)
			}
		}
	})
	persistence.Remind(b.tills, func(t till) []persistence.Reminder {
		if t.Sum != 7 {
			return nil
		}
		return []persistence.Reminder{{Name: "round"}}
	}, func(context.Context, persistence.Result[till], persistence.Reminder) ([]posting, error) {
		return []posting{{Amount: 1}}, nil
	})
	view := projection.New(projection.Config[posting, projection.NoTx]{
		Name: "count", Source: b.tills, View: projection.Idempotent(nil),
		Handle: func(context.Context, projection.NoTx, projection.Envelope[posting]) error { viewed.Add(1); return nil },
	})
	runOnce(t, []sharding.Entity{b.tills, view}, func(c *holdfasttest.Cluster) {
		for _, n := range []*atomic.Int64{&effects, &viewed, &cycles} {
			n.Store(0)
		}
		for range 2 {
			mustTransact(withID("k"), c, b.add(aTill, "a", 7), b.add(aTill, "z", 1))
		}
		time.Sleep(10 * time.Second)
		b.want(c, aTill, "a", 8)
		if effects.Load() != 3 || viewed.Load() != 3 || cycles.Load() != 1 {
			c.Errorf("got %d effects, %d events in the view and %d cycles; want 3, 3 and 1", effects.Load(), viewed.Load(), cycles.Load())
		}
	})
}

func TestTransactFromRoute(t *testing.T) {
	b := newBooks()
	type gift struct {
		To     string
		Amount int
		Raw    bool
	}
	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n)
		m.Caller = func(*http.Request) (api.Caller, error) { return api.Caller{Tenant: "acme"}, nil }
		api.HandleFunc(m, "POST /tills/{id}/gifts", func(ctx context.Context, r sharding.Router, id string, g gift) (left int, err error) {
			if !g.Raw {
				g.To = api.CallerOf(ctx).Scope(g.To)
			}
			err = persistence.Transact(ctx, r, b.post[aTill].On(id, posting{Amount: -g.Amount}, &left), b.add(aTill, g.To, g.Amount))
			return left, err
		})
		api.HandleFunc(m, "GET /tills/{id}/and-z", func(ctx context.Context, r sharding.Router, id string, _ struct{}) (sums [2]int, err error) {
			err = persistence.Transact(ctx, r, b.sum[aTill].On(id, struct{}{}, &sums[0]), b.sum[aTill].On(api.CallerOf(ctx).Scope("z"), struct{}{}, &sums[1]))
			return sums, err
		})
		return m
	}
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: b.all, Handler: routes}, func(c *holdfasttest.Cluster) {
		ctx := context.Background()
		mustTransact(ctx, c, b.add(aTill, "acme/m", 10))
		follower := c.Follow("/tills/a/and-z")
		defer follower.Close()
		follower.Await(func(e holdfasttest.Event) bool { return e.Data == "[0,0]" })
		for _, try := range []struct {
			key, body string
			status    int
		}{
			{"1", `{"To":"z","Amount":7}`, http.StatusOK},
			{"1", `{"To":"z","Amount":7}`, http.StatusOK},
			{"1", `{"To":"b","Amount":1}`, http.StatusUnprocessableEntity},
			{"2", `{"To":"z","Amount":7}`, http.StatusConflict},
			{"3", `{"To":"other/z","Amount":1,"Raw":true}`, http.StatusInternalServerError},
		} {
			req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://test/tills/m/gifts", strings.NewReader(try.body))
			req.Header.Set("Content-Type", "application/json")
			req.Header.Set("Idempotency-Key", try.key)
			res, err := c.Client().Do(req)
			if err != nil {
				c.Fatal(err)
			}
			body, _ := io.ReadAll(res.Body)
			_ = res.Body.Close()
			if res.StatusCode != try.status || (try.status == http.StatusOK && strings.TrimSpace(string(body)) != "3") {
				c.Errorf("%v: got %d %s", try, res.StatusCode, body)
			}
		}

		began := time.Now()
		follower.Await(func(e holdfasttest.Event) bool { return e.Data == "[0,7]" })
		if time.Since(began) > time.Second {
			c.Errorf("the follower was notified after %v", time.Since(began))
		}
		b.want(c, aTill, "acme/m", 3)
		b.want(c, aTill, "other/z", 0)
	})
}

// A function that runs again must not repeat its transaction.
func TestTransactFromEntityFunction(t *testing.T) {
	b := newBooks()
	var runs atomic.Int64
	both := persistence.HandleResult(b.tills, "both", func(ctx context.Context, _ persistence.Result[till], _ int) ([]posting, error) {
		err := persistence.Transact(ctx, sharding.RouterOf(ctx), b.add(aLedger, "l", 1), b.add(aPurse, "p", 1))
		if runs.Add(1)%2 == 1 {
			return nil, errors.New("interrupted")
		}
		return nil, err
	}, func(persistence.Result[till]) int { return 0 })
	runOnce(t, b.all, func(c *holdfasttest.Cluster) {
		for _, wantErr := range []bool{true, false} {
			if _, err := both.Ask(withID("k"), c, "t", 0); (err != nil) != wantErr {
				c.Errorf("got %v", err)
			}
			b.want(c, aLedger, "l", 1)
			b.want(c, aPurse, "p", 1)
		}
	})
}

func TestTransactInWorkflow(t *testing.T) {
	slowtest.Skip(t)
	b := newBooks()
	gift := workflow.New("gift", func(ctx context.Context, w *workflow.Run, amount int) (sum int, err error) {
		err = persistence.Transact(ctx, w, b.add(aLedger, "l", amount), b.add(aTill, "t", -amount))
		if e, ok := errors.AsType[*sharding.Error](err); !ok || e.ID != "t" || !errors.Is(err, errUncovered) {
			return 0, fmt.Errorf("want a rejection by the till: %w", err)
		}
		err = persistence.Transact(ctx, w, b.post[aLedger].On("l", posting{Amount: amount}, &sum), b.add(aTill, "t", amount))
		return sum, err
	})
	workflowtest.New(t, append(b.all, gift)...).CrashEverywhere(func(kit *workflowtest.Kit) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if sum, err := gift.Run(ctx, kit, "1", 5); sum != 5 || err != nil {
			kit.Errorf("got %d, %v; want 5", sum, err)
		}
	})
}

// A canceled workflow must learn whether its transaction has committed, and prevent it otherwise.
func TestCancelWorkflowDuringTransaction(t *testing.T) {
	slowtest.Skip(t)
	b := newBooks()
	persistence.Busy(b.ledgers, func(string) bool { return true })
	slowly := persistence.Handle(b.tills, "slowly", func(_ till, d time.Duration) ([]posting, error) {
		time.Sleep(d)
		return []posting{{Amount: 1}}, nil
	}, till.sum)
	gift := workflow.New("gift", func(ctx context.Context, w *workflow.Run, d time.Duration) (int, error) {
		return 1, persistence.Transact(ctx, w, b.add(aLedger, d.String(), 1), slowly.On(d.String(), d, nil))
	})
	runOnce(t, append(b.all, gift), func(c *holdfasttest.Cluster) {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
		defer cancel()
		for d, want := range map[time.Duration]int{2 * time.Second: 1, 7 * time.Second: 0} {
			id := d.String()
			if err := gift.Start(ctx, c, id, d); err != nil {
				c.Fatal(err)
			}
			time.Sleep(time.Second)
			if err := gift.Cancel(ctx, c, id, "test"); err != nil {
				c.Fatal(err)
			}
			if _, err := gift.Wait(ctx, c, id); (err == nil) != (want == 1) || (err != nil && !errors.Is(err, workflow.ErrCancelled)) {
				c.Errorf("%v: got %v", d, err)
			}
			b.want(c, aTill, id, want)
			b.want(c, aLedger, id, want)
		}
	})
}

func TestTransactInKit(t *testing.T) {
	b := newBooks()
	kit := persistencetest.New(t, b.tills)
	kit.Given("z", posting{Amount: 5})
	var left int
	for range 2 {
		if err := persistence.Transact(withID("k"), kit, b.post[aTill].On("z", posting{Amount: -3}, &left), b.add(aTill, "a", 3)); err != nil || left != 2 {
			t.Errorf("got %d, %v; want 2", left, err)
		}
	}

	if err := persistence.Transact(t.Context(), kit, b.add(aTill, "z", -3), b.add(aTill, "a", 3)); !errors.Is(err, errUncovered) {
		t.Errorf("got %v, want a rejection", err)
	}
	if err := persistence.Transact(t.Context(), kit, b.add(aTill, "a", 1), b.add(aLedger, "l", 1)); sharding.CodeOf(err) != sharding.UnknownType {
		t.Errorf("a second type: got %v, want unknown-type", err)
	}
	kit.Then("a", posting{Amount: 3})
	kit.Then("z", posting{Amount: -3})
}

func TestTransactTraceNamesSteps(t *testing.T) {
	b := newBooks()
	spans := tracetest.NewInMemoryExporter()
	provider := sdk.NewTracerProvider(sdk.WithSyncer(spans), sdk.WithSampler(sdk.AlwaysSample()))
	tracing, err := observe.NewTracing(provider)
	if err != nil {
		t.Fatal(err)
	}

	configure := func(_ int, c *holdfast.Config) { c.Observe.Tracing = tracing }
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Entities: b.all, Configure: configure}, func(c *holdfasttest.Cluster) {
		ctx, root := provider.Tracer("test").Start(context.Background(), "test")
		mustTransact(ctx, c, b.add(aLedger, "l", 1), b.atLeast.On("t", 0, nil))
		var names []string
		for _, s := range spans.GetSpans() {
			if s.SpanContext.TraceID() == root.SpanContext().TraceID() {
				names = append(names, s.Name)
			}
		}
		for _, want := range []string{"transact(ledger.post,till.at-least)", "till/at-least", "append"} {
			if !slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, want) }) || strings.Contains(fmt.Sprint(names), "holdfast.transact") {
				c.Errorf("got spans %q, want one for %s and no reserved names", names, want)
			}
		}
	})
}
