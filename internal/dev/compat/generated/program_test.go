//go:build system

package generated_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
)

const (
	// trafficTime is how long clients start new sessions.
	trafficTime = 12 * time.Second
	// plannedLatency limits the estimated time of a call and its queue, unless the call is part of a long backlog.
	plannedLatency = 3500 * time.Millisecond
	// backlogLatency is the same limit for a long backlog.
	backlogLatency = 18 * time.Second
)

var (
	allKinds    = []string{"transfer", "transfer", "transfer", "events", "events", "state", "default", "saved", "drop"}
	allChanges  = []string{"join", "leave", "restart", "update", "surge", "scale"}
	allFeatures = []string{
		"nested", "peers", "background", "ids", "tells", "self", "later", "timers", "rearm", "reminders",
		"topics", "passivation", "remember", "roles", "daemon", "bursts", "backlogs", "balancer",
		"effects", "workflows", "transactions", "latency",
	}
)

// A program depends only on its seed, so every release runs the same one.
type program struct {
	seed     uint64
	has      map[string]bool
	kinds    []string // one for each entity type
	shards   int
	entities int // per type
	slowest  time.Duration
	latency  time.Duration // of the store
	change   string
	changeAt time.Duration
	gap      time.Duration // between the steps of the change
	sessions []session
	messages []*message

	rnd    *rand.Rand
	freeAt map[address]time.Duration
}

type address struct{ typ, index int }

func (a address) id() string     { return fmt.Sprint("e", a.index) }
func (a address) String() string { return fmt.Sprintf("t%d/e%d", a.typ, a.index) }

// A session is a sequence of messages that one goroutine sends through one node.
type session struct {
	at       time.Duration
	daemon   bool
	messages []*message
}

