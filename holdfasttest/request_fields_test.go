package holdfasttest

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"     //nolint:depguard // as users have them
	"google.golang.org/protobuf/proto"                  //nolint:depguard // as users have them
	"google.golang.org/protobuf/types/known/durationpb" //nolint:depguard // as users have them
	"google.golang.org/protobuf/types/known/wrapperspb" //nolint:depguard // as users have them

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

type (
	oldCharge struct {
		Cents int64
		Memo  string
	}
	newCharge struct {
		Cents    int64
		Memo     string
		Discount int64
		Due      time.Time
		Tags     []string
	}
)

// billing is one release of a program. Its types run on the nodes with the role "owner". Each request adds its amount
// to an account, which is 3 for an owner that ignores the new field, and otherwise 1.
type billing[Q any] struct {
	accounts *persistence.Type[int64, int64]
	charge   sharding.Method[Q, int64]
	// invoices has the amount of its input as its result. relays sends a charge, and starts an invoice.
	invoices, relays *workflow.Type[Q, int64]
}

func newBilling[Q any](amount func(Q) int64) *billing[Q] {
	b := &billing[Q]{accounts: persistence.NewState[int64]("account")}
	add := func(sum int64, q Q) (int64, error) { return sum + amount(q), nil }
	b.charge = persistence.Update(b.accounts, "charge", add, func(sum int64) int64 { return sum })
	b.invoices = workflow.New("invoice", func(_ context.Context, _ *workflow.Run, q Q) (int64, error) {
		return amount(q), nil
	})
	b.relays = workflow.New("relay", func(ctx context.Context, w *workflow.Run, q Q) (int64, error) {
		if _, err := b.charge.Ask(ctx, w, "relayed-"+w.ID(), q); err != nil {
			return 0, err
		}
		return b.invoices.Run(ctx, w, "relayed-"+w.ID(), q)
	})
	b.accounts.Role, b.invoices.Role, b.relays.Role = "owner", "owner", "caller"
	return b
}

func (b *billing[Q]) entities() []sharding.Entity {
	return []sharding.Entity{b.accounts, b.invoices, b.relays}
}

// calls returns the ways to send q that report their outcome.
func (b *billing[Q]) calls(q Q) map[string]func(ctx context.Context, r sharding.Router, id string) error {
	return map[string]func(context.Context, sharding.Router, string) error{
		"ask": func(ctx context.Context, r sharding.Router, id string) error {
			_, err := b.charge.Ask(ctx, r, id, q)
			return err
		},
		"transaction": func(ctx context.Context, r sharding.Router, id string) error {
			var none Q // the first entity accepts its step, and passes the other one on
			return persistence.Transact(ctx, r, b.charge.On(id, q, nil), b.charge.On("0"+id, none, nil))
		},
		"start": func(ctx context.Context, r sharding.Router, id string) error {
			return b.invoices.Start(ctx, r, id, q)
		},
		"start-on": func(ctx context.Context, r sharding.Router, id string) error {
			return persistence.Transact(ctx, r, b.invoices.StartOn(id, q))
		},
	}
}

// amountOf returns the amount that has been stored for an ID, by an account or an invoice.
func (b *billing[Q]) amountOf(c *Cluster, id string) int64 {
	stored, err := b.accounts.Load(c.Context(), c.Journal(), id)
	if err != nil {
		c.Fatal(err)
	}
	invoiced, _ := b.invoices.Wait(c.Context(), c.Node(0), id) // zero if it does not exist
	return stored.State + invoiced
}

func jsonReleases() (*billing[oldCharge], *billing[newCharge]) {
	return newBilling(func(q oldCharge) int64 { return q.Cents }),
		newBilling(func(q newCharge) int64 { return q.Cents - q.Discount })
}

// protobufReleases uses Duration as an Int64Value that has gained field 2.
func protobufReleases() (*billing[*wrapperspb.Int64Value], *billing[*durationpb.Duration]) {
	return newBilling((*wrapperspb.Int64Value).GetValue),
		newBilling(func(q *durationpb.Duration) int64 { return q.GetSeconds() - int64(q.GetNanos()) })
}

// fromNewerClient adds a field of the given size that no release knows.
func fromNewerClient[M proto.Message](m M, size int) M {
	tag := protowire.AppendTag(nil, 9, protowire.BytesType)
	m.ProtoReflect().SetUnknown(protowire.AppendBytes(tag, make([]byte, size)))
	return m
}

