//go:build postgres

package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap/discovery"
	"github.com/holdfast-go/holdfast/bootstrap/discovery/static"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/pgtest"
	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/postgres"
	"github.com/holdfast-go/holdfast/problems"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	liveVoter   = "a@10.0.0.1:1"
	truncateAll = "TRUNCATE holdfast.events, holdfast.fence, holdfast.command, holdfast.snapshot, holdfast.claim"
)

// asLeader opens a store like the leader of the running cluster bank, and renews its lease.
func asLeader(t *testing.T, url string) *postgres.Store {
	t.Helper()
	s := asNode(t, url)
	t.Cleanup(bulk.Of(s).WatchClaim("bank"))
	renew(t, s)
	return s
}

// renew writes the claim of the cluster bank three times.
func renew(t *testing.T, s *postgres.Store) {
	t.Helper()
	for range 3 {
		setVoters(t, s, liveVoter)
	}
}

// probe checks a store like a running node.
func probe(ctx context.Context, s *postgres.Store) error {
	if _, err := s.ReadClaim(ctx, "bank"); err != nil {
		return err
	}
	return s.CheckHistory(ctx)
}

// wantNoLoss waits until a store is available, and fails if it reports a loss instead.
func wantNoLoss(t *testing.T, s *postgres.Store) {
	t.Helper()
	waittest.Nil(t, "the store to be available", func() error {
		err := probe(t.Context(), s)
		if errors.Is(err, mark.ErrLoss) {
			t.Fatalf("got %v, want no loss", err)
		}
		return err
	})
	if loss := lossOf(t, s); loss.Open() {
		t.Fatalf("got %+v, want no loss", loss)
	}
}

// backUp dumps a database of the tests' server, and returns a function that restores it with options of pg_restore.
func backUp(t *testing.T, url string) (restore func(options ...string)) {
	t.Helper()
	file := filepath.Join(server.Dir, fmt.Sprint("dump", bankKeys.Add(1)))
	succeed(t, server.Command("pg_dump", "-Fc", "-f", file, url))
	return func(options ...string) {
		t.Helper()
		succeed(t, server.Command("pg_restore", append(options, "-d", url, file)...))
	}
}

// counter is a node with one entity, which sums its deposits.
type counter struct {
	*holdfast.Node

	add func(n int) (int, error)
}

func startCounter(t *testing.T, store journal.Journal, peers discovery.Discovery) counter {
	t.Helper()
	accounts := persistence.NewType("account", func(sum, n int) int { return sum + n })
	accounts.Shards = 2
	add := persistence.Handle(accounts, "add", func(_, n int) ([]int, error) { return []int{n}, nil }, func(sum int) int { return sum })
	node, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "bank", Entities: []sharding.Entity{accounts}, Journal: store, Discovery: peers,
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, DrainIdle: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
		Timing: patienttest.Timing(),
	})
	succeed(t, err)
	t.Cleanup(func() { _ = node.Shutdown(context.Background()) })
	return counter{node, func(n int) (int, error) { return add.Ask(t.Context(), node, "1", n) }}
}

func (c counter) deposit(t *testing.T, n, want int) {
	t.Helper()
	if got, err := c.add(n); got != want || err != nil {
		t.Fatalf("got %d, %v, want %d", got, err, want)
	}
}

