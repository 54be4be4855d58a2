package dynamodb

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/patienttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/record/bulk"
	"github.com/holdfast-go/holdfast/internal/record/mark"
	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

// The tests of moves between all stores are in this package, because they need its simulated table.

type storeKind struct {
	name string
	open func(t *testing.T) journal.Journal
}

var (
	fileKind = storeKind{"sqlite", func(t *testing.T) journal.Journal {
		s, err := sqlite.Open(t.Context(), sqlite.Config{Path: filepath.Join(t.TempDir(), "journal.db")})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = s.Close() })
		return s
	}}
	tableKind = storeKind{"dynamodb", func(t *testing.T) journal.Journal {
		f := newFake()
		f.on(nil, func(ctx context.Context, op string, _ any) error {
			if op == "DeleteItem" || op == "UpdateItem" {
				return burn(ctx)
			}
			return nil
		})
		return simulated{f.open(t, nil), f}
	}}
)

type simulated struct {
	*Store

	table *fake
}

// fuse cancels a move after a number of steps.
type fuse struct {
	left   atomic.Int64
	cancel func()
}

type fuseKey struct{}

func burn(ctx context.Context) error {
	if f, ok := ctx.Value(fuseKey{}).(*fuse); ok && f.left.Add(-1) < 0 {
		f.cancel()
	}
	return ctx.Err()
}

// mortal is a store with small pages, whose caller may be killed during any write.
type mortal struct{ journal.Journal }

func (m mortal) Unwrap() journal.Journal { return m.Journal }

func (m mortal) Bulk() bulk.Access {
	s, _ := journal.As[interface{ Bulk() bulk.Access }](m.Journal)
	a := s.Bulk()
	a.Store = m
	return a
}

func (m mortal) ListStreams(ctx context.Context, after journal.Cursor, _ int) (journal.StreamPage, error) {
	if _, items := m.Journal.(simulated); items {
		return m.Journal.ListStreams(ctx, after, 150)
	}
	return m.Journal.ListStreams(ctx, after, 15)
}

func (m mortal) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	first := m.Journal.Append(ctx, batch[:len(batch)/2])
	_ = burn(ctx) // the second half reports it
	return append(first, m.Journal.Append(ctx, batch[len(batch)/2:])...)
}

func (m mortal) SwapClaim(ctx context.Context, name string, old uint64, next journal.Claim) (journal.Claim, bool, error) {
	row, swapped, err := m.Journal.SwapClaim(ctx, name, old, next)
	return row, swapped, cmp.Or(err, burn(ctx))
}

// moveWithKills repeats a move until it succeeds, and returns the number of kills.
func moveWithKills(t *testing.T, rnd *rand.Rand, from, to journal.Journal, live bool) (kills int) {
	t.Helper()
	for ; ; kills++ {
		ctx, cancel := context.WithCancel(t.Context())
		f := &fuse{cancel: cancel}
		f.left.Store(rnd.Int64N(8 << kills))
		_, err := archive.Move(context.WithValue(ctx, fuseKey{}, f), mortal{from}, mortal{to}, archive.MoveOptions{Live: live})
		cancel()
		if err == nil {
			return kills
		}
		if f.left.Load() >= 0 {
			t.Fatalf("move, live: %v: %v", live, err)
		}
	}
}

// rawWriter writes every kind of append, including the kinds that entities write only after days.
type rawWriter struct {
	store journal.Journal
	rnd   *rand.Rand
	token journal.Token
	last  [6]uint64
}

func newRawWriter(t *testing.T, store journal.Journal, seed uint64) *rawWriter {
	t.Helper()
	token, err := store.Claim(t.Context(), journal.Shard{Type: "raw"}, 1, 1, "test")
	if err != nil {
		t.Fatal(err)
	}
	return &rawWriter{store: store, rnd: rand.New(rand.NewPCG(seed, 2)), token: token}
}

