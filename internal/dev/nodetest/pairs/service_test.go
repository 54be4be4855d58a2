//go:build pairs

package pairs

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/projection"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/daemon"
	"github.com/holdfast-go/holdfast/workflow"
)

const (
	shards         = 5 // one for each node of the largest cluster
	attemptTimeout = 3 * time.Second
	ringAfter      = 3 * time.Second
	payoutSleeps   = time.Second
)

type alarm struct {
	Due   int64 `json:"due"` // in Unix milliseconds
	Rings int   `json:"rings"`
}

// service is the program under test, with its clients.
type service struct {
	p        *platform
	rec      *record
	entities []sharding.Entity

	add, note, enter sharding.Method[int, int]
	balance, total   sharding.Method[struct{}, int]
	set, look        sharding.Method[struct{}, alarm]
	payouts          *workflow.Type[int, int]

	mu       sync.Mutex
	keys     map[string]bool // that the payment provider has seen
	fence    [2]uint64       // the newest assignment of the singleton
	beats    int
	exposed  [shards]bool // an event has hit the room's node
	deposits [shards]int

	alarms, workflows int // how many were started
}

func sum(total, n int) int                     { return total + n }
func emit(_, n int) ([]int, error)             { return []int{n}, nil }
func same(n int) int                           { return n }
func read[S any](s S, _ struct{}) (S, error)   { return s, nil }
func idOf(prefix string, i int) string         { return fmt.Sprint(prefix, "-", i) }
func keyOf(account string, balance int) string { return fmt.Sprint(account, "/", balance) }

// inShard returns an ID in a given shard.
func inShard(prefix string, shard int) string {
	for i := 0; ; i++ {
		if id := idOf(prefix, i); sharding.ShardOf(id, shards) == shard {
			return id
		}
	}
}

func newService(p *platform, rec *record) *service {
	s := &service{p: p, rec: rec, keys: map[string]bool{}}

	accounts, ledgers := persistence.NewType("account", sum), persistence.NewType("ledger", sum)
	accounts.Shards, ledgers.Shards = shards, 1
	s.add, s.balance = persistence.Handle(accounts, "add", emit, same), persistence.Query(accounts, "balance", read[int])
	s.note, s.total = persistence.Handle(ledgers, "note", emit, same), persistence.Query(ledgers, "total", read[int])

	audited := inShard("customer", 0)
	audit := projection.React("audit", accounts, projection.From(time.Time{}), func(ctx context.Context, r sharding.Router, e projection.Envelope[int]) error {
		if e.Entity == audited {
			if _, err := s.note.Ask(ctx, r, "main", e.Event); err != nil {
				return err
			}
		}
		rec.finishOnce("reaction", keyOf(e.Entity, int(e.Seq)))
		return nil
	})

	alarms := persistence.NewType("alarm", func(a, e alarm) alarm { return alarm{e.Due, a.Rings + e.Rings} })
	alarms.Shards = 2
	s.look = persistence.Query(alarms, "look", read[alarm])
	s.set = persistence.HandlePure(alarms, "set", func(r persistence.Result[alarm], _ struct{}) ([]alarm, error) {
		return []alarm{{Due: r.Now.Add(ringAfter).UnixMilli()}}, nil
	}, func(r persistence.Result[alarm]) alarm { return r.State })
	persistence.Remind(alarms, func(a alarm) []persistence.Reminder {
		if a.Due == 0 {
			return nil
		}
		return []persistence.Reminder{{Name: "ring", Due: time.UnixMilli(a.Due)}}
	}, func(_ context.Context, r persistence.Result[alarm], _ persistence.Reminder) ([]alarm, error) {
		rec.finish("reminder", r.ID)
		return []alarm{{Rings: 1}}, nil
	})

	s.payouts = workflow.New("payout", s.payout)
	s.payouts.Shards = 2

	rooms := sharding.NewType[int]("room")
	rooms.Shards, rooms.Handoff, rooms.PassivateAfter = shards, sharding.HandoffTransfer, -1
	s.enter = sharding.Handle(rooms, "enter", func(guests *int, n int) (int, error) { *guests += n; return *guests, nil })

	singleton := daemon.Singleton(daemon.Config{Name: "heart", Run: s.beat, CheckEvery: 250 * time.Millisecond})
	s.entities = []sharding.Entity{accounts, ledgers, audit, alarms, s.payouts, rooms, singleton}
	return s
}

