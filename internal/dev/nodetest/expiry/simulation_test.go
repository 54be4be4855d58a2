package expiry_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/internal/testkit/rig"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/pubsub"
	"github.com/holdfast-go/holdfast/sharding"
)

const (
	simulatedIdle  = 40 * time.Second
	simulatedCarts = 40
	// slowAppend is the longest time between the stamping of an event and its commit.
	slowAppend = 5 * time.Second
	// backwardFor is how long a clock is behind. Its events may expire that much too early.
	backwardFor = 3 * time.Second
)

// TestSimulation mixes expiry with commands, transactions, reminders, projections, followers, crashes, clock jumps
// and a move to another store. No entity expires early, no acknowledged command is lost, and no consumer misses an event.
func TestSimulation(t *testing.T) {
	slowtest.Long(t)
	setting := func(name string, otherwise uint64) uint64 {
		n, err := strconv.ParseUint(os.Getenv(name), 10, 64)
		if err != nil {
			return otherwise
		}
		return n
	}
	for i := range setting("HOLDFAST_TEST_RUNS", 1) {
		seed := setting("HOLDFAST_TEST_SEED", setting("HOLDFAST_TEST_DEFAULT_SEED", 1)) + i
		if !t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { simulate(t, seed) }) }) {
			t.Fatalf("to reproduce it, run: HOLDFAST_TEST_SEED=%d go test -run TestSimulation ./internal/dev/nodetest/expiry", seed)
		}
	}
}

// ledger knows every event that was ever committed, and checks each expiry as it happens.
type ledger struct {
	t *testing.T

	mu sync.Mutex
	// states has the state after each event of a cart, and written the true time of its last event.
	states  map[string][]cart
	written map[string]time.Time
	// stored counts the events of each command, and acknowledged has the number that its caller expects.
	stored, acknowledged map[string]int
	// handled has the last event of each projection and cart.
	handled          map[[2]string]uint64
	expiries, reuses int
}

func (l *ledger) commit(a *journal.Append) {
	if a.Stream.Type != "cart" || len(a.Events) == 0 {
		return
	}
	id, state := a.Stream.ID, cart{}
	if n := len(l.states[id]); n > 0 {
		state = l.states[id][n-1]
	}

	if a.Forget {
		l.checkExpiry(id, state)
		state = cart{}
	} else if state.Expired {
		l.reuses++
	}

	for _, stored := range a.Events {
		var e change
		if err := json.Unmarshal(stored.Payload, &e); err != nil {
			l.t.Error(err)
		}
		state = state.apply(e)
		l.states[id], l.written[id] = append(l.states[id], state), time.Now()
		l.stored[e.Token]++
	}
}

func (l *ledger) checkExpiry(id string, state cart) {
	l.expiries++
	if age := time.Since(l.written[id]); age < simulatedIdle-slowAppend-backwardFor || state.Ordered || state.RemindAt != 0 || state.Expired {
		l.t.Errorf("%s has expired after %v in the state %+v", id, age, state)
	}
	l.checkHandled(id)
}

func (l *ledger) checkHandled(id string) {
	for _, name := range []string{"view", "reaction"} {
		if got, want := l.handled[[2]string{name, id}], uint64(len(l.states[id])); got != want {
			l.t.Errorf("the %s has handled %d of the %d events of %s", name, got, want, id)
		}
	}
}

// consumer returns a handler that fails while broken reports true, and detects gaps.
func (l *ledger) consumer(name string, broken func() bool) func(projection.Envelope[change]) error {
	return func(e projection.Envelope[change]) error {
		if broken() {
			return errPlanned
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		key := [2]string{name, e.Entity}
		if e.Seq > l.handled[key]+1 {
			l.t.Errorf("the %s has received event %d of %s after %d", name, e.Seq, e.Entity, l.handled[key])
		}
		l.handled[key] = max(l.handled[key], e.Seq)
		return nil
	}
}

// recorded is a store that reports its commits to a ledger.
type recorded struct {
	*memory.Store

	l *ledger
}

func (s recorded) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	s.l.mu.Lock()
	defer s.l.mu.Unlock()
	results := s.Store.Append(ctx, batch)
	for i := range results {
		if results[i].Err == nil {
			s.l.commit(&batch[i])
		}
	}
	return results
}