// All nodes stop, and their successor reports the loss and continues from the backup.
func TestRestoreUnderNodesStopsThem(t *testing.T) {
	_, url := newDatabase(t)
	newStore := func() *postgres.Store { return closing(t, open(t, postgres.Config{URL: url})) }
	first := startCounter(t, newStore(), nil)
	first.deposit(t, 100, 100)
	succeed(t, first.Shutdown(t.Context()))
	restore := backUp(t, url)

	leader := startCounter(t, newStore(), nil)
	peers, err := static.Parse(leader.ManagementAddr())
	succeed(t, err)
	follower := startCounter(t, newStore(), peers)
	leader.deposit(t, 10, 110)
	restore("--clean", "--single-transaction")
	for _, node := range []counter{leader, follower} {
		waittest.Until(t, "the node to stop", func() bool { return node.Err() != nil })
		<-node.Done()
		if err := node.Err(); !errors.Is(err, mark.ErrLoss) || !errors.Is(err, holdfast.ErrStoreLost) {
			t.Fatalf("got %v, want the node to stop because of the loss", err)
		}
	}

	next := startCounter(t, newStore(), nil)
	waittest.Until(t, "the problem", func() bool {
		return slices.ContainsFunc(next.Problems(t.Context()).Problems, func(p problems.Problem) bool { return p.Kind == problems.CommitsLost })
	})
	next.deposit(t, 1, 101)
}

// A program may keep its store open, and reset the tables between two nodes, as its tests might.
func TestTruncateBetweenNodesIsNoLoss(t *testing.T) {
	_, url := newDatabase(t)
	s := closing(t, open(t, postgres.Config{URL: url}))
	for range 2 {
		node := startCounter(t, s, nil)
		node.deposit(t, 100, 100)
		wantNoLoss(t, s)
		succeed(t, node.Shutdown(t.Context()))

		execOn(t, connect(t, url), truncateAll)
		wantNoLoss(t, s)
	}
}

func TestRewindIsLoss(t *testing.T) {
	for name, rewind := range map[string]func(t *testing.T, url string, restore func(...string)){
		"restore":                 func(_ *testing.T, _ string, restore func(...string)) { restore("--clean", "--single-transaction") },
		"restore in single steps": func(_ *testing.T, _ string, restore func(...string)) { restore("--clean") },
		"truncate":                func(t *testing.T, url string, _ func(...string)) { execOn(t, connect(t, url), truncateAll) },
	} {
		t.Run(name, func(t *testing.T) {
			_, url := newDatabase(t)
			s := asLeader(t, url)
			token := claimed(t, s, 1)
			mustAppend(t, s, adding(token, "a", 0, "1"))
			restore := backUp(t, url)

			renew(t, s)
			lostAt := time.Now()
			mustAppend(t, s, adding(token, "a", 1, "2"))

			rewind(t, url, restore)
			_ = appendOne(t.Context(), s, adding(token, "b", 0, "before the detection")) // it may be fenced
			if err := probe(t.Context(), s); !errors.Is(err, mark.ErrLoss) || !errors.Is(err, postgres.ErrMoved) {
				t.Fatalf("got %v, want ErrLoss and ErrMoved", err)
			}
			if err := appendOne(t.Context(), s, adding(token, "a", 2, "3")); err == nil || readable(s) {
				t.Errorf("got %v, want neither appends nor reads", err)
			}

			if loss := lossOf(t, asNode(t, url)); !loss.Open() || loss.From.After(lostAt) || loss.To.Before(lostAt) {
				t.Errorf("got %+v, want a period around %v", loss, lostAt)
			}
		})
	}
}

// The loss cannot be recorded before pg_restore has created the keys. The node must neither write nor stop until then.
func TestRewindDuringSlowRestore(t *testing.T) {
	_, url := newDatabase(t)
	s := asLeader(t, url)
	token := claimed(t, s, 1)
	restore := backUp(t, url)
	renew(t, s)

	execOn(t, connect(t, url), "DROP SCHEMA holdfast CASCADE")
	for _, section := range []string{"pre-data", "data"} {
		restore("--section", section)
		if err := probe(t.Context(), s); !errors.Is(err, journal.ErrRefused) || errors.Is(err, mark.ErrLoss) {
			t.Errorf("after %s: got %v, want a temporary rejection", section, err)
		}
		if err := appendOne(t.Context(), s, adding(token, "a", 0, "1")); !errors.Is(err, journal.ErrUnavailable) {
			t.Errorf("an append after %s: got %v, want ErrUnavailable", section, err)
		}
	}

	restore("--section", "post-data")
	if err := probe(t.Context(), s); !errors.Is(err, mark.ErrLoss) || !lossOf(t, asNode(t, url)).Open() {
		t.Errorf("got %v, want a recorded loss", err)
	}
}

