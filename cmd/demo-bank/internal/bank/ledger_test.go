package bank_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/legacy"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/node/environment"
	"github.com/holdfast-go/holdfast/internal/testkit/memnet"
	"github.com/holdfast-go/holdfast/internal/testkit/remotetest"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

// rig is a bank on one node.
type rig struct {
	*bank.Ledger

	store       journal.Journal
	remittances *bank.Remittances
	saga        *seeded
	node        *holdfast.Node
}

// newRig starts a bank on a store. Its network is simulated, so that it also works on virtual time.
func newRig(t *testing.T, store journal.Journal, cfg bank.RemitConfig) *rig {
	t.Helper()
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	accounts := bank.NewAccounts()
	r := &rig{store: store, Ledger: &bank.Ledger{Client: accounts.Client(nil), Journal: store}}
	r.saga = &seeded{legacy.New(cfg, r.Ledger), r.Ledger, func() bool { return false }}
	var err error
	if r.remittances, err = bank.NewRemittances(cfg, r.Ledger, r.saga); err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()
	host := memnet.NewHost(remotetest.NewNetwork(1))
	r.node, err = holdfast.Start(environment.With(ctx, host.Dependencies()), holdfast.Config{
		Cluster: "bank", Entities: append(r.remittances.Entities(), sharding.Entity(accounts.Type)), Journal: store,
		Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Bootstrap: bootstrap.Settings{StableMargin: time.Millisecond},
		ProbeInterval: 10 * time.Millisecond, DrainIdle: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
		Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(r.stop)
	r.Router = r.node
	return r
}

func (r *rig) stop() { _ = r.node.Shutdown(context.Background()) }

func within(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	t.Cleanup(cancel)
	return ctx
}

// have deposits money.
func (r *rig) have(t *testing.T, account string, amount int64) {
	t.Helper()
	for n := 0; amount > 0; n++ {
		part := min(amount, bank.MaxAmount)
		if _, err := r.Deposit(within(t), "tenant-a", account, fmt.Sprintf("have-%s-%d", account, n), part); err != nil {
			t.Fatal(err)
		}
		amount -= part
	}
}

func (r *rig) balances(t *testing.T, accounts ...string) []int64 {
	t.Helper()
	var out []int64
	for _, no := range accounts {
		s, err := r.Balance(within(t), "tenant-a", no)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, s.Balance)
	}
	return out
}

// A refund may exceed the balance limit, and happens only once for each withdrawal.
func TestRefundOncePerWithdrawal(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	r := newRig(t, memory.New(), bank.RemitConfig{})
	r.have(t, "1", 100)
	if _, err := r.Withdraw(within(t), "tenant-a", "1", "w1", 60); err != nil {
		t.Fatal(err)
	}

	r.have(t, "1", 0)
	if _, err := r.Deposit(within(t), "tenant-a", "1", "fill", bank.MaxBalance-40); err != nil {
		t.Fatal(err)
	}
	s, err := r.Refund(within(t), "tenant-a", "1", "r1", "w1", 50)
	if err != nil || s.Balance != bank.MaxBalance+50 {
		t.Errorf("refund: got %+v, %v, want a balance of %d", s, err, bank.MaxBalance+50)
	}

	again, err := r.Refund(within(t), "tenant-a", "1", "r1", "w1", 50)
	if err != nil || again != s {
		t.Errorf("repeat: got %+v, %v, want the first reply, %+v", again, err, s)
	}
	for name, tt := range map[string]struct {
		key, of string
		amount  int64
		want    error
	}{
		"once more":          {"r2", "w1", 10, bank.ErrRefunded},
		"more than was":      {"r3", "w1", 61, bank.ErrRefundExceeds},
		"of a deposit":       {"r4", "fill", 1, bank.ErrNotWithdrawal},
		"of nothing":         {"r5", "none", 1, bank.ErrNoTransaction},
		"of another account": {"r6", "w2", 1, bank.ErrNoTransaction},
	} {
		if _, err := r.Refund(within(t), "tenant-a", "1", tt.key, tt.of, tt.amount); !errors.Is(err, tt.want) || sharding.MayHaveRun(err) {
			t.Errorf("%s: got %v, want %v", name, err, tt.want)
		}
	}
}

func TestStatementOrderAndPaging(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	r := newRig(t, memory.New(), bank.RemitConfig{})
	for i := range 25 {
		if _, err := r.Deposit(within(t), "tenant-a", "1", fmt.Sprintf("k%d", i), int64(i+1)); err != nil {
			t.Fatal(err)
		}
		if i%5 == 0 { // takes a number too, and no line
			if _, err := r.Comment(within(t), "tenant-a", "1", fmt.Sprintf("k%d", i), fmt.Sprintf("comment %d", i)); err != nil {
				t.Fatal(err)
			}
		}
	}

	var lines []bank.Line
	after := uint64(0)
	for more := true; more; {
		p, err := r.Statement(within(t), "tenant-a", "1", after, 7, true)
		if err != nil || len(p.Lines) == 0 || len(p.Lines) > 7 {
			t.Fatalf("got %+v, %v", p, err)
		}
		lines, more, after = append(lines, p.Lines...), p.More, p.Lines[len(p.Lines)-1].Sequence
	}

	sum := int64(0)
	for i, l := range lines {
		sum += l.Amount
		want := ""
		if i%5 == 0 {
			want = fmt.Sprintf("comment %d", i)
		}
		if l.ID != fmt.Sprintf("k%d", i) || l.Balance != sum || l.Comment != want || (i > 0 && l.Sequence <= lines[i-1].Sequence) {
			t.Errorf("line %d: got %+v, want k%d with balance %d and comment %q", i, l, i, sum, want)
		}
	}

	if len(lines) != 25 {
		t.Errorf("got %d lines, want 25", len(lines))
	}
}

// seen is a lagging view with millisecond timestamps.
type seen struct {
	bank.View

	lines []bank.Line
	last  uint64
}

func (s seen) Lines(_ context.Context, _ string, after uint64, limit int) ([]bank.Line, uint64, error) {
	var out []bank.Line
	for _, l := range s.lines {
		if l.Sequence > after && len(out) < limit {
			l.Time = l.Time.Truncate(time.Millisecond)
			out = append(out, l)
		}
	}
	return out, s.last, nil
}

// reads returns short pages and counts the events that are read.
type reads struct {
	journal.Streams

	events int
}

func (r *reads) Read(ctx context.Context, s journal.Stream, after uint64, _ int) (journal.Page, error) {
	p, err := r.Streams.Read(ctx, s, after, 10)
	r.events += len(p.Events)
	return p, err
}

// A consistent statement reads only its own page and the events that the view lacks.
func TestConsistentStatementLimitsHistoryReads(t *testing.T) {
	slowtest.Long(t)
	t.Parallel()
	r := newRig(t, memory.New(), bank.RemitConfig{})
	post := func(from, to int) {
		t.Helper()
		for i := from; i < to; i++ {
			if _, err := r.Deposit(within(t), "tenant-a", "1", fmt.Sprint("k", i), 1); err != nil {
				t.Fatal(err)
			}
		}
	}
	page := func(after uint64, limit int) bank.Page {
		t.Helper()
		p, err := r.Statement(within(t), "tenant-a", "1", after, limit, true)
		if err != nil || !p.Consistent {
			t.Fatalf("got %+v, %v, want a consistent page", p, err)
		}
		return p
	}
	post(0, 200)
	if _, err := r.Comment(within(t), "tenant-a", "1", "k4", "early"); err != nil {
		t.Fatal(err)
	}

	all := page(0, 300)
	view := seen{lines: all.Lines, last: all.Seen}
	post(200, 205)
	if _, err := r.Comment(within(t), "tenant-a", "1", "k3", "late"); err != nil {
		t.Fatal(err)
	}

	noted := &reads{Streams: r.store}
	r.Journal = noted
	for _, tt := range []struct {
		after uint64
		limit int
	}{{0, 300}, {0, 5}, {3, 1}, {198, 4}, {202, 10}, {210, 10}} {
		r.View = nil
		want := page(tt.after, tt.limit)
		r.View, noted.events = view, 0
		if got := page(tt.after, tt.limit); !reflect.DeepEqual(got, want) {
			t.Errorf("after %d, %d lines: got %+v, want %+v", tt.after, tt.limit, got, want)
		}
		if most := tt.limit + 20; noted.events > most {
			t.Errorf("after %d, %d lines: %d events were read, want at most %d", tt.after, tt.limit, noted.events, most)
		}
	}
}