func (s recorded) AppendAtomic(ctx context.Context, batch []journal.Append) error {
	s.l.mu.Lock()
	defer s.l.mu.Unlock()
	err := s.Store.AppendAtomic(ctx, batch)
	for i := 0; err == nil && i < len(batch); i++ {
		s.l.commit(&batch[i])
	}
	return err
}

type simulation struct {
	*ledger

	shop  *shop
	ids   []string
	rnd   *rand.Rand
	store *memory.Store
	c     *cluster
}

func simulate(t *testing.T, seed uint64) {
	t.Helper()
	l := &ledger{t: t, states: map[string][]cart{}, written: map[string]time.Time{}, stored: map[string]int{}, acknowledged: map[string]int{}, handled: map[[2]string]uint64{}}
	s := &simulation{ledger: l, shop: newShop(simulatedIdle, notOrdered).withReminders(), ids: names("cart", simulatedCarts), rnd: rand.New(rand.NewPCG(seed, 0)), store: memory.New()}
	s.shop.Shards, s.shop.SnapshotEvery = 7, 4
	began := time.Now()
	outage := func(from time.Duration) func() bool { // longer than the retention
		return func() bool { return time.Since(began) > from && time.Since(began) < from+simulatedIdle*3/2 }
	}
	entities := []sharding.Entity{
		s.shop, s.shop.view("view", l.consumer("view", outage(s.between(0, 3*time.Minute)))),
		s.shop.reaction("reaction", l.consumer("reaction", outage(s.between(0, 3*time.Minute)))),
	}
	s.c = startCluster(t, seed, recorded{s.store, l}, entities...)
	defer func() { s.c.Close() }()

	s.shop.add(t, s.c.node(0), s.ids...)
	target := memory.New()
	s.underLoad(func(ctx context.Context) {
		s.jump(5*time.Minute, 15*time.Second)
		s.c.Hurt(ctx, time.Minute)
		_, err := archive.Move(ctx, s.store, target, archive.MoveOptions{Live: true})
		check(t, err)
		s.c.Hurt(ctx, time.Minute)
	})
	s.c.Close()
	_, err := archive.Move(t.Context(), s.store, target, archive.MoveOptions{Options: archive.Options{Force: true}})
	check(t, err)
	s.store, s.c = target, startCluster(t, seed+1, recorded{target, l}, entities...)
	s.underLoad(func(ctx context.Context) {
		pass(s.between(0, 30*time.Second))
		s.jump(-time.Hour, backwardFor)
		s.c.Hurt(ctx, time.Minute)
		s.jump(3*time.Minute, 15*time.Second)
	})
	s.c.Heal()
	s.c.awaitLive(t)
	for deadline := time.Now().Add(15 * time.Minute); s.unexpired() != "" && time.Now().Before(deadline); {
		pass(5 * time.Second)
	}
	pass(10 * time.Second)
	s.checkEnd()
}

func (s *simulation) between(from, to time.Duration) time.Duration {
	return from + time.Duration(s.rnd.Int64N(int64(to-from)))
}

// jump shifts the clock of one node for a while.
func (s *simulation) jump(by, d time.Duration) {
	offset := &s.c.offsets[s.rnd.IntN(len(s.c.offsets))]
	offset.Store(int64(by))
	pass(d)
	offset.Store(0)
}

// underLoad runs clients and followers until f returns.
func (s *simulation) underLoad(f func(ctx context.Context)) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	for i := range 4 {
		rnd := rand.New(rand.NewPCG(s.rnd.Uint64(), 0))
		clients.Go(func() { s.follow(ctx, s.ids[i]) })
		clients.Go(func() {
			for rig.Sleep(ctx, time.Duration(rnd.Int64N(int64(10*time.Second)))) {
				s.send(ctx, rnd)
			}
		})
	}
	f(ctx)
}

