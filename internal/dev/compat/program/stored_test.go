package program

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/sharding"
)

// makeEnv names a file to make with this version, for the records of a release.
const makeEnv = "HOLDFAST_COMPAT_MAKE"

// TestStored goes on with what each release stored: an account with a snapshot and a
// recorded reply, a state whose reminder was pending, and a remembered entity.
func TestStored(t *testing.T) {
	if path := os.Getenv(makeEnv); path != "" {
		stored(t, path, true)
		return
	}
	files, err := filepath.Glob("../testdata/*/entities.sqlite")
	if err != nil || len(files) == 0 {
		t.Fatalf("got %d files, %v", len(files), err)
	}
	for _, file := range files {
		t.Run(filepath.Base(filepath.Dir(file)), func(t *testing.T) {
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			path := filepath.Join(t.TempDir(), "entities.sqlite")
			if err := os.WriteFile(path, data, 0o600); err != nil {
				t.Fatal(err)
			}
			stored(t, path, false)
		})
	}
}

// stored runs a node on a file, to make its entities or to go on with them.
func stored(t *testing.T, path string, making bool) {
	t.Helper()
	accounts, pay, balance := newAccounts()
	accounts.SnapshotEvery = 10
	trials := persistence.NewState[trial]("trial")
	begin := persistence.Update(trials, "begin", func(s trial, d time.Time) (trial, error) { s.Ends = d; return s, nil }, func(s trial) time.Time { return s.Ends })
	done := persistence.Query(trials, "done", func(s trial, _ struct{}) (bool, error) { return s.Done, nil })
	persistence.Remind(trials, func(s trial) []persistence.Reminder {
		if s.Ends.IsZero() || s.Done {
			return nil
		}
		return []persistence.Reminder{{Name: "end", Due: s.Ends}}
	}, func(_ context.Context, r persistence.Result[trial], _ persistence.Reminder) ([]trial, error) {
		return []trial{{Ends: r.State.Ends, Done: true}}, nil
	})
	counters := sharding.NewType[int]("counter")
	counters.Remember = true
	count := sharding.Handle(counters, "add", func(s *int, n int) (int, error) { *s += n; return *s, nil })

	store, err := sqlite.Open(t.Context(), sqlite.Config{Path: path})
	if err != nil {
		t.Fatal(err)
	}
	node, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "stored", Entities: []sharding.Entity{accounts, trials, counters}, Journal: store,
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := node.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	}()
	once := sharding.CommandID(t.Context(), "order-7")
	if making {
		for range 25 {
			if _, err := pay.Ask(t.Context(), node, "alice", deposit{4}); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := pay.Ask(once, node, "alice", deposit{100}); err != nil {
			t.Fatal(err)
		}
		// The reminder is to be pending in the file, and due for whoever reads it.
		if _, err := begin.Ask(t.Context(), node, "x", time.Now().Add(2*time.Minute)); err != nil {
			t.Fatal(err)
		}
		if _, err := count.Ask(t.Context(), node, "remembered", 1); err != nil {
			t.Fatal(err)
		}
		return
	}
	until(t, "the remembered entity, which nobody calls", func() bool { return node.Stats()["counter"].Entities == 1 })
	if got, err := balance.Ask(t.Context(), node, "alice", struct{}{}); got != 200 || err != nil {
		t.Errorf("balance: got %d, %v, want 200", got, err)
	}
	if got, err := pay.Ask(once, node, "alice", deposit{100}); got != 200 || err != nil {
		t.Errorf("a repeat: got %d, %v, want the recorded reply 200", got, err)
	}
	until(t, "the reminder", func() bool { ok, err := done.Ask(t.Context(), node, "x", struct{}{}); return ok && err == nil })
}
