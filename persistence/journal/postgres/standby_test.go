//go:build postgres

package postgres_test

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/porttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

var outage = flag.Duration("outage", 20*time.Second, "how long the standby is down in the tests with nodes")

// replicated is a primary with a synchronous standby. Its user bank is not a superuser.
type replicated struct {
	primary, standby *pgtest.Server
	admin            *pgx.Conn
	url              string
}

// startReplicated executes the statements before it creates the standby.
func startReplicated(t *testing.T, statements ...string) *replicated {
	t.Helper()
	r := &replicated{primary: another(t, nil)}
	r.admin = connect(t, r.primary.URL())
	execOn(t, r.admin, "CREATE ROLE bank LOGIN", "ALTER DATABASE postgres OWNER TO bank")
	execOn(t, r.admin, statements...)

	r.standby = standbyOf(t, r.primary)
	execOn(t, r.admin, "ALTER SYSTEM SET synchronous_standby_names = '*'", "SELECT pg_reload_conf()")
	waittest.Until(t, "a synchronous standby", func() bool { return r.countRows(t, "pg_stat_replication WHERE sync_state = 'sync'") == 1 })
	execOn(t, r.admin, "CHECKPOINT") // the checkpointer publishes the setting to the other processes

	r.url = strings.Replace(urlOf(r.primary, r.standby), "holdfast@", "bank@", 1)
	return r
}

func execOn(t *testing.T, conn *pgx.Conn, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		_, err := conn.Exec(t.Context(), statement)
		succeed(t, err)
	}
}

func (r *replicated) countRows(t *testing.T, from string) (n int) {
	t.Helper()
	succeed(t, r.admin.QueryRow(t.Context(), "SELECT count(*) FROM "+from).Scan(&n))
	return n
}

const waitingCommits = "pg_stat_activity WHERE wait_event = 'SyncRep'"

// However an append stops waiting, its commit stays hidden. Retries and restarts add no waiting server processes, even
// if the user cannot call the function that confirms commits.
func TestUnconfirmedAppendStaysHidden(t *testing.T) {
	r := startReplicated(t, `DO $$ DECLARE f regprocedure; BEGIN
		FOR f IN SELECT oid FROM pg_proc WHERE proname = 'pg_logical_emit_message' LOOP
			EXECUTE format('REVOKE ALL ON FUNCTION %s FROM public', f);
		END LOOP;
	END $$`)
	p := startProxy(t)
	p.lead(r.primary.Addr())
	cfg := postgres.Config{URL: r.url, Timeout: 2 * time.Second}
	timedOut, broken := closing(t, open(t, cfg)), closing(t, open(t, postgres.Config{URL: p.url(), Timeout: endless}))
	token, second := claimed(t, timedOut, 1), other(t, broken)
	succeed(t, r.standby.Stop("immediate"))

	results := make(chan error, 2)
	go func() { results <- appendOne(t.Context(), timedOut, adding(token, "a", 0, "1")) }()
	go func() { results <- appendOne(t.Context(), broken, second) }()
	waittest.Until(t, "both appends to wait", func() bool { return r.countRows(t, waitingCommits) == 2 })
	p.lead(r.primary.Addr()) // breaks the connection
	for range 2 {
		if err := <-results; !errors.Is(err, journal.ErrUnknown) {
			t.Errorf("got %v, want ErrUnknown", err)
		}
	}

	restarted := closing(t, open(t, cfg))
	_, claimErr := restarted.Claim(t.Context(), journal.Shard{Type: "order"}, 1, 1, "n")
	for what, err := range map[string]error{
		"later append":           appendOne(t.Context(), timedOut, adding(token, "b", 0, "1")),
		"append after a restart": appendOne(t.Context(), restarted, adding(token, "c", 0, "1")),
		"claim after a restart":  claimErr,
	} {
		if !errors.Is(err, journal.ErrUnavailable) || !strings.Contains(err.Error(), "synchronous_standby_names") {
			t.Errorf("%s: got %v, want ErrUnavailable with the cause", what, err)
		}
	}

	succeed(t, timedOut.Close(), broken.Close())
	if visible, waiting := r.countRows(t, "holdfast.events"), r.countRows(t, waitingCommits); visible != 0 || waiting != 2 {
		t.Errorf("got %d visible events and %d waiting commits, want 0 and 2", visible, waiting)
	}

	succeed(t, r.standby.Start())
	waittest.Until(t, "the confirmed events", func() bool { return r.countRows(t, "holdfast.events") == 2 })
	mustAppend(t, restarted, adding(token, "a", 1, "2"))
}

