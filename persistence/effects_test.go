package persistence_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/protocol/placement"
	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/journaltest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// post has parcels, whose command "send" takes 10 from the account "anna". The account is
// not durable, so that faults of the store concern parcels only.
type post struct {
	*shardtest.World

	t     *testing.T
	store *journaltest.Faulty
	pay   sharding.Method[int, int]
	ship  sharding.Method[time.Duration, int]
	send  sharding.Method[string, int]
	sent  sharding.Method[struct{}, int]
	// runs counts the runs of the function of "send".
	runs int
}

type parcelSent struct{}

var errBroke = sharding.Reject("broke")

// newPost starts two nodes, of which the first has all parcels. then goes on with the function
// of "send" when anna has paid.
func newPost(t *testing.T, then func(ctx context.Context, p *post) error) *post {
	t.Helper()
	p := &post{t: t, store: journaltest.NewFaulty(memory.New(), 1)}
	accounts := sharding.NewType[int]("account")
	accounts.PassivateAfter = -1
	p.pay = sharding.Handle(accounts, "pay", func(paid *int, n int) (int, error) {
		if n > 10 {
			return 0, errBroke
		}
		*paid += n
		return *paid, nil
	})
	p.ship = sharding.Handle(accounts, "ship", func(_ *int, takes time.Duration) (int, error) {
		time.Sleep(takes)
		return 0, nil
	})
	parcels := persistence.NewType("parcel", func(sent int, _ parcelSent) int { return sent + 1 })
	parcels.Shards, parcels.PassivateAfter = 1, time.Minute
	p.send = persistence.HandleResult(parcels, "send", func(ctx context.Context, _ persistence.Result[int], _ string) ([]parcelSent, error) {
		p.runs++
		if _, err := p.pay.Ask(ctx, sharding.RouterOf(ctx), "anna", 10); err != nil {
			return nil, err
		}
		if then != nil {
			if err := then(ctx, p); err != nil {
				return nil, err
			}
		}
		return []parcelSent{{}}, nil
	}, func(r persistence.Result[int]) int { return r.State })
	persistence.Creates(parcels, p.send)
	p.sent = persistence.Query(parcels, "sent", func(sent int, _ struct{}) (int, error) { return sent, nil })
	p.World = shardtest.New(t, 2, accounts, parcels.BindStore(p.store, persistence.BindOptions{}))
	p.moveTo(0)
	return p
}

var parcelShard = placement.Key{Type: "parcel"}

func (p *post) moveTo(node int) {
	p.t.Helper()
	if n := p.Nodes[node]; p.Owner(parcelShard) != n {
		p.MoveNow(parcelShard, n)
	}
}

// want checks what anna has paid, and that the parcel "7" knows how often it was sent.
func (p *post) want(paid, sent int) {
	p.t.Helper()
	if got := shardtest.MustAsk(within(p.t, time.Minute), p.t, p.pay, p.Nodes[1], "anna", 0); got != paid {
		p.t.Errorf("anna has paid %d, want %d", got, paid)
	}
	if got := shardtest.MustAsk(within(p.t, time.Minute), p.t, p.sent, p.Nodes[1], "7", struct{}{}); got != sent {
		p.t.Errorf("the parcel was sent %d times, want %d", got, sent)
	}
}

func TestUnstoredCommandWithCallsIsNotRepeated(t *testing.T) {
	for id, want := range map[string]sharding.Code{"": sharding.Lost, "order": ""} {
		t.Run("id "+id, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPost(t, func(_ context.Context, p *post) error {
					if p.runs == 1 {
						p.store.Script(journaltest.Rule{Op: journaltest.OpAppend, Fault: journaltest.FailBefore})
						time.AfterFunc(2*time.Second, func() { p.store.Script() })
					}
					return nil
				})
				ctx := within(t, time.Minute)
				if id != "" {
					ctx = sharding.CommandID(ctx, id)
				}

				_, err := p.send.Ask(ctx, p.Nodes[0], "7", "")
				if got := sharding.CodeOf(err); got != want {
					t.Errorf("got %v, want code %q", err, want)
				}
				p.want(10, min(1, len(id)))
			})
		})
	}
}

func TestResultIsStoredAfterCallerGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPost(t, func(context.Context, *post) error {
			time.Sleep(2 * time.Second)
			return nil
		})
		_, err := p.send.Ask(within(t, time.Second), p.Nodes[0], "7", "")
		wantCode(t, err, sharding.Timeout)
		p.want(10, 1)
	})
}

func TestRepeatedCommandDoesNotRunItsFunctionAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPost(t, nil)
		ctx := within(t, time.Hour)
		for i := range 10 { // more than an entity keeps in memory
			shardtest.MustAsk(sharding.CommandID(ctx, fmt.Sprint("order", i)), t, p.send, p.Nodes[0], "7", "")
		}
		for node := range 2 {
			p.moveTo(node)
			if got := shardtest.MustAsk(sharding.CommandID(ctx, "order0"), t, p.send, p.Nodes[0], "7", ""); got != 1 || p.runs != 10 {
				t.Errorf("got %d after %d runs, want 1 after 10", got, p.runs)
			}
		}
		_, err := p.send.Ask(sharding.CommandID(ctx, "order0"), p.Nodes[0], "7", "another")
		wantCode(t, err, sharding.CommandReused)
		p.want(100, 10)
	})
}

