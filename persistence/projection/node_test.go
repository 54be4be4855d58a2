package projection_test

import (
	"database/sql"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
)

// TestNodeRunsRegisteredProjections: the same value is given to the
// node as entity types are, and the node says how it is. What the node appends is seen at
// once: the projection would look again after an hour.
func TestNodeRunsRegisteredProjections(t *testing.T) {
	db := openSQLite(t)
	execute(t, db, total)
	typ := newAccounts()
	deposit := persistence.Handle(typ, "deposit",
		func(_ Account, amount int) ([]Deposited, error) { return []Deposited{{amount}}, nil }, func(a Account) int { return a.Balance })
	cfg := fast(projection.Config[Deposited, *sql.Tx]{View: projection.SQLite(db), Processes: 3})
	cfg.Source = typ
	cfg.PollFrom, cfg.PollTo = time.Hour, time.Hour
	var late atomic.Int64
	cfg.Observe = func(s projection.SliceStats) {
		if s.Lag > 0 {
			late.Add(1)
		}
	}
	node, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "projections", Entities: []sharding.Entity{typ, projection.New(cfg)}, Journal: memory.New(),
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
		Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
	})
	if err != nil {
		t.Fatal(err)
	}

	hosted := node.Projections()
	if len(hosted) != 1 || hosted[0].Name() != "totals" || hosted[0].Version() != 1 {
		t.Fatalf("got projections %v, want the one", hosted)
	}
	waittest.Until(t, "the end of all slices, with their owner", func() bool {
		s, err := hosted[0].Status(t.Context())
		return err == nil && s.Active == 1 && len(s.Slices) == 64 && s.Slices[0].Owner != "" && s.Slices[0].Token.Generation != 0
	})
	for n := range 50 {
		if _, err := deposit.Ask(t.Context(), node, account(n), n); err != nil {
			t.Fatal(err)
		}
	}

	waittest.Until(t, "the view", func() bool {
		var sum sql.NullInt64
		err := db.QueryRowContext(t.Context(), `SELECT sum(balance) FROM total`).Scan(&sum)
		return err == nil && sum.Int64 == 49*50/2
	})
	waittest.Until(t, "the age of events", func() bool { return late.Load() > 0 })
	if err := hosted[0].Skip(t.Context(), 3, projection.EventID{Entity: "a", Seq: 1}); !errors.Is(err, projection.ErrNotStuck) {
		t.Errorf("got %v, want ErrNotStuck", err)
	}
	if err := node.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestProjectionWithoutStoreFailsStart(t *testing.T) {
	c := fast(projection.Config[Deposited, *sql.Tx]{View: projection.SQLite(openSQLite(t))})
	_, err := holdfast.Start(t.Context(), holdfast.Config{Cluster: "projections", Entities: []sharding.Entity{projection.New(c)}})
	if !errors.Is(err, holdfast.ErrNoJournal) {
		t.Errorf("got %v, want ErrNoJournal", err)
	}
	c.Batch = -1
	_, err = holdfast.Start(t.Context(), holdfast.Config{Cluster: "projections", Entities: []sharding.Entity{projection.New(c)}, Journal: memory.New()})
	if err == nil {
		t.Error("got a node, want the error of the configuration")
	}
}