// The backup has the record of an older loss than the one that the node has seen at its start.
func TestRewindToAcknowledgedLoss(t *testing.T) {
	_, url := newDatabase(t)
	tool := closing(t, open(t, postgres.Config{URL: url}))
	acknowledgeLoss := func(id string) {
		row, err := tool.ReadClaim(t.Context(), mark.LossRow)
		_, _, swapErr := tool.SwapClaim(t.Context(), mark.LossRow, row.Version, mark.Encode(mark.Loss{ID: id, To: time.Now(), Acknowledged: true}))
		succeed(t, err, swapErr)
	}
	acknowledgeLoss("first")
	restore := backUp(t, url)
	acknowledgeLoss("second")

	s := asLeader(t, url)
	restore("--clean", "--single-transaction")
	if err := probe(t.Context(), s); !errors.Is(err, mark.ErrLoss) || !lossOf(t, tool).Open() {
		t.Errorf("got %v and %+v, want a new loss", err, lossOf(t, tool))
	}
}

func TestRowLevelSecurityStopsNode(t *testing.T) {
	name, url := newDatabase(t)
	admin := connect(t, url)
	execOn(t, admin, "CREATE ROLE "+name+" LOGIN", "GRANT CREATE ON DATABASE "+name+" TO "+name)
	s := asLeader(t, strings.Replace(url, "holdfast@", name+"@", 1))

	execOn(t, admin, "CREATE POLICY everything ON holdfast.claim USING (true)", "ALTER TABLE holdfast.claim ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY")
	wantNoLoss(t, s)
	execOn(t, admin, "DROP POLICY everything ON holdfast.claim")
	if err := probe(t.Context(), s); !errors.Is(err, mark.ErrLoss) || readable(s) {
		t.Errorf("got %v, want ErrLoss and no reads", err)
	}
}

func TestServerCrashIsNoRewind(t *testing.T) {
	db := another(t, nil)
	s := asLeader(t, urlOf(db))
	succeed(t, db.Stop("immediate"), db.Start())
	wantNoLoss(t, s)
	renew(t, s)

	// After the crash of one process, the server recovers from its log, but keeps its start time.
	admin := connect(t, db.URL())
	succeed(t, syscall.Kill(int(admin.PgConn().PID()), syscall.SIGKILL))
	waittest.Until(t, "the recovery", func() bool { return countRecoveries(t, db) == 2 })
	wantNoLoss(t, s)
}

func countRecoveries(t *testing.T, db *pgtest.Server) int {
	t.Helper()
	log, err := os.ReadFile(filepath.Join(db.Dir, "log"))
	succeed(t, err)
	return strings.Count(string(log), "automatic recovery in progress")
}

func TestFailoverIsNoRewind(t *testing.T) {
	p, db := startProxy(t), another(t, nil)
	p.lead(db.Addr())
	s := asLeader(t, p.url())
	mustAppend(t, s, adding(claimed(t, s, 1), "a", 0, "1"))

	for _, losesRenewals := range []bool{false, true} {
		standby := standbyOf(t, db)
		renew(t, s)
		awaitReplay(t, db, standby)
		if losesRenewals {
			execOn(t, connect(t, standby.URL()), "ALTER SYSTEM SET primary_conninfo = ''")
			succeed(t, standby.Stop("fast"), standby.Start())
			renew(t, s)

			// The name leads to the lagging reader for a while.
			p.lead(standby.Addr())
			waittest.Until(t, "the rejection of the reader", func() bool { return errors.Is(probe(t.Context(), s), journal.ErrRefused) })
			p.lead(db.Addr())
			wantNoLoss(t, s)
		}

		before, err := s.ReadClaim(t.Context(), "bank")
		succeed(t, err, db.Stop("immediate"), promote(standby))
		db = standby
		p.lead(db.Addr())
		wantNoLoss(t, s)
		if after, err := s.ReadClaim(t.Context(), "bank"); err != nil || (after.Version < before.Version) != losesRenewals {
			t.Fatalf("got version %d after %d, %v, want lost renewals = %t", after.Version, before.Version, err, losesRenewals)
		}
	}

	// The new server is watched too.
	execOn(t, connect(t, db.URL()), truncateAll)
	if err := probe(t.Context(), s); !errors.Is(err, mark.ErrLoss) {
		t.Errorf("got %v, want ErrLoss", err)
	}
}

