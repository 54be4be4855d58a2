package protocol

import (
	"errors"
	"net/netip"
	"strconv"
	"time"

	"github.com/holdfast-go/holdfast/bootstrap"
	"github.com/holdfast-go/holdfast/cluster/member"
	machine "github.com/holdfast-go/holdfast/internal/protocol"
)

// maxHosts bounds the hosts of a history; the store is one more.
const maxHosts = 14

// theStore is the store's place in the network.
const theStore = maxHosts

// host is an address at which processes run, one after the other.
type host struct {
	i    int
	addr string
	zone string
	// point is where its management server answers, and management the same as text.
	point      bootstrap.ContactPoint
	management string
	p          *proc // nil: no process listens
	// gone: the machine answers nothing at all, not even with a refusal.
	gone bool
	// lost: nobody will ever start there again.
	lost bool
	// listed: discovery names it although nobody is there.
	listed bool
}

// The hosts have the addresses hostsFrom, followed by 1, 2, and so on.
const (
	hostsFrom                   = "10.0.0."
	clusterPort, managementPort = 25520, 9002
)

func newHost(i int) *host {
	ip := hostsFrom + strconv.Itoa(i+1)
	point := bootstrap.ContactPoint{Host: ip, Port: managementPort, IP: netip.MustParseAddr(ip)}
	return &host{i: i, addr: ip + ":" + strconv.Itoa(clusterPort), zone: "z" + strconv.Itoa(i%3), point: point, management: point.Addr()}
}

// hostAt returns the host that has an address, nil for none.
func (w *world) hostAt(addr string) *host {
	n := 0
	for i := len(hostsFrom); i < len(addr) && addr[i] != ':'; i++ {
		n = 10*n + int(addr[i]-'0')
	}
	if n < 1 || n > maxHosts || w.hosts[n-1].addr != addr {
		return nil
	}
	return w.hosts[n-1]
}

// isDiscovered reports whether the discovery results include the host.
func (h *host) isDiscovered() bool { return h.p != nil || h.listed }

// network says what becomes of a message. Cuts are counted, because several may
// lie on one path; they are directed.
type network struct {
	cuts [maxHosts + 1][maxHosts + 1]int
	// refusals has the paths on which connections are refused although a process may listen.
	refusals [maxHosts][maxHosts]int
	slow     [maxHosts + 1]time.Duration // added to what the host sends and receives
	late     [maxHosts + 1]time.Duration // added to entries of the log and of the table on their way to the host
	back     [maxHosts + 1]time.Duration // added to answers on their way to the host
	base     time.Duration
	loss     float64
	twice    float64
}

func (n *network) cut(from, to, by int) { n.cuts[from][to] += by }

// Errors of an ask.
var (
	errRefused  = errors.New("connection refused")
	errAnother  = errors.New("another incarnation answers")
	errElsewise = errors.New("not in that generation")
	errTimeout  = errors.New("no answer")
)

// transmit delivers a message to another host, or not, or twice unless it must not be. What
// comes of it happens to p, or to the world if that is nil.
func (w *world) transmit(from, to int, once bool, p *proc, t task) (twice bool) {
	if w.net.cuts[from][to] > 0 || w.chance(w.net.loss) {
		return false
	}
	n := 1
	if !once && w.chance(w.net.twice) {
		n = 2
	}

	for range n {
		d := w.net.base + w.between(100*us, 600*us) + w.net.slow[from] + w.net.slow[to]
		if !w.punctual && w.oneIn(200) {
			d += w.between(5*ms, 60*ms)
		}
		if n == 2 && w.rng.IntN(4) == 0 {
			d += w.between(0, 3*time.Second) // a copy that was long on its way
		}
		i := w.schedule(d, p, t)
		w.events[i].from, w.events[i].to = uint8(from), uint8(to)
	}
	return n == 2
}

// kind of a request, as the trace shows it.
type kind uint8

const (
	kindAppend kind = iota
	kindVote
	kindTimeoutNow
	kindPush
	kindRenew
	kindFloor
	kindPropose
	kindRoll
	kindProbe
	kindSuspect
	kindWitness
	kindContact
	kindJoin
	kindCommand
	kindPledge
)

var kindNames = [...]string{
	"append", "vote", "timeoutnow", "push", "renew", "floor", "propose",
	"roll", "probe", "suspect", "witness", "contact", "join", "command", "pledge",
}

// usesLane reports whether the request travels on a lane, whose connection then stays open.
func (k kind) usesLane() bool {
	return k == kindPush || k == kindRenew || k == kindFloor || k == kindPropose || k == kindSuspect || k == kindWitness ||
		k == kindCommand || k == kindPledge
}

// question is what a process asks another one. The frequent ones are reusable types that
// embed their request.
type question interface {
	// serve runs at the process that is asked, once for each copy that arrives. It may call the
	// request's reply, now or later.
	serve(q *proc)
	// done is called once: with the reply, or with an error when the process is known not to
	// have been reached or nothing came back in time.
	done(reply any, err error)
}

// request carries a question. It is the task that happens when it arrives.
type request struct {
	p               *proc // that asks
	about           question
	to              member.NodeID // "" for whoever is at h
	h               *host
	g               uint64
	timeout         ticket
	kind            kind
	twice, finished bool
	first           response // a request that arrives twice has another one
}

