// Package program is a small program of a user, written against the public API of a
// release. It must go on compiling and passing, so what is here is never changed for a
// new version: a later release adds a file for what is new in it.
package program

import (
	"context"
	"database/sql"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	discoveryopen "github.com/holdfast-go/holdfast/bootstrap/discovery/open"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/cluster"
	"github.com/holdfast-go/holdfast/cluster/member"
	"github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/observe"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/journaltest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	journalopen "github.com/holdfast-go/holdfast/persistence/journal/open"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/pubsub"
	"github.com/holdfast-go/holdfast/sbr"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/daemon"
)

type (
	account   struct{ Balance int }
	deposited struct{ Amount int }
	deposit   struct{ Amount int }
)

var errAmount = sharding.Reject("amount-not-positive")

func (a account) apply(e deposited) account { return account{a.Balance + e.Amount} }
func (a account) balance() int              { return a.Balance }
func (a account) deposit(d deposit) ([]deposited, error) {
	if d.Amount <= 0 {
		return nil, errAmount
	}
	return []deposited{{d.Amount}}, nil
}

func newAccounts() (*persistence.Type[account, deposited], sharding.Method[deposit, int], sharding.Method[struct{}, int]) {
	t := persistence.NewType("account", account.apply)
	persistence.Event[deposited](t, "deposited")
	return t, persistence.Handle(t, "deposit", account.deposit, account.balance),
		persistence.Query(t, "balance", func(a account, _ struct{}) (int, error) { return a.Balance, nil })
}

// until waits for what comes by itself, as long as the test may run.
func until(t *testing.T, what string, ok func() bool) {
	t.Helper()
	var end <-chan time.Time
	if deadline, limited := t.Deadline(); limited {
		end = time.After(time.Until(deadline) - 5*time.Second)
	}
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for !ok() {
		select {
		case <-ticker.C:
		case <-end:
			t.Fatalf("waited in vain for %s", what)
		}
	}
}