func TestWaitingCommitsHiddenFromUser(t *testing.T) {
	own := another(t, nil)
	admin := connect(t, own.URL())
	execOn(t, admin, "CREATE ROLE bank LOGIN", "ALTER DATABASE postgres OWNER TO bank", "REVOKE ALL ON pg_stat_activity FROM public")
	cfg := postgres.Config{URL: strings.Replace(urlOf(own), "holdfast@", "bank@", 1)}
	if _, err := postgres.Open(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "SELECT on pg_stat_activity") {
		t.Errorf("got %v, want the missing grant", err)
	}

	execOn(t, admin, "GRANT SELECT (pid, backend_start, state, state_change) ON pg_stat_activity TO bank")
	s := closing(t, open(t, cfg))
	mustAppend(t, s, adding(claimed(t, s, 1), "a", 0, "1"))
}

func TestLocalCommitsWaitForStandby(t *testing.T) {
	r := startReplicated(t)
	s := closing(t, open(t, postgres.Config{URL: r.url + "&synchronous_commit=local", Timeout: 2 * time.Second}))
	unconfirmed := other(t, s)

	succeed(t, r.standby.Stop("immediate"))
	if err := appendOne(t.Context(), s, unconfirmed); !errors.Is(err, journal.ErrUnknown) {
		t.Errorf("got %v, want ErrUnknown", err)
	}
}

