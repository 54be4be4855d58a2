package nodetest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/pubsub"
	"github.com/holdfast-go/holdfast/sharding"
)

// The bank of the tests: an account is a balance.
type (
	account   struct{ Balance int64 }
	deposited struct{ Amount int64 }
	deposit   struct{ Amount int64 }
	empty     struct{}
)

var errAmount = sharding.Reject("amount-not-positive")

func (a account) Apply(e deposited) account { return account{a.Balance + e.Amount} }

func (a account) Deposit(d deposit) ([]deposited, error) {
	if d.Amount <= 0 {
		return nil, errAmount
	}
	return []deposited{{d.Amount}}, nil
}

func (a account) Statement() int64 { return a.Balance }

func (a account) Read(empty) (int64, error) { return a.Balance, nil }

// bank is the entity type with its methods, made anew for each test.
type bank struct {
	accounts *persistence.Type[account, deposited]
	deposit  sharding.Method[deposit, int64]
	balance  sharding.Method[empty, int64]
}

func newBank() bank {
	var b bank
	b.accounts = persistence.NewType("account", account.Apply)
	b.deposit = persistence.Handle(b.accounts, "deposit", account.Deposit, account.Statement)
	b.balance = persistence.Query(b.accounts, "balance", account.Read)
	return b
}

func testLogger(name string) *slog.Logger {
	if os.Getenv("HOLDFAST_TEST_LOG") != "" {
		return slog.New(slog.NewTextHandler(os.Stderr, nil)).With(slog.String("name", name))
	}
	return slog.New(slog.DiscardHandler)
}

func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// network is where the nodes of a test run: an *memnet.LAN, or loopback.
type network interface {
	On(ctx context.Context) context.Context
	Ports(tb testing.TB, n int) []int
}

// loopback is the real network, for what only that has.
type loopback struct{}

// On drops the deadline of ctx: a start takes as long as the machine needs.
func (loopback) On(ctx context.Context) context.Context { return context.WithoutCancel(ctx) }

func (loopback) Ports(tb testing.TB, n int) []int {
	tb.Helper()
	return porttest.Ports(tb, n)
}

// startCluster starts n nodes on one store in this process.
func startCluster(t *testing.T, l *memnet.LAN, n int, b bank, store *memory.Store) []*holdfast.Node {
	t.Helper()
	return startClusterWith(t, l, n, b, store, func(*holdfast.Config) {})
}

// startClusterWith is startCluster with other settings.
func startClusterWith(t *testing.T, l network, n int, b bank, store *memory.Store, change func(*holdfast.Config)) []*holdfast.Node {
	t.Helper()
	mgmt := l.Ports(t, n)
	targets := make([]string, n)
	for i, p := range mgmt {
		targets[i] = fmt.Sprintf("127.0.0.1:%d", p)
	}

	nodes := make([]*holdfast.Node, n)
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range nodes {
		d, err := static.Parse(targets...)
		if err != nil {
			t.Fatal(err)
		}
		cfg := holdfast.Config{
			Cluster: "test", Entities: []sharding.Entity{b.accounts}, Journal: store,
			Host: "127.0.0.1", ClusterPort: -1, ManagementPort: mgmt[i], Discovery: d,
			Bootstrap:     bootstrap.Settings{RequiredContactPoints: n, StableMargin: 100 * time.Millisecond},
			ProbeInterval: 50 * time.Millisecond, Logger: testLogger(fmt.Sprintf("n%d", i)),
			HTTP:      &holdfast.HTTP{Addr: "127.0.0.1:0", Handler: func(*holdfast.Node) http.Handler { return http.NotFoundHandler() }},
			DrainIdle: 10 * time.Millisecond,
		}
		change(&cfg)
		wg.Go(func() {
			nodes[i], errs[i] = holdfast.Start(l.On(within(t, 60*time.Second)), cfg)
		})
	}

	wg.Wait()
	for i, err := range errs {
		if err != nil {
			t.Fatalf("start node %d: %v", i, err)
		}
		t.Cleanup(func() { _ = nodes[i].Shutdown(context.Background()) })
	}
	return nodes
}

func TestThreeNodesServeAnAccountFromAnyOfThem(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		b := newBank()
		nodes := startCluster(t, l, 3, b, memory.New())
		for i := range 90 {
			ctx := sharding.CommandID(within(t, 20*time.Second), fmt.Sprintf("key-%d", i))
			if _, err := b.deposit.Ask(ctx, nodes[i%3], fmt.Sprintf("acc-%d", i%30), deposit{10}); err != nil {
				t.Fatalf("deposit %d: %v", i, err)
			}
		}

		for i := range 30 {
			got, err := b.balance.Ask(within(t, 20*time.Second), nodes[(i+1)%3], fmt.Sprintf("acc-%d", i), empty{})
			if err != nil || got != 30 {
				t.Errorf("balance of acc-%d: got %d, %v, want 30", i, got, err)
			}
		}

		if _, err := b.deposit.Ask(within(t, 10*time.Second), nodes[0], "acc-1", deposit{-1}); !errors.Is(err, errAmount) {
			t.Errorf("negative deposit: got %v, want %v", err, errAmount)
		}
	})
}