func (w *rawWriter) write(t *testing.T) {
	n := w.rnd.IntN(len(w.last))
	a := journal.Append{Stream: journal.Stream{Shard: journal.Shard{Type: "raw"}, ID: fmt.Sprint(n)}, Token: w.token, Expected: w.last[n]}
	text := fmt.Appendf(nil, "%016x", w.rnd.Uint64())
	a.Events = slices.Repeat([]journal.Event{{Type: "e", Version: 1, Payload: text}}, w.rnd.IntN(3)*n*n)
	if w.rnd.IntN(2) == 0 {
		a.Command = &journal.Command{ID: string(text), Reply: text}
	}

	switch snap := (&journal.Snapshot{Seq: a.Expected, Payload: text}); w.rnd.IntN(12) {
	case 0:
		a.Forget = true
	case 1:
		a.Forget, a.EraseReplies, a.Snapshot = true, true, snap
	case 2:
		snap.Seq++
		a.Forget, a.ForgetTo, a.Snapshot = true, a.Expected/2, snap
		a.Events = append(a.Events, journal.Event{Type: "e", Version: 1})
	}

	if a.Check() != nil {
		return
	}
	r := w.store.Append(t.Context(), []journal.Append{a})[0]
	w.last[n] = r.Seq
	if r.Err != nil {
		t.Error(r.Err)
	}
}

// movingBank is a service with commands, transactions, erasures, workflows and a reaction.
type movingBank struct {
	entities []sharding.Entity
	add      sharding.Method[int, int]
	name     sharding.Method[string, string]
	erase    sharding.Method[int, string]
	gifts    *workflow.Type[int, int]
	// While paused is set, the reaction fails, so that it has a backlog at the stop.
	paused atomic.Bool

	mu      sync.Mutex
	handled map[string]int
}

func newMovingBank() *movingBank {
	b := &movingBank{handled: map[string]int{}}
	accounts := persistence.NewType("account", func(balance int, e deposited) int { return balance + e.Amount })
	b.add = persistence.Handle(accounts, "add", func(_, n int) ([]deposited, error) { return []deposited{{n}}, nil }, func(n int) int { return n })
	people := persistence.NewType("person", func(_, name string) string { return name })
	b.name = persistence.Handle(people, "name", func(_, name string) ([]string, error) { return []string{name}, nil }, func(s string) string { return s })
	b.erase = persistence.Erase(people, "erase", func(string, int) ([]string, error) { return nil, nil }, func(s string) string { return s })
	b.gifts = workflow.New("gift", func(ctx context.Context, w *workflow.Run, n int) (int, error) {
		if _, err := b.add.Ask(ctx, w, "donor", -n); err != nil {
			return 0, err
		}
		if err := w.Sleep(ctx, time.Second); err != nil {
			return 0, err
		}
		return b.add.Ask(ctx, w, "gift-"+w.ID(), n)
	})
	accounts.Shards, people.Shards, b.gifts.Shards, accounts.SnapshotEvery = 4, 4, 4, 5
	mail := projection.React("mail", accounts, projection.FromNow(), func(_ context.Context, _ sharding.Router, e projection.Envelope[deposited]) error {
		if b.paused.Load() {
			return errors.New("paused")
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		b.handled[fmt.Sprint(e.Entity, "/", e.Seq)]++
		return nil
	})
	b.entities = []sharding.Entity{accounts, people, b.gifts, mail}
	return b
}

func (b *movingBank) start(t *testing.T, store journal.Journal) (*holdfast.Node, error) {
	node, err := holdfast.Start(t.Context(), holdfast.Config{
		Cluster: "bank", Entities: b.entities, Journal: store, Host: "127.0.0.1", ClusterPort: -1, ManagementPort: -1, Logger: slog.New(slog.DiscardHandler),
		Timing: patienttest.Timing(), Shutdown: patienttest.Shutdown(),
	})
	if err == nil {
		t.Cleanup(func() { _ = node.Shutdown(context.Background()) })
	}
	return node, err
}

// restartLater replaces the cluster with one whose generation is an hour newer, as if that time had passed.
func (b *movingBank) restartLater(t *testing.T, node *holdfast.Node, store journal.Journal) *holdfast.Node {
	t.Helper()
	stopErr := node.Shutdown(t.Context())
	row, err := store.ReadClaim(t.Context(), "bank")
	if err = cmp.Or(stopErr, err); err == nil {
		row.Generation += uint64(time.Hour.Milliseconds())
		_, _, err = store.SwapClaim(t.Context(), "bank", row.Version, row)
	}
	if err == nil {
		node, err = b.start(t, store)
	}
	if err != nil {
		t.Fatal(err)
	}
	return node
}

const (
	moveRounds = 4
	roundSteps = 8
	// eventsPerStep counts the events of accounts: one command, one transaction and one workflow.
	eventsPerStep = 5
)

// step creates a person, and erases one from two rounds earlier, whom the move has already copied.
func (b *movingBank) step(t *testing.T, node *holdfast.Node, rnd *rand.Rand, i int) {
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Limit(t))
	defer cancel()
	keyed := func(what string) context.Context { return sharding.CommandID(ctx, fmt.Sprint(what, i)) }
	n, name := rnd.IntN(20), "kept"
	if i < (moveRounds-2)*roundSteps {
		name = "secret"
	}

	_, addErr := b.add.Ask(keyed("add"), node, fmt.Sprint(n), 1)
	_, err := b.name.Ask(keyed("name"), node, fmt.Sprint(i), name)
	if old := i - 2*roundSteps; old >= 0 && err == nil {
		_, err = b.erase.Ask(ctx, node, fmt.Sprint(old), 0)
	}

	if err := errors.Join(addErr, err,
		persistence.Transact(keyed("transfer"), node, b.add.On(fmt.Sprint(n), -1, nil), b.add.On(fmt.Sprint(n+1), 1, nil)),
		b.gifts.Start(ctx, node, fmt.Sprint(i), 5),
	); err != nil {
		t.Errorf("step %d: %v", i, err)
	}
}