// TestNode composes a node of everything, stops it and starts it again on its file.
func TestNode(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "journal.sqlite")
	quiet := slog.New(slog.DiscardHandler)

	start := func() (*holdfast.Node, journal.Journal, sharding.Method[deposit, int], sharding.Method[struct{}, int], sharding.Method[int, int], *sql.DB, *atomic.Int32) {
		accounts, pay, balance := newAccounts()
		accounts.Shards = 16
		store, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
		if err != nil {
			t.Fatal(err)
		}
		view, err := sqlite.OpenView(t.Context(), filepath.Join(dir, "view.sqlite"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := view.ExecContext(t.Context(), `CREATE TABLE IF NOT EXISTS total (id TEXT PRIMARY KEY, n BIGINT)`); err != nil {
			t.Fatal(err)
		}
		totals := projection.New(projection.Config[deposited, *sql.Tx]{
			Name: "totals", Source: accounts, View: projection.SQLite(view), Processes: 1,
			Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[deposited]) error {
				_, err := tx.ExecContext(ctx, `INSERT INTO total VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET n = n + excluded.n`, e.Entity, e.Event.Amount)
				return err
			},
		})
		counters := sharding.NewType[int]("counter")
		counters.Remember = true
		count := sharding.Handle(counters, "add", func(s *int, n int) (int, error) { *s += n; return *s, nil })
		var ran atomic.Int32
		one := daemon.Singleton(daemon.Config{Name: "one", Run: func(ctx context.Context, p daemon.Process) error {
			if p.Valid() {
				ran.Add(1)
			}
			<-ctx.Done()
			return nil
		}})
		node, err := holdfast.Start(t.Context(), holdfast.Config{
			Cluster: "compat", Entities: []sharding.Entity{accounts, totals, counters, one}, Journal: store,
			Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: quiet, AppVersion: "1.0.0", Zone: "a", Roles: []string{"api"},
			Management: holdfast.Management{Tokens: []string{"0123456789abcdef"}},
			Timing:     cluster.DefaultTiming(), SplitBrain: holdfast.SplitBrain{Strategy: sbr.KeepMajority{}},
			Bootstrap: bootstrap.Settings{RequiredContactPoints: 1, StableMargin: 10 * time.Millisecond},
			HTTP:      &holdfast.HTTP{Addr: "127.0.0.1:0", Handler: func(*holdfast.Node) http.Handler { return http.NotFoundHandler() }}, DrainIdle: 10 * time.Millisecond,
		})
		if err != nil {
			t.Fatal(err)
		}
		return node, store, pay, balance, count, view, &ran
	}

	node, store, pay, _, count, view, ran := start()
	once := sharding.CommandID(t.Context(), "order-7")
	for range 2 {
		if got, err := pay.Ask(once, node, "alice", deposit{100}); got != 100 || err != nil {
			t.Fatalf("deposit: got %d, %v", got, err)
		}
	}
	if _, err := pay.Ask(t.Context(), node, "alice", deposit{-5}); !errors.Is(err, errAmount) || sharding.CodeOf(err) != sharding.Rejected || sharding.MayHaveRun(err) {
		t.Errorf("refusal: got %v", err)
	}
	if got, err := count.Ask(t.Context(), node, "c", 3); got != 3 || err != nil {
		t.Errorf("plain entity: got %d, %v", got, err)
	}
	until(t, "the projection", func() bool {
		var n int
		return view.QueryRowContext(t.Context(), `SELECT n FROM total WHERE id = 'alice'`).Scan(&n) == nil && n == 100
	})
	until(t, "the singleton", func() bool { return ran.Load() == 1 })

	topic := pubsub.NewTopic[string]("news")
	sub, err := topic.Subscribe(node.PubSub(), pubsub.Options{Buffer: 4})
	if err != nil {
		t.Fatal(err)
	}
	if err := topic.Publish(t.Context(), node.PubSub(), "hello"); err != nil {
		t.Error(err)
	}
	if m := <-sub.C(); m != "hello" {
		t.Errorf("topic: got %q", m)
	}
	sub.Close()

	get := func(path string) string {
		resp, err := http.Get("http://" + node.ManagementAddr() + path) //nolint:noctx
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close() //nolint:errcheck // it was read
		body, _ := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK {
			t.Errorf("%s: got %s %s", path, resp.Status, body)
		}
		return string(body)
	}
	until(t, "readiness", func() bool { ok, _ := node.Ready(t.Context()); return ok })
	get("/ready")
	get("/alive")
	get("/cluster/shards/account")
	if list, err := httpapi.DecodeMemberList([]byte(get("/cluster/members"))); err != nil || len(list.Members) != 1 {
		t.Errorf("members: got %+v, %v", list, err)
	}
	if v := node.View(); len(v.Members) != 1 || v.Members[0].Status != member.Up || v.Members[0].ID != node.Self().ID {
		t.Errorf("view: got %+v", v)
	}
	metrics := get("/metrics")
	for _, m := range observe.Catalog() {
		if m.Name == "" || m.Kind == "" {
			t.Errorf("catalog: got %+v", m)
		}
	}
	if !strings.Contains(metrics, "target_info") {
		t.Error("metrics: no target_info")
	}

	var hooked atomic.Bool
	if _, err := node.CoordinatedShutdown().AddTask(coordinatedshutdown.BeforeServiceUnbind, "mine", time.Second, func(context.Context) error { hooked.Store(true); return nil }); err != nil {
		t.Fatal(err)
	}
	stop := func(node *holdfast.Node, store journal.Journal, view *sql.DB) {
		if err := errors.Join(node.Shutdown(context.Background()), store.Close(), view.Close()); err != nil {
			t.Error(err)
		}
	}
	stop(node, store, view)
	if !hooked.Load() || node.ExitCode() != 0 {
		t.Errorf("shutdown: hook ran %v, exit code %d", hooked.Load(), node.ExitCode())
	}

	node, store, pay, balance, _, view, _ := start()
	defer func() { stop(node, store, view) }()
	if got, err := balance.Ask(t.Context(), node, "alice", struct{}{}); got != 100 || err != nil {
		t.Errorf("after a restart: got %d, %v", got, err)
	}
	if got, err := pay.Ask(once, node, "alice", deposit{100}); got != 100 || err != nil {
		t.Errorf("a repeat after a restart: got %d, %v, want the recorded reply", got, err)
	}
}

func TestPersistencetest(t *testing.T) {
	accounts, pay, _ := newAccounts()
	kit := persistencetest.New(t, accounts)
	kit.Given("a", deposited{10})
	if got, err := pay.Ask(t.Context(), kit, "a", deposit{5}); got != 15 || err != nil {
		t.Errorf("got %d, %v", got, err)
	}
	kit.Then("a", deposited{5})
	if r := kit.State("a"); r.State.Balance != 15 || r.Seq != 2 {
		t.Errorf("got %+v", r)
	}
}

