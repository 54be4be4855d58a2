package nodetest_test

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/coordinatedshutdown"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// Staging was given production's store: it does not start, and production does not
// notice.
func TestTypesOfAnotherClusterAreRejected(t *testing.T) {
	t.Parallel()
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		store, b := memory.New(), newBank()
		production := startCluster(t, l, 1, b, store)[0]
		if _, err := b.deposit.Ask(within(t, 10*time.Second), production, "a", deposit{1}); err != nil {
			t.Fatal(err)
		}

		before, err := store.ListRows(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		memories := sharding.NewType[int]("remembered")
		memories.Remember = true
		_, err = holdfast.Start(l.On(within(t, 30*time.Second)), holdfast.Config{
			Cluster: "staging", Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
			Entities: []sharding.Entity{newBank().accounts, memories}, Logger: testLogger("staging"),
		})
		start, ok := errors.AsType[*holdfast.StartError](err)
		if !ok || start.Reason != coordinatedshutdown.Incompatible {
			t.Fatalf("got %v, want a StartError that no restart mends", err)
		}

		foreign, ok := errors.AsType[*journal.ForeignError](err)
		if !ok || foreign.Type != "account" || !strings.Contains(err.Error(), "rename-cluster "+foreign.Owners[0]+" staging") {
			t.Errorf("got %v, want the type, its cluster and the remedy", err)
		}
		if after, err := store.ListRows(t.Context()); err != nil || len(after) != len(before) {
			t.Errorf("got rows %q, %v, want those of before, %q", after, err, before)
		}
		if got, err := b.deposit.Ask(within(t, 10*time.Second), production, "a", deposit{1}); err != nil || got != 2 {
			t.Errorf("production: got %d, %v, want 2", got, err)
		}
	})
}

func TestPossibleTypeRenameIsLogged(t *testing.T) {
	slowtest.Skip(t)
	memnet.Run(t, func(t *testing.T, l *memnet.LAN) {
		store := memory.New()
		// start runs a program with some types, has an event in each, and returns its warnings.
		start := func(names ...string) string {
			t.Helper()
			var log bytes.Buffer
			cfg := holdfast.Config{
				Cluster: "bank", Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1,
				Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})),
				// Otherwise the node would not start, because the types resemble each other.
				AcceptChanges: []string{"account/type:acount=account"},
			}
			var add []sharding.Method[int, int]
			for _, name := range names {
				typ := persistence.NewType(name, func(n, by int) int { return n + by })
				add = append(add, persistence.Handle(typ, "add", func(_, by int) ([]int, error) { return []int{by}, nil }, func(n int) int { return n }))
				cfg.Entities = append(cfg.Entities, typ)
			}

			n, err := holdfast.Start(l.On(within(t, 30*time.Second)), cfg)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range add {
				if _, err := m.Ask(within(t, 10*time.Second), n, "a", 1); err != nil {
					t.Fatal(err)
				}
			}

			if err := n.Shutdown(within(t, 30*time.Second)); err != nil {
				t.Fatal(err)
			}
			return log.String()
		}
		const said = "set Formerly"
		if got := start("acount", "order"); strings.Contains(got, said) {
			t.Errorf("an empty store: got %q", got)
		}
		if got := start("account", "order"); !strings.Contains(got, said) || !strings.Contains(got, "without_events=[account] not_in_program=[acount]") {
			t.Errorf("a type without its events: got %q, want both names and the remedy", got)
		}
		if got := start("order"); strings.Contains(got, said) {
			t.Errorf("a type that was removed: got %q", got)
		}
	})
}
