package inmemory

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/internal/wait"
	"github.com/holdfast-go/holdfast/sharding"
)

// program is the part of a run that the seed determines.
type program struct {
	seed    uint64
	handoff sharding.Handoff
	shards  int
	// remember sets Settings.Remember, and timers enables OnStart and timers.
	remember, timers bool
	// mix has the actions of the clients. An action may occur multiple times.
	mix    []string
	phases []string
}

func generate(seed uint64) program {
	rnd := rand.New(rand.NewPCG(seed, 0))
	p := program{
		seed: seed, shards: 6 + rnd.IntN(25), remember: rnd.IntN(4) == 0, timers: rnd.IntN(2) == 0, mix: []string{"add"},
		handoff: []sharding.Handoff{sharding.HandoffTransfer, sharding.HandoffTransfer, sharding.HandoffBuffer, sharding.HandoffDrop}[seed%4],
	}
	for _, action := range []string{"add", "repeat", "echo", "failed query", "later", "tells", "shared", "timer", "resize", "reject", "reset"} {
		for range rnd.IntN(3) {
			p.mix = append(p.mix, action)
		}
	}
	phases := []string{"skew", "scale", "update", "surge", "rollback", "stop leader", "kill leader", "stalls", "crash loop"}
	for _, i := range rnd.Perm(len(phases))[:2] {
		p.phases = append(p.phases, phases[i])
	}
	return p
}

// isFailure reports whether a node fails in a phase, which loses its states and queued calls.
func isFailure(phase string) bool {
	return phase == "kill leader" || phase == "stalls" || phase == "crash loop" || phase == "pair"
}

// state is the state of an entity. The releases differ in the type of Extra, to which the newer one adds a field.
type state[X any] struct {
	Data  data
	Extra X
}

type data struct {
	// Changes counts the commands since the last reset, and Hash depends on their order.
	Changes int
	Hash    uint32
	Padding string
	Due     time.Time
}

type request struct {
	Op string
	N  int
	// Takes is how long the handler works before it changes the state.
	Takes time.Duration
	// Seq numbers the requests of one Sender.
	Sender  string
	Seq     int
	Padding string
}

type reply struct {
	Changes, Size int
	Hash          uint32
	Padding       string
}

// maxPadding brings a state close to the size limit.
const maxPadding = sharding.MaxPayload - 200

var (
	errPlanned  = errors.New("planned failure")
	errRejected = sharding.Reject("planned")
)

// release is one version of the program.
type release struct {
	version        string
	entity         sharding.Entity
	command, query sharding.Method[request, reply]
}

func newRelease[X any](version string, p program, o *oracle) *release {
	t := sharding.NewType[state[X]]("thing")
	t.Shards, t.Handoff, t.Remember, t.PassivateAfter = p.shards, p.handoff, p.remember, -1
	if p.timers {
		sharding.OnStart(t, func(ctx context.Context, _ string, s *state[X]) error { return s.Data.arm(ctx) })
	}

	return &release{
		version: version, entity: t,
		command: sharding.HandleContext(t, "command", func(ctx context.Context, id string, s *state[X], q request) (reply, error) {
			if err := doWork(ctx, q.Takes); err != nil {
				return reply{}, err
			}

			before := s.Data
			defer func() { o.ran(ctx, id, q, before, s.Data) }()
			return s.Data.command(ctx, q)
		}),
		query: sharding.Query(t, "query", func(s state[X], q request) (reply, error) { return s.Data.query(q) }),
	}
}

// doWork waits for d, or until ctx is done.
func doWork(ctx context.Context, d time.Duration) error {
	if d > 0 && !wait.Sleep(ctx, d) {
		return ctx.Err()
	}
	return nil
}

func (d *data) reply() reply { return reply{Changes: d.Changes, Hash: d.Hash, Size: len(d.Padding)} }

func (d *data) arm(ctx context.Context) error {
	if d.Due.IsZero() {
		return nil
	}
	return sharding.StartTimer(ctx, sharding.Timer{Name: "due", After: max(time.Until(d.Due), 1), Method: "command", Request: request{Op: "fire"}})
}

func (d *data) command(ctx context.Context, q request) (reply, error) {
	switch q.Op {
	case "fire":
		d.Due = time.Time{}
		return reply{}, nil
	case "reject":
		return reply{}, errRejected
	case "fail":
		return reply{}, errPlanned
	case "panic":
		panic(errPlanned)
	case "stop":
		return reply{}, sharding.ErrStop
	}

	d.Changes, d.Hash = d.Changes+1, d.Hash*31+uint32(q.N)
	r := d.reply()
	switch q.Op {
	case "echo":
		r.Padding = strings.Repeat("r", q.N)
	case "resize":
		d.Padding = strings.Repeat("s", q.N)
	case "timer":
		d.Due = time.Now().Add(time.Duration(q.N) * time.Millisecond)
		return r, d.arm(ctx)
	}
	return r, nil
}