func (s *service) payout(ctx context.Context, w *workflow.Run, i int) (int, error) {
	if _, err := s.add.Ask(ctx, w, "payer", -1); err != nil {
		return 0, err
	}
	if _, err := workflow.Step(ctx, w, "send", func(ctx context.Context) (bool, error) {
		s.mu.Lock()
		s.keys[sharding.Key(ctx)] = true
		s.mu.Unlock()
		wait.Sleep(ctx, 200*time.Millisecond)
		return true, ctx.Err()
	}); err != nil {
		return 0, err
	}
	if err := w.Sleep(ctx, payoutSleeps); err != nil {
		return 0, err
	}
	if _, err := s.add.Ask(ctx, w, "payee", 1); err != nil {
		return 0, err
	}
	s.rec.finishOnce("workflow", idOf("payout", i))
	return i, nil
}

// beat is the singleton. Each beat expects the next one.
func (s *service) beat(ctx context.Context, p daemon.Process) error {
	const every = 500 * time.Millisecond
	for ok := true; ok; ok = wait.Sleep(ctx, every) {
		if !p.Valid() {
			continue
		}
		s.mu.Lock()
		if p.Generation < s.fence[0] || (p.Generation == s.fence[0] && p.Epoch < s.fence[1]) {
			s.rec.wrong("the singleton on %s ran after its successor", p.Node)
		}
		s.fence = [2]uint64{p.Generation, p.Epoch}
		s.rec.finish("singleton", fmt.Sprint(s.beats))
		s.beats++
		s.rec.expect("singleton", fmt.Sprint(s.beats), time.Now().Add(every))
		s.mu.Unlock()
	}
	return nil
}

// retry repeats a call through the load balancer until it succeeds. It returns false if the cell times out first.
func (s *service) retry(kind, id string, call func(ctx context.Context, n *holdfast.Node) error) bool {
	s.rec.expect(kind, id, time.Now())
	for s.rec.elapsed() < giveUpAfter {
		if n := s.p.entry(); n != nil {
			ctx, cancel := context.WithTimeout(s.p.ctx, attemptTimeout)
			err := call(ctx, n)
			cancel()
			if err == nil {
				s.rec.finish(kind, id)
				return true
			}
			s.rec.failedAttempt(kind, id, err)
		}
		time.Sleep(tick)
	}
	return false
}

// traffic runs the clients until ctx is done, and returns when their last calls have succeeded.
func (s *service) traffic(ctx context.Context) {
	var wg sync.WaitGroup
	clients := 0
	client := func(every time.Duration, step func(i int) bool) {
		clients++
		delay := time.Duration(clients) * 170 * time.Millisecond % every
		wg.Go(func() {
			for i := 0; wait.Sleep(ctx, delay) && step(i); i++ {
				delay = every
			}
		})
	}

	for shard := range shards {
		account, room, guests := inShard("customer", shard), inShard("room", shard), 0
		client(time.Second, func(i int) bool { return s.deposit(shard, account, i) })
		client(2*time.Second, func(i int) bool { return s.enterRoom(shard, room, i, &guests) })
	}
	client(2*time.Second, s.transfer)
	client(3*time.Second, s.setAlarm)
	client(3*time.Second, s.startPayout)
	client(tick/5, func(int) bool { s.markExposed(); return true })
	wg.Wait()
}

func (s *service) deposit(shard int, account string, i int) bool {
	return s.retry("call", idOf(account, i), func(ctx context.Context, n *holdfast.Node) error {
		balance, err := s.add.Ask(sharding.CommandID(ctx, idOf("deposit", i)), n, account, 1)
		if err == nil {
			s.want(account, balance, i+1)
			s.deposits[shard] = i + 1
			s.rec.expect("reaction", keyOf(account, balance), time.Now())
		}
		return err
	})
}

