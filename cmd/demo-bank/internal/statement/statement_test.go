package statement_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/statement"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

func within(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	t.Cleanup(cancel)
	return ctx
}

// start starts a bank on one node; open makes its view.
func start(t *testing.T, store journal.Journal, open func(accounts *bank.Accounts) (*statement.Store, error)) *bank.Ledger {
	t.Helper()
	accounts := bank.NewAccounts()
	view, err := open(accounts)
	if err != nil {
		t.Fatal(err)
	}

	node, err := holdfast.Start(within(t), holdfast.Config{
		Cluster: "bank", Entities: []sharding.Entity{accounts.Type, view.Entity}, Journal: store,
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Bootstrap: bootstrap.Settings{StableMargin: time.Millisecond},
		ProbeInterval: 10 * time.Millisecond, DrainIdle: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		if err := errors.Join(node.Shutdown(context.Background()), view.Close()); err != nil {
			t.Error(err)
		}
	})
	return &bank.Ledger{Client: accounts.Client(node), Journal: store, View: view}
}

// kind pairs a view with its journal.
type kind struct {
	journal journal.Journal
	open    func(*bank.Accounts) (*statement.Store, error)
}

// views returns the views that need no server. The build tag dynamodb adds the DynamoDB view.
func views(t *testing.T) map[string]kind {
	t.Helper()
	path := t.TempDir() + "/a #?%20b.sqlite"
	all := map[string]kind{
		"memory": {memory.New(), func(a *bank.Accounts) (*statement.Store, error) { return statement.InMemory(a.Type), nil }},
		"SQLite": {memory.New(), func(a *bank.Accounts) (*statement.Store, error) {
			return statement.InFile(t.Context(), a.Type, statement.FileBeside(path))
		}},
	}
	maps.Copy(all, onServices(t))
	return all
}

// all reads a statement page by page.
func all(t *testing.T, l *bank.Ledger, account string, consistent bool) []bank.Line {
	t.Helper()
	var lines []bank.Line
	after := uint64(0)
	for {
		p, err := l.Statement(within(t), "tenant-a", account, after, 7, consistent)
		if err != nil {
			t.Fatal(err)
		}
		if p.Consistent != consistent {
			t.Fatalf("consistent: got %v, want %v", p.Consistent, consistent)
		}
		for _, line := range p.Lines {
			line.Time = line.Time.UTC().Truncate(time.Millisecond)
			lines = append(lines, line)
			after = line.Sequence
		}
		if !p.More {
			return lines
		}
	}
}

// follow waits until the view has everything.
func follow(t *testing.T, l *bank.Ledger, account string) {
	t.Helper()
	ctx := within(t)
	for {
		p, err := l.Statement(ctx, "tenant-a", account, 0, 1, false)
		if err != nil {
			t.Fatal(err)
		}
		if p.Sequence > 0 && p.Seen == p.Sequence {
			return
		}
	}
}

func TestViewMatchesHistory(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for name, v := range views(t) {
		t.Run(name, func(t *testing.T) {
			l := start(t, v.journal, v.open)
			random := rand.New(rand.NewPCG(3, 4))
			for i := range 60 {
				account, key := fmt.Sprint("acc-", random.IntN(3)), fmt.Sprint("k", i)
				var err error
				kind := random.IntN(4)
				if i < 3 { // each account has something
					account, kind = fmt.Sprint("acc-", i), 3
				}

				switch kind {
				case 0:
					_, err = l.Withdraw(within(t), "tenant-a", account, key, 3)
				case 1:
					_, err = l.Comment(within(t), "tenant-a", account, fmt.Sprint("k", random.IntN(i+1)), fmt.Sprint("comment ", i))
				case 2:
					_, err = l.Refund(within(t), "tenant-a", account, key, fmt.Sprint("k", random.IntN(i+1)), 1)
				default:
					_, err = l.Deposit(within(t), "tenant-a", account, key, int64(i+1))
				}

				if _, refused := sharding.AsRefusal(err); err != nil && !refused {
					t.Fatal(err)
				}
			}

			for i := range 3 {
				account := fmt.Sprint("acc-", i)
				follow(t, l, account)
				want, got := all(t, l, account, true), all(t, l, account, false)
				if len(want) == 0 || !reflect.DeepEqual(got, want) {
					t.Errorf("%s: view\n%+v\nhistory\n%+v", account, got, want)
				}

				for _, line := range want {
					found, err := l.Find(within(t), "tenant-a", account, line.ID)
					found.Time = found.Time.UTC().Truncate(time.Millisecond)
					if err != nil || !reflect.DeepEqual(found, line) {
						t.Errorf("transaction %s: got %+v, %v, want %+v", line.ID, found, err, line)
					}
					found, seen, err := l.View.Find(within(t), bank.EntityID("tenant-a", account), line.ID)
					if err != nil || seen == 0 || found.Sequence != line.Sequence || found.Comment != line.Comment {
						t.Errorf("transaction %s in the view: got %+v, %d, %v, want %+v", line.ID, found, seen, err, line)
					}
				}
			}
		})
	}
}

func TestTwoAccountsMayUseTheSameTransactionID(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for name, v := range views(t) {
		t.Run(name, func(t *testing.T) {
			l := start(t, v.journal, v.open)
			for i, no := range []string{"1", "2"} {
				if _, err := l.Deposit(within(t), "tenant-a", no, "same", int64(10*(i+1))); err != nil {
					t.Fatal(err)
				}
				if _, err := l.Comment(within(t), "tenant-a", no, "same", "of account "+no); err != nil {
					t.Fatal(err)
				}
			}

			for i, no := range []string{"1", "2"} {
				follow(t, l, no)
				lines := all(t, l, no, false)
				if len(lines) != 1 || lines[0].Amount != int64(10*(i+1)) || lines[0].Comment != "of account "+no {
					t.Errorf("account %s: got %+v, want its own line with its own comment", no, lines)
				}
			}
		})
	}
}

// frozen is a view that never advances.
type frozen struct{ bank.View }

func (frozen) Lines(context.Context, string, uint64, int) ([]bank.Line, uint64, error) {
	return nil, 0, nil
}

func (frozen) Find(context.Context, string, string) (bank.Line, uint64, error) {
	return bank.Line{}, 0, nil
}

// A view that is behind reports its lag, and no request waits for it.
func TestLaggingViewDoesNotBlock(t *testing.T) {
	t.Parallel()
	l := start(t, memory.New(), func(a *bank.Accounts) (*statement.Store, error) { return statement.InMemory(a.Type), nil })
	l.View = frozen{}
	if _, err := l.Deposit(within(t), "tenant-a", "1", "k", 5); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Comment(within(t), "tenant-a", "1", "k", "at once"); err != nil {
		t.Errorf("a comment on what the view does not have: %v", err)
	}

	p, err := l.Statement(within(t), "tenant-a", "1", 0, 10, false)
	if err != nil || p.Seen != 0 || p.Sequence != 2 || len(p.Lines) != 0 {
		t.Errorf("got %+v, %v, want no line and that 2 events are missing", p, err)
	}
	if lines := all(t, l, "1", true); len(lines) != 1 || lines[0].Comment != "at once" {
		t.Errorf("consistent: got %+v, want the line with its comment", lines)
	}
}

func TestFileBeside(t *testing.T) {
	t.Parallel()
	got := []string{statement.FileBeside("/d/bank.sqlite"), statement.FileBeside("bank.db"), statement.FileBeside("/d/bank")}
	if want := []string{"/d/bank-statements.sqlite", "bank-statements.db", "/d/bank-statements"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