func (d *data) query(q request) (reply, error) {
	r := d.reply()
	switch q.Op {
	case "failed query":
		return reply{}, errPlanned
	case "later":
		return reply{}, sharding.Later(func(answer func(any, error)) {
			time.AfterFunc(time.Duration(q.N)*time.Millisecond, func() { answer(r, nil) })
		})
	}
	return r, nil
}

// client drives one entity. Its requests depend only on the seed.
type client struct {
	w  *world
	id string
	// large allows states and replies near the size limit, which are expensive.
	large bool
	rnd   *rand.Rand
	seq   int
	// recent holds the commands that the entity still recognizes.
	recent  []request
	results []string
}

const droppedReply = "dropped reply"

// act performs one action through one node.
func (c *client) act(action string) {
	n := c.w.acquire()
	defer n.requests.Add(-1)
	sender := fmt.Sprint(c.id, " through ", n.ID)
	next := func(op string, arg int) request {
		c.seq++
		return request{Op: op, N: arg, Sender: sender, Seq: c.seq}
	}
	work := func(arg int, takes time.Duration) request {
		q := next("work", arg)
		q.Takes = takes
		return q
	}
	command := func(op string, arg int) {
		q := next(op, arg)
		c.recent = append(c.recent[max(0, len(c.recent)-20):], q)
		c.ask(n, n.command, q)
	}
	size := c.rnd.IntN(2000)
	if c.large {
		size = maxPadding >> (2 * c.rnd.IntN(3))
	}

	switch action {
	case "add", "reject", "resize":
		command(action, size)
	case "echo":
		for range 3 {
			command(action, size/2)
		}
	case "timer":
		if c.w.timers {
			command(action, 1+c.rnd.IntN(8000))
		}
	case "repeat":
		if len(c.recent) > 0 {
			c.ask(n, n.command, c.recent[c.rnd.IntN(len(c.recent))])
		}
	case "failed query", "later":
		c.ask(n, n.query, next(action, c.rnd.IntN(1000)))
	case "reset":
		command([]string{"fail", "panic", "stop"}[c.rnd.IntN(3)], 0)
		c.recent = nil
	case "shared":
		for range 10 {
			c.tell(n, "shared", next("add", 0))
			time.Sleep(20 * time.Millisecond)
		}
	case "tells":
		for i := range c.rnd.IntN(20) {
			c.tell(n, c.id, work(i, 30*time.Millisecond))
		}
		command("add", 0)
	case "slow backlog": // longer than a move waits, with handlers of up to 4 s
		takes := (4 * time.Second) >> c.rnd.IntN(5)
		if c.w.handoff != sharding.HandoffTransfer {
			takes = min(takes, 1900*time.Millisecond) // the last call of a drain gets 2 s
		}
		for i := range int(12 * time.Second / takes) {
			c.tell(n, c.id, work(i, takes))
		}
		command("add", 0)
	case "backlog": // longer than a move waits, and larger than a shard's buffer
		for i := range 350 {
			q := work(i, 30*time.Millisecond)
			q.Padding = strings.Repeat("t", 16_000)
			c.tell(n, c.id, q)
		}
		command("add", 0)
	}
}

// insist retries a call that a move has turned away.
func insist(ctx context.Context, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		err := call(ctx)
		if !isTurnedAway(err) || ctx.Err() != nil {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// isTurnedAway reports whether the last attempt of a call was rejected because its shard was moving or busy. If Ask's
// own retry finds the shard's buffer full, the code is Lost instead of Overloaded, because the first attempt may have run.
func isTurnedAway(err error) bool {
	code := sharding.CodeOf(err)
	return code == sharding.Overloaded || code == sharding.Dropped ||
		(code == sharding.Lost && strings.Contains(err.Error(), "bytes is full (an earlier attempt"))
}

func (c *client) ask(n *node, m sharding.Method[request, reply], q request) {
	var r reply
	err := insist(n.Life(), func(ctx context.Context) (err error) {
		if !m.ReadOnly() {
			ctx = sharding.CommandID(ctx, fmt.Sprint(q.Seq))
		}
		r, err = m.Ask(ctx, n.Node(), c.id, q)
		return err
	})
	result := fmt.Sprint(q.Op, r.Changes, r.Hash, r.Size, len(r.Padding), sharding.CodeOf(err))
	switch {
	case err == nil || strings.Contains(err.Error(), "planned") || n.Dead():
	case c.large && sharding.MayHaveRun(err) && strings.Contains(err.Error(), "has run, but its reply was dropped"):
		result = droppedReply
	case slices.ContainsFunc(c.w.phases, isFailure) && sharding.MayHaveRun(err) && strings.Contains(err.Error(), "does not remember"):
		// The owner has failed during the call, and OnStart may have restored the command's effect.
	default:
		c.w.t.Errorf("failed call: %s of %s: %v", q.Op, c.id, err)
	}
	c.results = append(c.results, result)
}

func (c *client) tell(n *node, id string, q request) {
	c.w.oracle.told(q)
	if err := insist(n.Life(), func(ctx context.Context) error { return n.command.Tell(ctx, n.Node(), id, q) }); err != nil && !n.Dead() {
		c.w.t.Errorf("failed call: tell to %s: %v", id, err)
	}
}