// runUpdate calls f when node 0, which is a caller, runs next, and the two owners still run old. The releases have the
// same AppVersion.
func runUpdate(t *testing.T, cfg Config, old, next []sharding.Entity, f func(c *Cluster)) {
	t.Helper()
	slowtest.Skip(t)
	cfg.Runs, cfg.Entities = 1, old
	cfg.Configure = func(node int, c *holdfast.Config) {
		c.Roles = []string{"owner"}
		if node == 0 {
			c.Roles = []string{"caller"}
		}
	}
	Run(t, cfg, func(c *Cluster) {
		c.Replace(0, next...)
		f(c)
	})
}

// wantAccepted checks that each kind of call with q succeeds, and stores 3.
func (b *billing[Q]) wantAccepted(c *Cluster, prefix string, q Q) {
	c.Helper()
	for name, call := range b.calls(q) {
		for i := range 4 {
			id := fmt.Sprint(prefix, name, i)
			if err := call(c.Context(), c.Node(0), id); err != nil {
				c.Errorf("%s: %v", id, err)
			} else if got := b.amountOf(c, id); got != 3 {
				c.Errorf("%s: got the amount %d, want 3", id, got)
			}
		}
	}
}

// callUntilDeadline returns the error of a call that no owner runs within a second. Transactions are retried at random
// intervals, so about one in a hundred has an attempt in flight at its deadline. Its caller cannot know that attempt's
// outcome and correctly reports a timeout, so such a call is repeated.
func callUntilDeadline(c *Cluster, call func(context.Context, sharding.Router, string) error, id string) (err error) {
	for range 5 {
		ctx, cancel := context.WithTimeout(c.Context(), time.Second)
		err = call(ctx, c.Node(0), id)
		cancel()
		if sharding.CodeOf(err) != sharding.Timeout {
			break
		}
	}
	return err
}

// testNewField checks that q, which sets the new field, runs only once the owners know that field.
func testNewField[Q any](t *testing.T, old []sharding.Entity, b *billing[Q], q, unset Q) {
	t.Helper()
	runUpdate(t, Config{}, old, b.entities(), func(c *Cluster) {
		for name, call := range b.calls(q) {
			err := callUntilDeadline(c, call, name)
			if err == nil || sharding.MayHaveRun(err) || !strings.Contains(err.Error(), "which this program does not know") {
				c.Errorf("%s: got %v, want an error of a call that has not run", name, err)
			}
			if got := b.amountOf(c, name); got != 0 {
				c.Errorf("%s: got the amount %d, want none", name, got)
			}
		}

		// The same entities still accept the method without the field.
		for name, call := range b.calls(unset) {
			if err := call(c.Context(), c.Node(0), name); err != nil {
				c.Errorf("%s without the field: %v", name, err)
			}
		}

		if err := b.charge.Tell(c.Context(), c.Node(0), "told", q); err != nil {
			c.Fatal(err)
		}
		if err := b.relays.Start(c.Context(), c.Node(0), "r", q); err != nil {
			c.Fatal(err)
		}
		done := make(chan error)
		for name, call := range b.calls(q) {
			c.Go(func(ctx context.Context) {
				ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
				defer cancel()
				done <- call(ctx, c.Node(0), "waiting-"+name)
			})
		}

		time.Sleep(2 * time.Second)
		c.Replace(1, b.entities()...)
		c.Replace(2, b.entities()...)
		for range b.calls(q) {
			if err := <-done; err != nil {
				c.Error(err)
			}
		}

		ctx, cancel := context.WithTimeout(c.Context(), 5*time.Minute)
		defer cancel()
		if _, err := b.relays.Wait(ctx, c.Node(0), "r"); err != nil {
			c.Error(err)
		}

		want := map[string]int64{"told": 1, "relayed-r": 2}
		for name := range b.calls(q) {
			want["waiting-"+name] = 1
		}
		for id, amount := range want {
			if got := b.amountOf(c, id); got != amount {
				c.Errorf("%s: got the amount %d, want %d", id, got, amount)
			}
		}
	})
}