// Two clusters renew their leases and read their rows concurrently, while the table is rewritten.
func TestMaintenanceIsNoRewind(t *testing.T) {
	for name, url := range map[string]string{"direct": server.URL(), "pgbouncer": pool(t, "session")} {
		t.Run(name, func(t *testing.T) {
			schema := freshSchema(t)
			s := closing(t, open(t, postgres.Config{URL: url, Schema: schema, Timeout: endless}))
			done := make(chan struct{})
			var running sync.WaitGroup
			for _, cluster := range []string{"bank", "shop"} {
				t.Cleanup(bulk.Of(s).WatchClaim(cluster))
				for range 3 {
					running.Go(func() { renewUntil(t, s, cluster, done) })
				}
			}

			admin, table := session(t), quoted(schema, "claim")
			for range 10 {
				for _, statement := range []string{
					"VACUUM FULL %s", "CLUSTER %s USING claim_pkey", "REINDEX TABLE %s", "REINDEX TABLE CONCURRENTLY %s",
					"ALTER TABLE %s ALTER version TYPE int8 USING version + 0",
				} {
					if _, err := admin.Exec(t.Context(), fmt.Sprintf(statement, table)); err != nil {
						t.Errorf("%s: %v", statement, err)
					}
				}
			}

			close(done)
			running.Wait()
			wantNoLoss(t, s)
		})
	}
}

func renewUntil(t *testing.T, s *postgres.Store, cluster string, done <-chan struct{}) {
	for {
		row, err := s.ReadClaim(t.Context(), cluster)
		if err == nil {
			_, _, err = s.SwapClaim(t.Context(), cluster, row.Version, journal.Claim{Generation: 1, Voters: []string{liveVoter}})
		}
		if err != nil {
			t.Error(err)
			return
		}

		select {
		case <-done:
			return
		default:
		}
	}
}

// The tools rewrite the claim row while a node watches it, for example one that waits to join.
func TestProceduresAreNoRewind(t *testing.T) {
	_, url := newDatabase(t)
	ctx, force := t.Context(), archive.Options{Force: true}
	s, tool := asLeader(t, url), closing(t, open(t, postgres.Config{URL: url}))
	mustAppend(t, s, adding(claimed(t, s, 1), "a", 0, "1"))
	check := func(_ any, err error) {
		t.Helper()
		succeed(t, err)
		wantNoLoss(t, s)
	}

	check(archive.Copy(ctx, tool, memory.New(), force))
	check(archive.RenameCluster(ctx, tool, "bank", "house", force))
	check(archive.RenameCluster(ctx, tool, "house", "bank", force))
	renew(t, s)
	check(archive.Move(ctx, tool, memory.New(), archive.MoveOptions{Options: force}))
	check(archive.Unmove(ctx, tool))

	// The row of another cluster is deleted.
	_, _, err := tool.SwapClaim(ctx, "shop", 0, journal.Claim{Generation: 1, Voters: []string{liveVoter}})
	check(nil, err)
	check(s.ReadClaim(ctx, "shop"))
	execOn(t, connect(t, url), "DELETE FROM holdfast.claim WHERE cluster = 'shop'")
	check(s.ReadClaim(ctx, "shop"))

	// The cluster stops, and its backup is restored.
	restore := backUp(t, url)
	renew(t, s)
	setVoters(t, s)
	wantNoLoss(t, s)
	restore("--clean", "--single-transaction")
	wantNoLoss(t, s)
}