// A message describes a call and the work of its handler: wait, send the children, wait again, and change the state.
// A workflow or a transaction only sends its children.
type message struct {
	n             int
	how           string // ask, tell, timer, reminder, publish, workflow or transaction
	to            address
	parent        *message
	children      []*message
	before, after time.Duration
	delay         time.Duration // of a timer or reminder
	effect        time.Duration // how long the effect of a durable entity takes
	withID        bool
	background    bool // it is sent with context.Background
	later         bool // it changes nothing, and defers its reply
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func isDurable(kind string) bool { return kind == "events" || kind == "state" }

// generate returns the program of a seed. If movesTimers is set, its first type always has timers and transfers them.
func generate(seed uint64, without []string, movesTimers bool) *program {
	r := rand.New(rand.NewPCG(seed, 0))
	p := &program{seed: seed, rnd: r, has: map[string]bool{}, freeAt: map[address]time.Duration{}}
	for _, f := range allFeatures {
		percent := 30
		if f == "nested" || f == "tells" {
			percent = 60
		}
		if r.IntN(100) < percent && !slices.Contains(without, f) {
			p.has[f] = true
		}
	}
	for range 1 + r.IntN(3) {
		p.kinds = append(p.kinds, pick(r, allKinds...))
	}

	// This feature uses no random number, so that the seeds of known regressions keep their programs.
	if movesTimers || (seed%2 == 1 && p.has["timers"] && !slices.Contains(without, "transfer-timers")) {
		p.has["timers"], p.has["transfer-timers"] = true, true
	}
	if movesTimers {
		p.kinds[0] = "transfer"
		if seed%2 == 0 && !p.has["remember"] {
			p.kinds[0] = "default"
		}
	}

	p.shards = pick(r, 30, 100)
	p.entities = pick(r, 30, 100, 300)
	p.slowest = time.Duration(pick(r, 20, 300, 1000, 3000)) * time.Millisecond
	p.change = pick(r, allChanges...)
	p.changeAt = 2*time.Second + p.upTo(2*time.Second)
	p.gap = p.upTo(time.Second)
	if p.has["latency"] {
		p.latency = time.Duration(pick(r, 5, 20, 50)) * time.Millisecond
	}

	interval := time.Duration(pick(r, 25, 50, 100)) * time.Millisecond
	for at := time.Duration(0); at < trafficTime; at += p.upTo(2 * interval) {
		p.addSession(at)
	}
	return p
}

func (p *program) String() string {
	return fmt.Sprintf("%s %s shards=%d entities=%d handlers<=%v %s", p.change, strings.Join(p.kinds, "+"), p.shards, p.entities,
		p.slowest, strings.Join(slices.Sorted(maps.Keys(p.has)), ","))
}

func (p *program) upTo(d time.Duration) time.Duration {
	return time.Duration(p.rnd.Int64N(int64(d) + 1))
}

func (p *program) sometimes(feature string, oneIn int) bool {
	return p.rnd.IntN(oneIn) == 0 && p.has[feature]
}

func (p *program) addSession(at time.Duration) {
	to := address{p.rnd.IntN(len(p.kinds)), p.rnd.IntN(p.entities)}
	s, limit := session{at: at}, plannedLatency
	burst := func(total time.Duration) {
		each := max(p.upTo(p.slowest), total/25)
		for range max(1, total/each) {
			s.messages = append(s.messages, &message{how: "tell", to: to, before: each})
		}
	}

	switch {
	case p.sometimes("backlogs", 60):
		burst(5*time.Second + p.upTo(10*time.Second))
		limit = backlogLatency
	case p.sometimes("bursts", 15):
		burst(p.upTo(3 * time.Second))
		s.messages = append(s.messages, p.newMessage("ask", to, p.slowest/8, 0))
	case p.sometimes("effects", 60) && isDurable(p.kinds[to.typ]):
		s.messages = p.newUpload(to)
		limit = backlogLatency
	case p.sometimes("workflows", 10) && isDurable(p.kinds[to.typ]):
		s.messages = []*message{p.newGroup("workflow", to, p.slowest/4)}
	case p.sometimes("transactions", 8) && isDurable(p.kinds[to.typ]):
		s.messages = []*message{p.newGroup("transaction", to, 0)}
	case p.sometimes("daemon", 10):
		s.daemon = true
		s.messages = []*message{p.newMessage("tell", address{to.typ, to.index % 4}, p.slowest, 0)}
	default:
		s.messages = []*message{p.newMessage(pick(p.rnd, "ask", "ask", "tell"), to, p.slowest, 0)}
	}

	// A session that would overload an entity is left out.
	booked := map[address]time.Duration{}
	for _, m := range s.messages {
		if _, ok := p.estimate(m, at, limit, booked); !ok {
			return
		}
	}
	maps.Copy(p.freeAt, booked)
	for _, m := range s.messages {
		p.number(m)
	}
	p.sessions = append(p.sessions, s)
}

// newUpload creates tells that may be stored in batches. Only the later ones have slow effects.
func (p *program) newUpload(to address) []*message {
	messages := make([]*message, 10+p.rnd.IntN(50))
	each := time.Duration(pick(p.rnd, 10, 300)) * time.Millisecond
	for i := range messages {
		messages[i] = &message{how: "tell", to: to}
		if i > 2 {
			messages[i].effect = each
		}
	}
	return messages
}

// newGroup creates a workflow or a transaction that changes two durable entities. Each part takes at most budget.
func (p *program) newGroup(how string, to address, budget time.Duration) *message {
	m := &message{how: how, to: to, before: p.upTo(budget), after: p.upTo(budget), withID: p.sometimes("ids", 2)}
	other := address{to.typ, (to.index + 1 + p.rnd.IntN(p.entities-1)) % p.entities}
	for _, a := range []address{to, other} {
		m.children = append(m.children, &message{how: "ask", to: a, parent: m, before: p.upTo(budget)})
	}
	return m
}

func (m *message) isGroup() bool { return m.how == "workflow" || m.how == "transaction" }

// newMessage creates a message whose handler takes at most budget, including the handlers of its nested asks.
func (p *program) newMessage(how string, to address, budget time.Duration, depth int) *message {
	m, kind := &message{how: how, to: to}, p.kinds[to.typ]
	own := pick(p.rnd, 0, p.upTo(budget/10), p.upTo(budget), p.upTo(budget))
	m.before = p.upTo(own)
	m.after = own - m.before
	if p.sometimes("effects", 3) && isDurable(kind) {
		m.effect = m.after
		m.after = 0
	}
	m.withID = p.sometimes("ids", 2) && how == "ask" && depth == 0
	m.later = p.sometimes("later", 5) && how == "ask" && depth == 0 && !isDurable(kind)
	if depth == 2 || m.later {
		return m
	}

	add := func(how string, to address, budget time.Duration, depth int) *message {
		child := p.newMessage(how, to, budget, depth)
		child.parent = m
		m.children = append(m.children, child)
		return child
	}
	if p.sometimes("tells", 5) { // each entity always tells the same partner, so that the order matters
		for range 1 + p.rnd.IntN(3) {
			add("tell", address{(to.typ + 1) % len(p.kinds), (to.index*7 + 3) % p.entities}, p.slowest/2, 2)
		}
	}
	if callee, ok := p.pickCallee(to); p.sometimes("nested", 2) && ok {
		add("ask", callee, budget-own, depth+1).background = p.has["background"]
	}
	if p.sometimes("self", 6) {
		add("tell", to, p.slowest/2, depth+1)
	}
	if p.sometimes("timers", 8) {
		add("timer", to, p.slowest/10, 2).delay = 1 + p.upTo(pick(p.rnd, 100*time.Millisecond, 2*time.Second))
	}
	if p.sometimes("reminders", 6) && isDurable(kind) {
		add("reminder", to, p.slowest/10, depth+1).delay = p.upTo(2 * time.Second)
	}
	if p.sometimes("topics", 4) {
		add("publish", to, 0, 2)
	}
	return m
}

// pickCallee returns an entity of a later type or, with the feature "peers", a later entity of the same type. Asks
// therefore never form a cycle.
func (p *program) pickCallee(from address) (address, bool) {
	to := address{from.typ + p.rnd.IntN(len(p.kinds)-from.typ), p.rnd.IntN(p.entities)}
	if to.typ == from.typ && (!p.has["peers"] || to.index <= from.index) {
		to.typ++
	}
	return to, to.typ < len(p.kinds) && p.kinds[to.typ] != "drop"
}

// estimate returns when a message that is sent at the given time would finish, and whether that is within the limit.
func (p *program) estimate(m *message, sent, limit time.Duration, booked map[address]time.Duration) (time.Duration, bool) {
	now := max(sent, p.freeAt[m.to], booked[m.to]) + m.before
	told, ok := now, true
	for _, child := range m.children {
		if child.how == "ask" && ok {
			now, ok = p.estimate(child, now, limit, booked)
		}
	}

	now += m.after + m.effect
	if isDurable(p.kinds[m.to.typ]) {
		now += p.latency
	}
	booked[m.to] = now
	for _, child := range m.children {
		if child.how != "ask" && ok {
			_, ok = p.estimate(child, told+child.delay, limit, booked)
		}
	}
	return now, ok && now-sent <= limit
}

func (p *program) number(m *message) {
	m.n = len(p.messages)
	p.messages = append(p.messages, m)
	for _, child := range m.children {
		p.number(child)
	}
}

// rearms reports whether the type keeps the deadlines of its timers in its state, and starts them again in OnStart.
func (p *program) rearms(typ int) bool { return p.has["rearm"] && p.kinds[typ] == "transfer" }

// hasOnStart reports whether an in-memory type has an OnStart function.
func (p *program) hasOnStart(typ int) bool {
	return p.kinds[typ] == "saved" || p.has["remember"] || p.rearms(typ)
}

// transfersState reports whether the states of an in-memory type must move with their shard.
func (p *program) transfersState(typ int) bool {
	return p.kinds[typ] == "transfer" || (p.kinds[typ] == "default" && !p.hasOnStart(typ))
}

// transfersTimers reports whether the timers of an in-memory type must move with its states.
func (p *program) transfersTimers(typ int) bool {
	return p.setsTransferTimers(typ) || (p.transfersState(typ) && !p.hasOnStart(typ))
}

// setsTransferTimers reports whether the type sets TransferTimers, which older releases do not have.
func (p *program) setsTransferTimers(typ int) bool {
	_, supported := reflect.TypeFor[sharding.Type[state]]().FieldByName("TransferTimers")
	return supported && p.has["transfer-timers"] && p.kinds[typ] == "transfer"
}