func TestNewFieldWaitsForOwner(t *testing.T) {
	// An owner decodes large requests later than small ones.
	for _, size := range []int{0, 10_000} {
		t.Run(fmt.Sprint("JSON/", size), func(t *testing.T) {
			old, next := jsonReleases()
			unset := newCharge{Cents: 3, Memo: strings.Repeat("x", size)}
			testNewField(t, old.entities(), next, newCharge{Cents: 3, Memo: unset.Memo, Discount: 2}, unset)
		})
		t.Run(fmt.Sprint("protobuf/", size), func(t *testing.T) {
			old, next := protobufReleases()
			q, unset := &durationpb.Duration{Seconds: 3, Nanos: 2}, &durationpb.Duration{Seconds: 3}
			if size > 0 {
				q, unset = fromNewerClient(q, size), fromNewerClient(unset, size)
			}
			testNewField(t, old.entities(), next, q, unset)
		})
	}
}

// Fields that the caller only passes on are accepted, also while another program is in the cluster.
func TestFieldsOfNewerClient(t *testing.T) {
	b, _ := protobufReleases()
	same, _ := protobufReleases()
	for name, next := range map[string]*billing[*wrapperspb.Int64Value]{"one build": b, "two builds": same} {
		t.Run(name, func(t *testing.T) {
			runUpdate(t, Config{}, b.entities(), next.entities(), func(c *Cluster) {
				next.wantAccepted(c, "small-", fromNewerClient(wrapperspb.Int64(3), 1))
				next.wantAccepted(c, "large-", fromNewerClient(wrapperspb.Int64(3), 10_000))
			})
		})
	}

	// All members have the same build, and a transaction would pull the shards if its steps were returned.
	t.Run("no update", func(t *testing.T) {
		b, _ := protobufReleases()
		b.accounts.Role = ""
		Run(t, Config{Runs: 1, Entities: []sharding.Entity{b.accounts}}, func(c *Cluster) {
			time.Sleep(20 * time.Second) // until the shards are balanced
			before := len(c.Node(0).Loads())
			for i := range 20 {
				if err := b.calls(fromNewerClient(wrapperspb.Int64(3), 1))["transaction"](c.Context(), c.Node(0), fmt.Sprint(i+1)); err != nil {
					c.Fatal(err)
				}
			}
			if after := len(c.Node(0).Loads()); after != before {
				c.Errorf("the caller has %d shards, want %d as before", after, before)
			}
		})
	})

	// The owner's message has other fields than the caller's, so it checks the request.
	t.Run("two schemas", func(t *testing.T) {
		old, next := protobufReleases()
		runUpdate(t, Config{}, old.entities(), next.entities(), func(c *Cluster) {
			next.wantAccepted(c, "", fromNewerClient(&durationpb.Duration{Seconds: 3}, 1))
		})
	})
}

// Through faults, an update and its rollback, every acknowledged charge has its discount.
func TestNewFieldUnderFaults(t *testing.T) {
	slowtest.Skip(t)
	old, next := jsonReleases()
	old.accounts.Role, next.accounts.Role = "", ""
	cfg := Config{Runs: 2, Entities: []sharding.Entity{old.accounts}}

	Run(t, cfg, func(c *Cluster) {
		c.Replace(0, next.accounts)
		var stop atomic.Bool
		var acknowledged, uncertain [10]atomic.Int64
		for i := range acknowledged {
			c.Go(func(ctx context.Context) {
				for ; !stop.Load(); time.Sleep(time.Second) {
					p := c.place(0).Now()
					if p == nil || p.Node() == nil {
						continue
					}
					_, err := next.charge.Ask(ctx, p.Node(), fmt.Sprint(i), newCharge{Cents: 1001, Discount: 1000})
					if err == nil {
						acknowledged[i].Add(1)
					} else if sharding.MayHaveRun(err) {
						uncertain[i].Add(1)
					}
				}
			})
		}

		c.Hurt(time.Minute)
		c.Heal()
		for _, accounts := range []sharding.Entity{next.accounts, old.accounts} {
			c.Replace(1, accounts)
			c.Replace(2, accounts)
			time.Sleep(20 * time.Second)
		}
		stop.Store(true)
		time.Sleep(30 * time.Second)

		for i := range acknowledged {
			stored, err := next.accounts.Load(c.Context(), c.Journal(), fmt.Sprint(i))
			n := acknowledged[i].Load()
			if err != nil || n == 0 || stored.State < n || stored.State > n+uncertain[i].Load() {
				c.Errorf("account %d has %d after %d charges; error: %v", i, stored.State, n, err)
			}
		}
	})
}