func TestTopicSpansNodesUntilShutdown(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		nodes := startCluster(t, l, 3, newBank(), memory.New())
		news := pubsub.NewTopic[string]("news")
		var subs []*pubsub.Subscription[string]
		for _, n := range nodes {
			s, err := news.Subscribe(n.PubSub(), pubsub.Options{})
			if err != nil {
				t.Fatal(err)
			}
			subs = append(subs, s)
		}

		ctx := within(t, 20*time.Second)
		for _, n := range nodes {
			waittest.Until(t, "every node knows the others", func() bool { return n.PubSub().Stats().Members == 2 })
			if err := n.PubSub().AwaitSubscriptions(ctx); err != nil {
				t.Fatal(err)
			}
		}

		for _, n := range nodes {
			if err := news.Publish(ctx, n.PubSub(), "from "+string(n.Self().ID)); err != nil {
				t.Fatal(err)
			}
		}

		for i, s := range subs {
			got := map[string]bool{}
			for range nodes {
				select {
				case m := <-s.C():
					got[m] = true
				case <-ctx.Done():
					t.Fatalf("node %d: got %v, want a message of each node", i, got)
				}
			}
			if len(got) != 3 {
				t.Errorf("node %d: got %v, want a message of each node", i, got)
			}
		}

		if err := nodes[2].Shutdown(ctx); err != nil {
			t.Fatal(err)
		}
		if _, open := <-subs[2].C(); open {
			t.Error("got an open subscription of a node that has stopped, want it closed")
		}
	})
}

func TestRollingShutdownLosesNoCommand(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		b := newBank()
		store := memory.New()
		nodes := startCluster(t, l, 3, b, store)
		var wg sync.WaitGroup
		ctx, stop := context.WithCancel(context.Background())
		defer stop()

		var mu sync.Mutex
		acked := map[string]int64{}
		stopping := make([]bool, len(nodes))
		for w := range 4 {
			wg.Go(func() {
				for i := 0; ctx.Err() == nil; i++ {
					id := fmt.Sprintf("acc-%d", (w*7+i)%40)
					mu.Lock()
					via := nodes[i%3]
					for k := range nodes {
						if stopping[k] && nodes[k] == via {
							via = nodes[2]
						}
					}
					mu.Unlock()

					actx, cancel := context.WithTimeout(sharding.CommandID(context.WithoutCancel(ctx), fmt.Sprintf("k-%d-%d", w, i)), 20*time.Second)
					_, err := b.deposit.Ask(actx, via, id, deposit{1})
					if err != nil && via != nodes[2] { // its caller's node has stopped: somebody else asks again
						_, err = b.deposit.Ask(actx, nodes[2], id, deposit{1})
					}

					cancel()
					if err != nil {
						t.Errorf("deposit: %v", err)
						return
					}

					mu.Lock()
					acked[id]++
					mu.Unlock()
					time.Sleep(time.Millisecond) // or virtual time stands still
				}
			})
		}

		for k := range 2 {
			mu.Lock()
			stopping[k] = true
			mu.Unlock()
			if err := nodes[k].Shutdown(within(t, 60*time.Second)); err != nil {
				t.Errorf("shutdown of node %d: %v", k, err)
			}
		}

		stop()
		wg.Wait()
		for id, want := range acked {
			got, err := b.balance.Ask(within(t, 20*time.Second), nodes[2], id, empty{})
			if err != nil || got != want {
				t.Errorf("%s: got %d, %v, want %d", id, got, err, want)
			}
		}
	})
}

func TestConfigErrorListsEveryField(t *testing.T) {
	b := newBank()
	_, err := holdfast.Start(within(t, 5*time.Second), holdfast.Config{
		Host: "not-an-address", ClusterPort: 99999, Entities: []sharding.Entity{b.accounts, b.accounts, nil},
		HTTP: &holdfast.HTTP{Addr: "nonsense"}, DrainIdle: -1,
	})
	var se *holdfast.StartError
	if !errors.As(err, &se) || se.Step != "configuration" {
		t.Fatalf("got %v, want a *StartError of the configuration", err)
	}
	for _, want := range []string{"Cluster is empty", "Host", "ClusterPort is 99999", "listed twice", "Entities[2]", "HTTP.Addr", "HTTP.Handler", "DrainIdle"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("error does not name %q: %v", want, err)
		}
	}
}

func TestDurableEntityRequiresJournal(t *testing.T) {
	_, err := holdfast.Start(within(t, 5*time.Second), holdfast.Config{
		Cluster: "test", Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Entities: []sharding.Entity{newBank().accounts},
	})
	if !errors.Is(err, holdfast.ErrNoJournal) {
		t.Errorf("got %v, want ErrNoJournal", err)
	}
}

func TestStartErrorIdentifiesTakenPort(t *testing.T) {
	t.Parallel()
	taken := porttest.Ports(t, 1)[0]
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", fmt.Sprintf("127.0.0.1:%d", taken))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close() //nolint:errcheck // test

	for _, tt := range []struct {
		step string
		cfg  holdfast.Config
	}{
		{"cluster port", holdfast.Config{ClusterPort: taken, ManagementPort: -1}},
		{"management port", holdfast.Config{ClusterPort: -1, ManagementPort: taken}},
		{"application port", holdfast.Config{ClusterPort: -1, ManagementPort: -1, HTTP: &holdfast.HTTP{
			Addr: fmt.Sprintf("127.0.0.1:%d", taken), Handler: func(*holdfast.Node) http.Handler { return http.NotFoundHandler() },
		}}},
	} {
		tt.cfg.Cluster, tt.cfg.Host, tt.cfg.Logger = "test", "127.0.0.1", testLogger(tt.step)
		_, err := holdfast.Start(within(t, 30*time.Second), tt.cfg)
		var se *holdfast.StartError
		if !errors.As(err, &se) || se.Step != tt.step || !strings.Contains(err.Error(), fmt.Sprint(taken)) {
			t.Errorf("%s: got %v, want a *StartError of that step that names port %d", tt.step, err, taken)
		}
		if se != nil && se.Reason.ExitCode() == 0 {
			t.Errorf("%s: got exit code 0", tt.step)
		}
	}
}