// send sends r with a question to the process that to names, in generation g unless that is 0.
func (p *proc) send(r *request, about question, to member.Node, g uint64, k kind, timeout time.Duration) {
	w, self := p.w, p.h.i
	h := w.hostAt(to.Addr)
	r.p, r.about, r.to, r.h, r.g, r.kind = p, about, to.ID, h, g, k
	if h == nil || (h == p.h && to.ID != "" && to.ID != p.self.ID) {
		p.after(us, func() { r.finish(nil, errAnother) })
		return
	}

	late := w.net.late[h.i]
	switch {
	case h == p.h:
		w.schedule(us, nil, r)
	case w.net.refusals[self][h.i] > 0:
		if h.p != nil {
			h.p.refused[self] = true
		}
		p.after(w.between(100*us, 600*us), func() { r.finish(nil, errRefused) })
		return
	case late > 0 && (k == kindAppend || k == kindPush):
		w.at(w.between(0, late), func() { w.transmit(self, h.i, true, nil, r) })
	default:
		// Lanes carry commands once; everything else may be said again.
		r.twice = w.transmit(self, h.i, k == kindCommand, nil, r)
	}
	r.timeout = p.timer(timeout, (*timeouts)(r))
}

// ask sends a question that is made of two functions.
func (p *proc) ask(to member.Node, g uint64, k kind, timeout time.Duration, serve func(q *proc, reply func(any)), done func(any, error)) {
	a := &asking{serves: serve, ends: done}
	p.send(&a.request, a, to, g, k, timeout)
}

type asking struct {
	request
	serves func(q *proc, reply func(any))
	ends   func(any, error)
}

func (a *asking) serve(q *proc)         { a.serves(q, a.reply) }
func (a *asking) done(v any, err error) { a.ends(v, err) }

func (r *request) finish(v any, err error) {
	if !r.finished {
		r.finished = true
		r.about.done(v, err)
	}
}

// run takes the request to the process that listens at the host.
func (r *request) run() {
	q := r.h.p
	switch {
	case r.h.gone:
	case q == nil:
		r.answer(nil, errRefused)
	default:
		r.p.w.traceEvent(kindNames[r.kind], string(q.self.ID), uint64(r.p.h.i), uint64(r.h.i))
		if q.paused {
			q.exec(func() { r.arrive(q) })
			return
		}
		r.arrive(q)
	}
}

func (r *request) arrive(q *proc) {
	switch raftKind := r.kind == kindAppend || r.kind == kindVote; {
	case q.w.bug.NoTarget && raftKind:
	case r.to != "" && r.to != q.self.ID:
		r.answer(nil, errAnother)
		return
	case r.g != 0 && r.g != q.gen:
		r.answer(nil, errElsewise)
		return
	}

	if r.kind != kindProbe && r.kind != kindContact {
		q.onContact(r.p.self.ID)
	}
	if r.kind.usesLane() && q.w.net.refusals[r.p.h.i][q.h.i] == 0 {
		r.p.lanes[q.h.i] = true
	}
	r.about.serve(q)
}

func (r *request) reply(v any) { r.answer(v, nil) }

// answer sends an answer back.
func (r *request) answer(v any, err error) {
	w, to, back := r.p.w, r.p.h.i, &r.first
	if back.to != nil {
		back = new(response)
	}
	*back = response{r, v, err}
	if late := w.net.back[to]; late > 0 {
		w.at(late, func() { w.transmit(r.h.i, to, true, r.p, back) })
		return
	}
	w.transmit(r.h.i, to, true, r.p, back)
}

// response to a request, which arrives.
type response struct {
	to  *request
	v   any
	err error
}

func (r *response) run() {
	q := r.to
	last := q.p.w.cancel(q.timeout, (*timeouts)(q)) && !q.twice
	if r.err == nil && q.to != "" {
		q.p.onContact(q.to)
	}
	q.finish(r.v, r.err)
	if x, ok := q.about.(reusable); ok && last {
		x.reuse(&q.p.w.stock)
	}
}

// timeouts ends the wait for a response.
type timeouts request

func (t *timeouts) run() { (*request)(t).finish(nil, errTimeout) }

// probe checks which process listens at the address of a node.
func (p *proc) probe(n member.Node, within time.Duration, done func(machine.Evidence)) {
	if n.ID == p.self.ID {
		p.after(us, func() { done(machine.Alive) })
		return
	}
	anyone := member.Node{Addr: n.Addr}
	if n.Addr == p.self.Addr { // this process holds the address: the one meant is dead
		p.after(us, func() { done(machine.ProvedDead) })
		return
	}

	p.ask(anyone, 0, kindProbe, within, func(q *proc, reply func(any)) { reply(q.self.ID) }, func(r any, err error) {
		id, _ := r.(member.NodeID)
		switch q := p.w.proc(n.ID); {
		case errors.Is(err, errRefused) && p.w.bug.RefusalProves:
			done(machine.ProvedDead)
		case errors.Is(err, errRefused) && q != nil && !q.isDead && q.lanes[p.h.i] && !p.w.bug.LanesIgnored:
			// As in package remote, a refusal proves nothing while the node still has a lane to this one.
			p.after(200*ms, func() { done(machine.Silent) }) // the lane stays open
		case errors.Is(err, errRefused):
			p.reportRefusal(q, func() { done(machine.Refuses) })
		case err == nil && id != n.ID:
			done(machine.ProvedDead)
		case err == nil:
			done(machine.Alive)
		default:
			done(machine.Silent)
		}
	})
}