// The journal is asked before each function that runs soon after its entity was loaded. Later ones
// run again, up to where they would act.
func TestRepeatedFunctionHasNoSecondEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPost(t, nil)
		ctx := within(t, time.Hour)
		order := func(i int) int {
			return shardtest.MustAsk(sharding.CommandID(ctx, fmt.Sprint("order", i)), t, p.send, p.Nodes[0], "7", "")
		}
		for i := range 10 {
			order(i)
		}

		p.moveTo(1)
		for i := range 10 {
			order(10 + i)
		}
		if got := order(3); got != 4 || p.runs != 21 {
			t.Errorf("got %d after %d runs, want 4 after 21", got, p.runs)
		}
		p.want(200, 20)
	})
}

func TestCreatesWithCallsRunsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPost(t, nil)
		for i := range 3 {
			shardtest.MustAsk(within(t, time.Minute), t, p.send, p.Nodes[0], "7", "")
			pass(time.Hour) // it leaves memory
			if p.runs != i+1 {
				t.Errorf("got %d runs after %d commands, want one for each", p.runs, i+1)
			}
		}
		p.want(30, 3)
	})
}

func TestRejectionAfterChangeMayHaveRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPost(t, func(ctx context.Context, p *post) error {
			_, err := p.pay.Ask(ctx, sharding.RouterOf(ctx), "anna", 11)
			return err
		})
		for node := range 2 { // the first time, and from the journal
			p.moveTo(node)
			_, err := p.send.Ask(sharding.CommandID(within(t, time.Minute), "order"), p.Nodes[0], "7", "")
			wantCode(t, err, sharding.Failed)
			if !errors.Is(err, errBroke) {
				t.Errorf("got %v, want the refusal in it", err)
			}
		}
		p.want(10, 0)
	})
}

// A shard that moves gives a function 5 seconds, and 2 more when its ctx has ended.
func TestCommandRunsOnceDuringMove(t *testing.T) {
	for name, test := range map[string]struct {
		then func(ctx context.Context, p *post) error
		runs int
	}{
		"4 s": {func(ctx context.Context, _ *post) error { return waitFor(ctx, 4*time.Second) }, 1},
		"6.5 s, and ignores its ctx": {func(context.Context, *post) error {
			time.Sleep(6500 * time.Millisecond)
			return nil
		}, 1},
		"12 s": {func(ctx context.Context, _ *post) error { return waitFor(ctx, 12*time.Second) }, 2},
		"12 s, by another entity": {func(ctx context.Context, p *post) error {
			_, err := p.ship.Ask(ctx, sharding.RouterOf(ctx), "carrier", 12*time.Second)
			return err
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPost(t, test.then)
				p.want(0, 0)
				done := make(chan error, 1)
				go func() {
					_, err := p.send.Ask(sharding.CommandID(within(t, time.Minute), "order"), p.Nodes[0], "7", "")
					done <- err
				}()
				pass(time.Second / 2)
				p.moveTo(1)
				if err := <-done; err != nil || p.runs != test.runs {
					t.Errorf("got %v after %d runs, want success after %d", err, p.runs, test.runs)
				}
				p.want(10, 1)
			})
		})
	}
}

func TestReminderIsStoredDuringMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		typ := persistence.NewType("account", Order.Apply)
		typ.Shards = 1
		remindIn := persistence.HandlePure(typ, "remind-in", func(r persistence.Result[Order], in time.Duration) ([]OrderEvent, error) {
			return []OrderEvent{{Due: r.Now.Add(in)}}, nil
		}, func(persistence.Result[Order]) struct{} { return struct{}{} })
		runs := 0
		persistence.Remind(typ, Order.Reminders, func(_ context.Context, _ persistence.Result[Order], rem persistence.Reminder) ([]OrderEvent, error) {
			runs++
			time.Sleep(6500 * time.Millisecond) // it ignores its ctx, and ends in time
			return []OrderEvent{{Done: rem.Name}}, nil
		})
		store := memory.New()
		c, nodes := newCluster(t, typ, store, store)
		c.assign(nodes[0])
		shardtest.MustAsk(withinAMinute(t), t, remindIn, nodes[0], "a", time.Second)
		pass(2 * time.Second)
		c.move(nodes[1])
		pass(time.Minute)
		if r, err := typ.Load(t.Context(), store, "a"); err != nil || len(r.State.Done) != 1 || runs != 1 {
			t.Errorf("got %+v, %v after %d runs, want it done after one", r.State, err, runs)
		}
	})
}

func waitFor(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