type trial struct {
	Ends time.Time `json:"ends,omitzero"`
	Done bool      `json:"done,omitempty"`
}

func TestRemindersAndStates(t *testing.T) {
	trials := persistence.NewState[trial]("trial")
	begin := persistence.Update(trials, "begin", func(s trial, d time.Time) (trial, error) { s.Ends = d; return s, nil }, func(s trial) time.Time { return s.Ends })
	persistence.Remind(trials, func(s trial) []persistence.Reminder {
		if s.Ends.IsZero() || s.Done {
			return nil
		}
		return []persistence.Reminder{{Name: "end", Due: s.Ends}}
	}, func(_ context.Context, r persistence.Result[trial], _ persistence.Reminder) ([]trial, error) {
		return []trial{{Ends: r.State.Ends, Done: true}}, nil
	})
	kit := persistencetest.New(t, trials)
	if _, err := begin.Ask(t.Context(), kit, "x", kit.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	kit.Advance(2 * time.Hour)
	if !kit.State("x").State.Done {
		t.Error("the reminder has not fired")
	}
}

// own is a store of a user's own, as journaltest is for.
type own struct{ journal.Journal }

func TestJournaltest(t *testing.T) {
	journaltest.Run(t, func(*testing.T) journaltest.Open {
		s := own{memory.New()}
		return func(*testing.T) journal.Journal { return s }
	})
	faulty := journaltest.NewFaulty(memory.New(), 1)
	if _, err := faulty.Claim(t.Context(), journal.Shard{Type: "a"}, 1, 1, "n"); err != nil {
		t.Error(err)
	}
}

func TestStrategies(t *testing.T) {
	m := func(id string, at uint64) sbr.Member {
		return sbr.Member{Member: member.Member{Node: member.Node{ID: member.NodeID(id), Addr: id + ":1"}, Status: member.Up, JoinedAt: at}}
	}
	v := sbr.View{Self: "a", Members: []sbr.Member{m("a", 1), m("b", 2), m("c", 3)}, Unreachable: []member.NodeID{"c"}}
	for name, params := range map[string]map[string]string{
		"keep-majority": nil, "static-quorum": {"quorum-size": "2"}, "keep-oldest": {"down-if-alone": "true"}, "down-all": nil, "lease-majority": {"minority-delay": "2s"},
	} {
		s, err := sbr.Parse(name, params)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if d := sbr.Decide(s, v); !d.Downs("c") || d.Downs("a") != (name == "down-all") {
			t.Errorf("%s: got %v", name, d)
		}
	}
}

func TestDiscovery(t *testing.T) {
	nodes := filepath.Join(t.TempDir(), "nodes")
	if err := os.WriteFile(nodes, []byte("# nodes\n10.0.0.1:9002 # one\n[fd00::7]:9002\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]int{"file:" + nodes: 2, "static:10.0.0.1:9002,10.0.0.2": 2} {
		d, err := discoveryopen.Open(t.Context(), slog.New(slog.DiscardHandler), text)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := d.Discover(t.Context()); len(got) != want || err != nil {
			t.Errorf("%s: got %v, %v", text, got, err)
		}
	}
	var _ discovery.Discovery = (*static.Discovery)(nil)
	for _, url := range []string{"sqlite:///a", "postgres://u:p@h/d?schema=x", "dynamodb://table?region=eu-central-1"} {
		if err := journalopen.Check(url); err != nil {
			t.Errorf("%s: %v", url, err)
		}
	}
}

func TestHTTPAPI(t *testing.T) {
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(`{"amount": 5}`))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set(httpapi.IdempotencyHeader, "k")
	w := httptest.NewRecorder()
	type body struct {
		Amount int `json:"amount"`
	}
	if b, err := httpapi.DecodeJSON[body](w, r, 100); b.Amount != 5 || err != nil {
		t.Errorf("got %+v, %v", b, err)
	}
	if key, err := httpapi.IdempotencyKey(r); key != "k" || err != nil {
		t.Errorf("got %q, %v", key, err)
	}
	httpapi.WriteProblem(w, httpapi.Problem{Status: http.StatusServiceUnavailable, Code: "moving", Retryable: true})
	if w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), `"retryable":true`) {
		t.Errorf("got %d %s", w.Code, w.Body)
	}
}
