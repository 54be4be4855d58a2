package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// newService returns a service whose wallet wN has the balance N.
func newService(t *testing.T, rows int) (context.Context, Service, *memory.Store) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	t.Cleanup(cancel)
	db, err := openTable(ctx, filepath.Join(t.TempDir(), "legacy.db"), rows)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = db.Close() })
	store := memory.New()
	node, err := holdfast.Start(ctx, holdfast.Config{
		Cluster: "wallets", Entities: []sharding.Entity{wallets}, Journal: store,
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Shutdown(context.Background()) })
	return ctx, Service{db, node}, store
}

// interrupting is a router that calls stop instead of returning the result of its nth call.
type interrupting struct {
	sharding.Router

	n     int32
	calls atomic.Int32
	// before selects whether the nth call is lost before or after it has run.
	before bool
	stop   func()
}

func (r *interrupting) RouteAsk(ctx context.Context, entityType, id string, m *sharding.MethodDef, request any) (any, error) {
	if r.calls.Add(1) != r.n {
		return r.Router.RouteAsk(ctx, entityType, id, m, request)
	}
	if !r.before {
		_, _ = r.Router.RouteAsk(ctx, entityType, id, m, request)
	}
	r.stop()
	return nil, context.Canceled
}

// No deposit is lost or repeated, although the import is interrupted at both stages of a move.
func TestImportResumesUnderTraffic(t *testing.T) {
	const rows, clients = pageSize + 50, 2
	ctx, s, store := newService(t, rows)
	var traffic sync.WaitGroup
	for range clients {
		traffic.Go(func() {
			for i := 1; i <= rows; i++ {
				if balance, err := s.Deposit(ctx, fmt.Sprint("w", i), 1000); err != nil || balance < int64(i+1000) {
					t.Errorf("w%d: got %d, %v; want at least %d", i, balance, err, i+1000)
				}
			}
		})
	}

	for _, before := range []bool{true, false} {
		attempt, stop := context.WithCancel(ctx)
		err := Service{s.DB, &interrupting{Router: s.Node, n: 10, before: before, stop: stop}}.Import(attempt, io.Discard)
		stop()
		if err == nil {
			t.Error("the interrupted import succeeded")
		}
	}

	var out strings.Builder
	err := s.Import(ctx, &out)
	traffic.Wait()
	if err != nil || strings.HasPrefix(out.String(), "0 of") || !strings.HasSuffix(out.String(), "250 of 250 rows (100%)\n") {
		t.Errorf("got %v and\n%s\nwant an import that resumes and completes", err, &out)
	}

	for i := 1; i <= rows; i++ {
		got, err := wallets.Load(ctx, store, fmt.Sprint("w", i))
		if want := int64(i + 1000*clients); err != nil || got.State.Balance != want {
			t.Errorf("w%d: got %+v, %v; want the balance %d", i, got.State, err, want)
		}
	}
}

func TestImportSkipsRejectedRow(t *testing.T) {
	ctx, s, _ := newService(t, 3)
	if _, err := s.Deposit(ctx, "w2", -10); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := s.Import(ctx, &out); err == nil || !strings.Contains(out.String(), `skipped "w2"`) || !strings.Contains(out.String(), "2 of 3 rows") {
		t.Errorf("got %v and\n%s\nwant w2 to be skipped", err, &out)
	}
	if _, err := s.Deposit(ctx, "w2", 1); !errors.Is(err, errNegative) {
		t.Errorf("deposit to a frozen row: got %v, want %v", err, errNegative)
	}
	if _, err := s.DB.ExecContext(ctx, `UPDATE wallets SET balance = 0 WHERE id = 'w2'`); err != nil {
		t.Fatal(err)
	}
	if err := s.Import(ctx, io.Discard); err != nil {
		t.Errorf("after correcting the row: %v", err)
	}
}

func TestDepositRetriedAcrossMove(t *testing.T) {
	ctx, s, _ := newService(t, 1)
	command := sharding.CommandID(ctx, "deposit")
	for attempt := range 3 {
		if attempt == 2 {
			if err := s.Move(ctx, "w1"); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := s.Deposit(command, "w1", 100); got != 101 || err != nil {
			t.Errorf("attempt %d: got %d, %v; want 101", attempt, got, err)
		}
	}

	if _, err := s.Deposit(command, "w1", 5); sharding.CodeOf(err) != sharding.CommandReused {
		t.Errorf("another amount: got %v, want a reused command ID", err)
	}
	if got, err := s.Deposit(ctx, "w1", 1); got != 102 || err != nil {
		t.Errorf("got %d, %v; want 102", got, err)
	}
}

func TestAdoptKeepsLaterChanges(t *testing.T) {
	w := Wallet{Imported: true, Balance: 12}
	if got, err := w.Adopt(5); got != w || err != nil {
		t.Errorf("got %+v, %v; want %+v", got, err, w)
	}
}