// send retries one command or transaction until it succeeds or ctx is done.
func (s *simulation) send(ctx context.Context, rnd *rand.Rand) {
	e, first, kind := change{Add: 1, Token: fmt.Sprint(rnd.Uint64())}, rnd.IntN(len(s.ids)), rnd.IntN(40)
	switch {
	case kind == 0:
		e.Order = true
	case kind < 6:
		e.RemindAt = time.Now().Unix() + rnd.Int64N(80)
	}

	steps := []sharding.Step{s.shop.change.On(s.ids[first], e, nil), s.shop.change.On(s.ids[(first+1)%len(s.ids)], e, nil)}
	for ; ctx.Err() == nil; rig.Sleep(ctx, time.Second) {
		serving := s.c.Serving()
		if len(serving) == 0 {
			continue
		}
		n, events := serving[rnd.IntN(len(serving))].Node(), 1
		attempt, cancel := context.WithTimeout(sharding.CommandID(ctx, e.Token), 5*time.Second)
		var err error
		if kind >= 30 {
			events, err = 2, persistence.Transact(attempt, n, steps...)
		} else {
			_, err = s.shop.change.Ask(attempt, n, s.ids[first], e)
		}

		cancel()
		if err == nil {
			s.mu.Lock()
			s.acknowledged[e.Token] = events
			s.mu.Unlock()
			return
		}
	}
}

// follow keeps a copy of a cart, from notifications and from the journal, and compares it with the ledger.
func (s *simulation) follow(ctx context.Context, id string) {
	var have persistence.Result[cart]
	for ; ctx.Err() == nil; rig.Sleep(ctx, time.Second) {
		for e, err := range s.shop.Since(ctx, s.store, id, have.Seq) {
			if errors.Is(err, persistence.ErrForgotten) || (err == nil && have.Seq == 0 && e.Seq > 1) {
				have, _ = s.shop.Load(ctx, s.store, id) // after an error, the follower starts again
				break
			}
			if err == nil {
				have.State, have.Seq = have.State.apply(e.Event), e.Seq
			}
		}

		s.compare(id, have)
		if serving := s.c.Serving(); len(serving) > 0 {
			if sub, err := serving[0].Node().Follow("cart", id, pubsub.Options{}); err == nil {
				listening, cancel := context.WithTimeout(ctx, 20*time.Second)
				_ = sub.Each(listening, func(a persistence.Appended) { s.notify(id, &have, a) }) // returns at the timeout
				cancel()
				sub.Close()
			}
		}
	}
}

func (s *simulation) notify(id string, have *persistence.Result[cart], a persistence.Appended) {
	if a.First != have.Seq+1 {
		return
	}
	if a.Anew {
		have.State = cart{}
	}
	for _, stored := range a.Events {
		e, err := s.shop.Decoder()(journal.Recorded{Event: stored})
		if err != nil {
			s.t.Error(err)
		}
		have.State, have.Seq = have.State.apply(e), have.Seq+1
	}
	s.compare(id, *have)
}

func (s *simulation) compare(id string, have persistence.Result[cart]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if have.Seq > 0 && have.State != s.states[id][have.Seq-1] {
		s.t.Errorf("a follower of %s has %+v after event %d, want %+v", id, have.State, have.Seq, s.states[id][have.Seq-1])
	}
}

// unexpired returns a cart that still has to expire, or "".
func (s *simulation) unexpired() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, states := range s.states {
		if last := states[len(states)-1]; (!last.Expired && !last.Ordered) || last.RemindAt != 0 {
			return id
		}
	}
	return ""
}

func (s *simulation) checkEnd() {
	t := s.t
	if id := s.unexpired(); id != "" {
		t.Errorf("%s has not expired: %+v", id, s.c.node(0).Problems(t.Context()).Expiries)
	}
	got := map[string]cart{}
	for _, id := range s.ids {
		got[id] = ask(t, s.shop.read, s.c.node(0), id, struct{}{})
	}
	if report, err := archive.Verify(t.Context(), s.store); err != nil || len(report.Problems) > 0 {
		t.Errorf("Verify: got %+v, %v", report.Problems, err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for id, states := range s.states {
		s.checkHandled(id)
		if got[id] != states[len(states)-1] {
			t.Errorf("%s: got %+v, want %+v", id, got[id], states[len(states)-1])
		}
	}

	for token, want := range s.acknowledged {
		if s.stored[token] != want {
			t.Errorf("command %s has stored %d events, want %d", token, s.stored[token], want)
		}
	}

	t.Logf("%d commands, %d expiries, %d reuses of an ID", len(s.acknowledged), s.expiries, s.reuses)
	if len(s.acknowledged) < 20 || s.reuses == 0 {
		t.Error("too little has happened")
	}
}