// awaitReaction waits until the reaction has stored its progress for a number of events.
func (b *movingBank) awaitReaction(t *testing.T, store journal.Journal, events int) {
	t.Helper()
	waittest.Nil(t, "the reaction", func() error {
		rows, err := projection.Idempotent(store).Rows(t.Context(), "mail", 1)
		stored := 0
		for _, row := range rows {
			stored += int(row.Events)
		}
		if stored < events {
			return fmt.Errorf("its positions cover %d of %d events", stored, events)
		}
		return err
	})
}

func (b *movingBank) distinct() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.handled)
}

// secrets counts the places at which a store has the name of an erased person.
func secrets(t *testing.T, s journal.Journal) (n int) {
	t.Helper()
	count := func(b []byte) { n += bytes.Count(b, []byte(`"secret"`)) }
	if s, ok := s.(simulated); ok { // includes data that reads would skip
		s.table.mu.Lock()
		defer s.table.mu.Unlock()
		for _, log := range s.table.logs {
			for _, item := range log {
				for _, v := range item {
					if v, ok := v.(*types.AttributeValueMemberB); ok {
						count(v.Value)
					}
				}
			}
		}
		return n
	}

	for i := range moveRounds * roundSteps {
		st := journal.Stream{Shard: journal.Shard{Type: "person"}, ID: fmt.Sprint(i)}
		page, readErr := s.Read(t.Context(), st, 0, 0)
		snap, _, snapErr := s.Snapshot(t.Context(), st)
		named, _, err := s.Command(t.Context(), st, fmt.Sprint("name", i))
		if err := errors.Join(readErr, snapErr, err); err != nil {
			t.Fatal(err)
		}
		count(slices.Concat(snap.Payload, named.Reply))
		for _, e := range page.Events {
			count(e.Payload)
		}
	}
	return n
}

// checkEqual compares a store with an offline copy of source, which is created by way of an archive.
func checkEqual(t *testing.T, s, source journal.Journal) archive.Counts {
	t.Helper()
	var text bytes.Buffer
	offline := memory.New()
	footer, exportErr := archive.Export(t.Context(), source, &text, archive.Options{})
	_, importErr := archive.Import(t.Context(), &text, offline, archive.Options{})
	got, gotErr := archive.Sums(t.Context(), s, time.Time{})
	want, wantErr := archive.Sums(t.Context(), offline, time.Time{})
	report, err := archive.Verify(t.Context(), s)
	if err := errors.Join(exportErr, importErr, gotErr, wantErr, err); err != nil {
		t.Fatal(err)
	}
	if d := archive.Compare(got, want); len(d) > 0 || len(report.Problems) > 0 {
		t.Errorf("got the differences %v and the problems %v, want none", d, report.Problems)
	}
	return footer.Counts
}