// captureLog returns the log of a store that writes one event.
func captureLog(t *testing.T, url string) string {
	t.Helper()
	var log strings.Builder
	s := open(t, postgres.Config{URL: url, Schema: freshSchema(t), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	mustAppend(t, s, adding(claimed(t, s, 1), "a", 0, "1"))
	succeed(t, s.Close())
	return log.String()
}

// shop is a cluster with orders on one node, and a reaction and a view on two others.
type shop struct {
	pay     func(id string) error
	shipped sync.Map
	// view is on another server, so that a failover cannot roll it back together with the journal.
	view *sql.DB
}

func startShop(t *testing.T, url string) *shop {
	t.Helper()
	s := &shop{view: viewDB(t)}
	orders := persistence.NewType("order", func(sum int, e credited) int { return sum + e.Amount })
	orders.Role, orders.Shards = "orders", 8
	pay := persistence.Handle(orders, "pay", func(_, n int) ([]credited, error) { return []credited{{n}}, nil }, func(sum int) int { return sum })

	shipping := projection.React("shipping", orders, projection.From(time.Unix(1, 0)), func(_ context.Context, _ sharding.Router, e projection.Envelope[credited]) error {
		s.shipped.Store(e.Entity, true)
		return nil
	})
	payments := projection.New(projection.Config[credited, *sql.Tx]{
		Name: "payments", Source: orders, View: projection.PostgreSQL(s.view), Schema: []string{"CREATE TABLE payment (id TEXT)"},
		Handle: func(ctx context.Context, tx *sql.Tx, e projection.Envelope[credited]) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO payment VALUES ($1)", e.Entity)
			return err
		},
	})

	port, release, err := porttest.Hold(3)
	succeed(t, err)
	t.Cleanup(release)
	writer := startShopNode(t, url, port, port, "orders", orders)
	for n := range 2 {
		startShopNode(t, url, port, port+1+n, "worker", orders, shipping, payments)
	}

	s.pay = func(id string) error {
		_, err := pay.Ask(t.Context(), writer, id, 1)
		return err
	}
	s.payOrders(t, "before")
	return s
}

func startShopNode(t *testing.T, url string, firstPort, port int, role string, entities ...sharding.Entity) *holdfast.Node {
	t.Helper()
	var addrs []string
	for p := firstPort; p <= port; p++ {
		addrs = append(addrs, fmt.Sprint("127.0.0.1:", p))
	}

	peers, err := static.Parse(addrs...)
	succeed(t, err)

	cfg := holdfast.Config{
		Cluster: "shop", Roles: []string{role}, Entities: entities, Journal: closing(t, open(t, postgres.Config{URL: url})), StoreLostAfter: -1,
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: port, Discovery: peers,
		DrainIdle: time.Millisecond, Timing: patienttest.Timing(), Logger: slog.New(slog.DiscardHandler),
	}
	cfg.Bootstrap.RequiredContactPoints, cfg.Bootstrap.StableMargin = 1, 500*time.Millisecond

	node, err := holdfast.Start(t.Context(), cfg)
	succeed(t, err)
	t.Cleanup(func() { _ = node.Shutdown(context.Background()) })
	return node
}

// payOrders pays orders in all shards and slices, and waits for the reaction and the view.
func (s *shop) payOrders(t *testing.T, prefix string) {
	t.Helper()
	const orders = 100
	started := time.Now()
	for n := range orders {
		waittest.Nil(t, "a payment", func() error { return s.pay(fmt.Sprint(prefix, n)) })
	}
	t.Logf("%d payments %s the outage took %v", orders, prefix, time.Since(started))

	waittest.Until(t, "the reaction and the view", func() bool {
		shipped, listed := s.countHandled(t, prefix)
		return shipped == orders && listed == orders
	})
}

// countHandled returns how many orders with a prefix the reaction and the view have handled.
func (s *shop) countHandled(t *testing.T, prefix string) (shipped, listed int) {
	t.Helper()
	for id := range s.shipped.Range {
		if strings.HasPrefix(fmt.Sprint(id), prefix) {
			shipped++
		}
	}

	succeed(t, s.view.QueryRowContext(t.Context(), "SELECT count(DISTINCT id) FROM payment WHERE starts_with(id, $1)", prefix).Scan(&listed))
	return shipped, listed
}

// payDuringOutage stops the standby and keeps sending payments, none of which may have a visible effect.
func (s *shop) payDuringOutage(t *testing.T, r *replicated) {
	t.Helper()
	succeed(t, r.standby.Stop("immediate"))

	var calls sync.WaitGroup
	most := 0
	for n, started := 0, time.Now(); time.Since(started) < *outage; n++ {
		calls.Go(func() {
			if s.pay(fmt.Sprint("during", n)) == nil {
				t.Error("a payment was acknowledged without the standby")
			}
		})
		most = max(most, r.countRows(t, "pg_stat_activity WHERE usename = 'bank'"))
		wait.Sleep(t.Context(), 250*time.Millisecond)
	}

	calls.Wait()

	t.Logf("at most %d server processes; %d commits are waiting", most, r.countRows(t, waitingCommits))
	if limit := 3 * (10 + 4); most > limit {
		t.Errorf("got %d server processes, want at most %d", most, limit)
	}
	if shipped, listed := s.countHandled(t, "during"); shipped+listed > 0 {
		t.Errorf("the reaction handled %d unconfirmed payments and the view %d, want none", shipped, listed)
	}
}

func TestFailoverToSynchronousStandby(t *testing.T) {
	r := startReplicated(t)
	s := startShop(t, r.url)
	s.payDuringOutage(t, r)

	succeed(t, r.primary.Stop("immediate"), r.standby.Start(), promote(r.standby))
	r.admin = connect(t, r.standby.URL())
	s.payOrders(t, "after")
	s.awaitAgreement(t, r)
}

// Use the flag -outage 10m to test a long outage.
func TestSynchronousStandbyReturns(t *testing.T) {
	r := startReplicated(t)
	s := startShop(t, r.url)
	s.payDuringOutage(t, r)

	succeed(t, r.standby.Start())
	s.payOrders(t, "after")
	s.awaitAgreement(t, r)
}

// awaitAgreement waits until the reaction and the view have handled as many orders as the journal contains.
func (s *shop) awaitAgreement(t *testing.T, r *replicated) {
	t.Helper()
	waittest.Nil(t, "agreement with the journal", func() error {
		want := r.countRows(t, "holdfast.events WHERE type = 'order' AND seq = 1 AND pid ~ '^(before|during|after)'")
		if shipped, listed := s.countHandled(t, ""); shipped != want || listed != want {
			return fmt.Errorf("got %d shipped and %d listed orders, want %d", shipped, listed, want)
		}
		return nil
	})
}
