//go:build system

package dynamodb

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/schedule"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	hoursPerMonth = 730
	// idleEnv sets how long the cluster is idle. The default is 10 minutes, because an hour takes half a minute.
	idleEnv = "HOLDFAST_TEST_IDLE"
)

// bank is three nodes with two views, one reaction and one schedule. All three projections follow the
// accounts and keep their positions in the journal. Their handlers write nothing, so the counts are the cost
// of Holdfast alone.
type bank struct {
	*rig.Rig

	table   *fake
	deposit sharding.Method[int, int]
	// handled counts the events that the projections have received, and runs counts the runs of the schedule.
	handled, runs atomic.Int64
	deposits      int
}

func startBank(t *testing.T) *bank {
	t.Helper()
	s := &bank{table: newFake()}
	// Without latency, the projections would not compete, and would never read the index too early.
	s.table.indexDelay = 15 * time.Millisecond
	s.table.on(func(context.Context, string, any) error {
		pass(3*time.Millisecond + rand.N(4*time.Millisecond))
		return nil
	}, nil)
	accounts := persistence.NewType("account", func(balance int, e deposited) int { return balance + e.Amount })
	accounts.Shards = 30 // fewer shards speed up the simulation, and change only the cost of a start
	s.deposit = persistence.Handle(accounts, "deposit",
		func(_, amount int) ([]deposited, error) { return []deposited{{amount}}, nil }, func(balance int) int { return balance })
	persistence.Remind(accounts,
		func(int) []persistence.Reminder {
			return []persistence.Reminder{{Name: "review", Due: time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)}}
		},
		func(context.Context, persistence.Result[int], persistence.Reminder) ([]deposited, error) {
			return nil, nil
		})
	view := func(name string) sharding.Entity {
		return projection.New(projection.Config[deposited, projection.NoTx]{
			Name: name, Source: accounts, View: projection.Idempotent(nil),
			Handle: func(context.Context, projection.NoTx, projection.Envelope[deposited]) error {
				s.handled.Add(1)
				return nil
			},
		})
	}
	entities := []sharding.Entity{
		accounts, view("statements"), view("totals"),
		projection.React("alerts", accounts, projection.FromNow(), func(context.Context, sharding.Router, projection.Envelope[deposited]) error {
			s.handled.Add(1)
			return nil
		}),
		schedule.New("report", "*/5 * * * *", "UTC", func(context.Context, sharding.Router, time.Time) error {
			s.runs.Add(1)
			return nil
		}),
	}
	s.Rig = rig.New(rig.Config{Node: func(*rig.Process) holdfast.Config {
		cfg := s.table.config()
		cfg.pieces = 0
		store, err := Open(t.Context(), cfg)
		if err != nil {
			t.Error(err)
		}
		return holdfast.Config{Cluster: "bank", AppVersion: "1.0.0", Entities: entities, Journal: store, Logger: slog.New(slog.DiscardHandler)}
	}})
	t.Cleanup(s.Close)
	s.settle(t)
	return s
}

// settle waits until all nodes serve, and their work after a start has finished.
func (s *bank) settle(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	if err := s.Live(ctx); err != nil {
		t.Fatal(err)
	}
	pass(150 * time.Second)
}

// depositEach makes one deposit with a key per second, and waits for the projections.
func (s *bank) depositEach(t *testing.T, accounts int) {
	t.Helper()
	for i := range accounts {
		s.deposits++
		ctx, cancel := context.WithTimeout(sharding.CommandID(t.Context(), fmt.Sprintf("%036d", s.deposits)), time.Minute)
		_, err := s.deposit.Ask(ctx, s.Places()[i%3].Now().Node(), fmt.Sprint("account-", i), 100)
		cancel()
		if err != nil {
			t.Fatal(err)
		}
		pass(time.Second)
	}
	pass(10 * time.Second)
	if got := s.handled.Load(); got != 3*int64(s.deposits) {
		t.Fatalf("the projections have received %d events, want %d", got, 3*s.deposits)
	}
}

// measure returns the units that are billed while f runs, and how long it runs.
func (s *bank) measure(f func()) (units, time.Duration) {
	s.table.billed()
	start := time.Now()
	f()
	return s.table.billed(), time.Since(start)
}

// quoted returns the number that a pattern finds in a file.
func quoted(t *testing.T, path, pattern string) float64 {
	t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(readText(t, path))
	if found == nil {
		t.Fatalf("%s has no match for %s", path, pattern)
	}
	n, err := strconv.ParseFloat(strings.ReplaceAll(found[1], ",", ""), 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// checkCost compares a cost with its limit, and with its row in the manual. Polls are randomized, so the row may
// differ by a few percent.
func checkCost(t *testing.T, row string, millions units, limit float64) {
	t.Helper()
	dollars := millions.times(1e6).dollars()
	t.Logf("%s: in millions, %v; $%.2f", row, millions, dollars)
	if dollars >= limit {
		t.Errorf("%s: got $%.2f, want less than $%v", row, dollars, limit)
	}
	for column, got := range []float64{millions.write, millions.read, dollars} {
		want := quoted(t, "../../../docs/how-to/stores.md", fmt.Sprintf(`\| %s \|(?:[^|]*\|){%d} \$?([\d.]+) `, row, column))
		if math.Abs(got-want) > 0.07*want {
			t.Errorf("%s: got %.4g, but the manual has %v", row, got, want)
		}
	}
}

// TestCostOfCluster checks the manual's prices for a cluster, and the estimate of deploy/ecs/up.
func TestCostOfCluster(t *testing.T) {
	slowtest.Skip(t)
	idleFor, err := time.ParseDuration(cmp.Or(os.Getenv(idleEnv), "10m"))
	if err != nil {
		t.Fatal(err)
	}

	synctest.Test(t, func(t *testing.T) {
		const accounts = 150
		s := startBank(t)
		s.depositEach(t, accounts)
		pass(time.Minute)

		idle, _ := s.measure(func() { pass(idleFor) })
		hour := idle.times(1 / idleFor.Hours())
		checkCost(t, "An idle month", hour.times(hoursPerMonth/1e6), 10)
		if got, want := quoted(t, "../../../deploy/ecs/up", `\nidle_table=(\d+)`), hour.times(hoursPerMonth).dollars(); math.Abs(got-want) > 0.5 {
			t.Errorf("deploy/ecs/up estimates $%v for an idle table, want $%.0f", got, want)
		}
		if s.runs.Load() == 0 {
			t.Error("the schedule has not run")
		}

		busy, took := s.measure(func() { s.depositEach(t, accounts) })
		checkCost(t, "A million deposits", busy.minus(hour.times(took.Hours())).times(1.0/accounts), 8)

		// Every account has a reminder. A restart must neither scan the table nor write to an account.
		before := s.table.accountItems()
		if s.table.counted()["Scan"] == 0 {
			t.Error("the first start has not scanned the table")
		}

		for _, at := range s.Places() {
			at.Now().Leave()
			pass(40 * time.Second)
		}
		s.settle(t)
		if scans, added := s.table.counted()["Scan"], s.table.accountItems()-before; scans > 0 || added > 0 {
			t.Errorf("a restart has sent %d scans and has added %d items to accounts, want none", scans, added)
		}
	})
}

func (f *fake) accountItems() (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for pk, log := range f.logs {
		if strings.HasPrefix(pk, "account/") {
			n += len(log)
		}
	}
	return n
}