func TestMoveWhileServing(t *testing.T) {
	slowtest.Long(t)
	testMoves(t, [][2]storeKind{{fileKind, tableKind}, {tableKind, fileKind}, {fileKind, fileKind}, {tableKind, tableKind}})
}

func testMoves(t *testing.T, pairs [][2]storeKind) {
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	for i, pair := range pairs {
		t.Run(pair[0].name+" to "+pair[1].name, func(t *testing.T) {
			t.Parallel()
			t.Logf("SEED=%d", seed)
			testMove(t, 10*seed+uint64(i), pair[0].open(t), pair[1].open(t))
		})
	}
}

func testMove(t *testing.T, seed uint64, from, to journal.Journal) {
	b, raw, killer, kills := newMovingBank(), newRawWriter(t, from, seed), rand.New(rand.NewPCG(seed, 1)), 0
	node, err := b.start(t, from)
	if err != nil {
		t.Fatal(err)
	}

	for round := range moveRounds {
		if round == moveRounds-1 { // a stop may repeat an event that is in flight, even without a move
			b.awaitReaction(t, from, round*roundSteps*eventsPerStep)
			b.paused.Store(true)
			node = b.restartLater(t, node, from)
		}

		func() {
			var clients sync.WaitGroup
			defer clients.Wait()
			clients.Go(func() {
				for i := range roundSteps {
					b.step(t, node, raw.rnd, round*roundSteps+i)
					for range 4 {
						raw.write(t)
					}
				}
			})
			if round < moveRounds-1 {
				kills += moveWithKills(t, killer, from, to, true)
			}
		}()
	}

	if _, err := b.start(t, to); !errors.Is(err, mark.ErrIncomplete) || secrets(t, to) == 0 {
		t.Fatalf("the unfinished target: got %v and %d secrets, want ErrIncomplete and some", err, secrets(t, to))
	}
	if err := node.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}

	kills += moveWithKills(t, killer, from, to, false)
	if n := secrets(t, to); n > 0 || kills == 0 {
		t.Errorf("got %d erased names in the target after %d kills, want no names and some kills", n, kills)
	}
	want := checkEqual(t, to, from)
	if r, err := archive.Move(t.Context(), from, to, archive.MoveOptions{}); err != nil || r.Counts != want {
		t.Errorf("repeating the finished move: got %v, %v, want %v", r.Counts, err, want)
	}

	t.Logf("moved %v with %d kills", want, kills)
	if _, err := b.start(t, from); !errors.Is(err, archive.ErrMoved) {
		t.Errorf("a node on the source: got %v, want ErrMoved", err)
	}

	b.paused.Store(false)
	if node, err = b.start(t, to); err != nil {
		t.Fatal(err)
	}
	const steps = moveRounds * roundSteps
	for i := range steps {
		if got, err := b.gifts.Wait(t.Context(), node, fmt.Sprint(i)); got != 5 || err != nil {
			t.Errorf("gift %d: got %d, %v, want 5", i, got, err)
		}
	}

	waittest.Until(t, "all events are handled", func() bool { return b.distinct() >= steps*eventsPerStep })
	if err := node.Shutdown(t.Context()); err != nil || b.distinct() != steps*eventsPerStep {
		t.Errorf("got %d events, %v, want %d", b.distinct(), err, steps*eventsPerStep)
	}
	for event, n := range b.handled {
		if n != 1 {
			t.Errorf("the reaction has handled %s %d times, want once", event, n)
		}
	}
}

// Without a cluster, many more histories and kills fit into the time of a test.
func TestMoveOfRandomAppends(t *testing.T) {
	slowtest.Skip(t)
	for seed := range uint64(slowtest.Size(2, 12)) {
		from, to := journal.Journal(memory.New()), tableKind.open(t)
		if seed%3 == 0 {
			from, to = to, from
		}
		w, killer := newRawWriter(t, from, seed), rand.New(rand.NewPCG(seed, 1))
		for pass := range 6 {
			for range 15 {
				w.write(t)
			}
			moveWithKills(t, killer, from, to, pass < 5)
		}
		checkEqual(t, to, from)
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

type deposited struct{ Amount int }