func (s *service) transfer(i int) bool {
	return s.retry("call", idOf("transfer", i), func(ctx context.Context, n *holdfast.Node) error {
		var from, to int
		err := persistence.Transact(sharding.CommandID(ctx, idOf("transfer", i)), n, s.add.On(inShard("from", 1), -1, &from), s.add.On(inShard("to", 2), 1, &to))
		if err == nil {
			s.want("the sender of the transfers", from, -i-1)
			s.want("the receiver of the transfers", to, i+1)
		}
		return err
	})
}

func (s *service) setAlarm(i int) bool {
	id := idOf("alarm", i)
	return s.retry("call", id, func(ctx context.Context, n *holdfast.Node) error {
		a, err := s.set.Ask(sharding.CommandID(ctx, "set"), n, id, struct{}{})
		if err == nil {
			s.alarms = i + 1
			s.rec.expect("reminder", id, time.UnixMilli(a.Due))
		}
		return err
	})
}

func (s *service) startPayout(i int) bool {
	id := idOf("payout", i)
	return s.retry("call", id, func(ctx context.Context, n *holdfast.Node) error {
		err := s.payouts.Start(ctx, n, id, i)
		if err == nil {
			s.workflows = i + 1
			s.rec.expect("workflow", id, time.Now().Add(payoutSleeps+tick))
		}
		return err
	})
}

func (s *service) enterRoom(shard int, room string, i int, guests *int) bool {
	return s.retry("room", idOf(room, i), func(ctx context.Context, n *holdfast.Node) error {
		got, err := s.enter.Ask(sharding.CommandID(ctx, idOf("guest", i)), n, room, 1)
		if err != nil {
			return err
		}

		s.markExposed()
		s.mu.Lock()
		defer s.mu.Unlock()
		switch {
		case got > *guests+1:
			s.rec.wrong("%s has %d guests after %d", room, got, *guests)
		case got <= *guests:
			s.rec.lostState(room, s.exposed[shard])
			s.exposed[shard] = false
		}
		*guests = got
		return nil
	})
}

// markExposed notes the rooms that may lose their state: an event has hit their node, or has left no node for them.
func (s *service) markExposed() {
	// A task that has exited is examined once, with the last table that it had.
	hit := s.p.find(func(t *task) bool {
		matches := t.hit && t.node != nil && !t.examined && (t.state == exited || time.Since(t.paused) < time.Second)
		t.examined = t.state == exited
		return matches
	})
	stranded := len(s.p.find(func(t *task) bool { return t.node != nil && !t.doomed })) == 0

	s.mu.Lock()
	defer s.mu.Unlock()
	for shard := range s.exposed {
		owns := func(t *task) bool { return t.node.Owner("room", inShard("room", shard)) == t.node.Self().ID }
		s.exposed[shard] = s.exposed[shard] || stranded || slices.ContainsFunc(hit, owns)
	}
}

func (s *service) want(what string, got, want int) {
	if got != want {
		s.rec.wrong("%s: got %d, want %d", what, got, want)
	}
}

// audit checks the totals after all work has finished.
func (s *service) audit() {
	query := func(m sharding.Method[struct{}, int], id string, want int) {
		s.retry("audit", id, func(ctx context.Context, n *holdfast.Node) error {
			got, err := m.Ask(ctx, n, id, struct{}{})
			if err == nil {
				s.want(id, got, want)
			}
			return err
		})
	}
	for shard, n := range s.deposits {
		query(s.balance, inShard("customer", shard), n)
	}
	query(s.total, "main", s.deposits[0])
	query(s.balance, "payer", -s.workflows)
	query(s.balance, "payee", s.workflows)

	s.mu.Lock()
	s.want("the payments at the provider", len(s.keys), s.workflows)
	s.mu.Unlock()

	for i := range s.alarms {
		s.retry("audit", idOf("alarm", i), func(ctx context.Context, n *holdfast.Node) error {
			a, err := s.look.Ask(ctx, n, idOf("alarm", i), struct{}{})
			if err == nil {
				s.want("the rings of "+idOf("alarm", i), a.Rings, 1)
			}
			return err
		})
	}
}
