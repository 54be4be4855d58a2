package pacing

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// These are values of Config.Lateness.
const (
	startAt    = 0.5
	continueAt = 0.2
	criticalAt = 0.8
)

// These numbers apply to two processors, and grow in proportion with more.
const (
	// longQueue is the number of runnable goroutines from which pacing can shorten a round.
	longQueue = 256
	// burstQueue starts pacing without a late renewal. The requests of a burst would all have started by then.
	burstQueue = 1024
	// minTurns is the number of requests that start in one round while the node is harmed.
	minTurns = 32
)

const (
	// The turns double after each relaxEvery without harm. Pacing stops after relaxSteps doublings.
	relaxEvery, relaxSteps = time.Second, 8
	// A round has acceptShare times as many turns for requests as for new connections.
	acceptShare = 4
	// A burst gets 1/rescueShare of the turns while the session is about to expire, because an election needs short rounds.
	rescueShare = 4
	// rescuePause is the time between two rounds while the session is about to expire, or has expired. A process that has
	// used up its CPU quota is stopped for most of the time, and then cannot finish an election.
	rescuePause = 50 * time.Millisecond
	// longWait is the wait of requests from which existing connections have priority over new ones.
	longWait = time.Second
	// checkEvery limits the cost of reading the run queue, which locks the scheduler.
	checkEvery = 5 * time.Millisecond
)

// Config configures a [Pacer].
type Config struct {
	// Enabled makes callers wait. Otherwise the Pacer only calls OnStart.
	Enabled bool
	// Lateness returns 0 when a renewal of the session is due, and 1 when the session expires.
	Lateness func() float64
	// OnStart is called when the condition for pacing arises. It must not block.
	OnStart func()
}

// A Pacer hands out turns to new requests and connections. A nil Pacer never delays them.
type Pacer struct {
	conf       Config
	readQueue  func() (runnable, processors int)
	awaitRound func()
	created    time.Time

	nextCheck atomic.Int64 // in nanoseconds after created
	active    atomic.Bool

	mu                sync.Mutex
	requests, accepts lane
	throttle          throttle
	scale             int
	started, harmed   time.Time
	granted           time.Time
	burst             bool // the run queue has reached burstQueue since pacing started
	late              bool // a renewal has been late since pacing started
	running           bool // runRounds has a goroutine
}

// New returns a Pacer for the scheduler of this process.
func New(c Config) *Pacer {
	return &Pacer{conf: c, readQueue: readRunQueue, awaitRound: awaitRound, created: time.Now()}
}

// TryRequest reports whether a request may start immediately. If not, the caller must call AwaitRequest.
func (p *Pacer) TryRequest() bool { return p == nil || p.tryTurn(&p.requests) }

// AwaitRequest blocks until a request may start, in order of arrival. It returns false if ctx is done first.
func (p *Pacer) AwaitRequest(ctx context.Context) bool { return p.awaitTurn(ctx, &p.requests) }

// AwaitAccept blocks until the server may accept a connection, or until ctx is done.
func (p *Pacer) AwaitAccept(ctx context.Context) {
	if p != nil && ctx.Err() == nil && !p.tryTurn(&p.accepts) {
		p.awaitTurn(ctx, &p.accepts)
	}
}

// OverloadedFor returns how long pacing has lasted, or 0 if the session has not been at risk during that time.
func (p *Pacer) OverloadedFor() time.Duration {
	if p == nil || !p.conf.Enabled || !p.active.Load() {
		return 0
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.late || p.countDoublings() >= relaxSteps {
		return 0
	}
	return time.Since(p.started)
}

func (p *Pacer) tryTurn(l *lane) bool {
	p.checkHarm()
	if !p.conf.Enabled {
		return true
	}
	if !p.active.Load() {
		l.unpaced.Add(1)
		return true
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	return l.take()
}

func (p *Pacer) awaitTurn(ctx context.Context, l *lane) bool {
	p.mu.Lock()
	turn := make(chan struct{})
	place := l.waiting.PushBack(waiter{turn, time.Now()})
	if !p.running {
		p.running = true
		go p.runRounds()
	}
	p.mu.Unlock()

	select {
	case <-turn:
		return true
	case <-ctx.Done():
		p.mu.Lock()
		defer p.mu.Unlock()
		l.waiting.Remove(place)
		return false
	}
}

// checkHarm starts, tightens or stops pacing, at most once per checkEvery. It runs in the callers' goroutines, because
// a goroutine of its own would wait behind the burst that it has to detect.
func (p *Pacer) checkHarm() {
	age, next := int64(time.Since(p.created)), p.nextCheck.Load()
	if age < next || !p.nextCheck.CompareAndSwap(next, age+int64(checkEvery)) {
		return
	}

	runnable, processors := p.readQueue()
	if p.update(p.conf.Lateness(), runnable, processors) {
		p.conf.OnStart()
	}
}

// update applies a measurement, and reports whether it has started pacing.
func (p *Pacer) update(lateness float64, runnable, processors int) (started bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	now, doublings := time.Now(), p.countDoublings()
	active, lateAt := doublings < relaxSteps, continueAt
	p.scale = max(processors/2, 1)
	if !active {
		lateAt = startAt
		p.burst, p.late, p.throttle.turns = false, false, 0
		p.requests.measureRate(now)
		p.accepts.measureRate(now)
	}

	// Pacing moves a burst from the run queue into the lane, where it remains a danger.
	queued, isBurst := runnable, runnable >= burstQueue*p.scale
	p.burst, p.late = p.burst || isBurst, p.late || lateness >= startAt
	if p.burst {
		queued += p.requests.waiting.Len()
	}

	harmed := isBurst || (lateness >= lateAt && queued >= longQueue*p.scale)
	if !harmed && !p.burst && !p.throttle.isOn() {
		harmed = p.throttle.start(now, lateness, runnable, p.scale)
	}
	p.active.Store(active || harmed)
	if !harmed {
		return false
	}

	p.harmed = now
	if doublings > 0 {
		p.requests.left = 0
		p.accepts.left = 0
	}
	if !active {
		p.started = now
		p.granted = now
	}
	return !active
}

// countDoublings returns how often the turns have doubled since the last harm. The caller must hold mu.
func (p *Pacer) countDoublings() int { return int(min(time.Since(p.harmed)/relaxEvery, relaxSteps)) }

// runRounds hands out turns until no caller is waiting.
func (p *Pacer) runRounds() {
	for more := true; more; {
		began := time.Now()
		p.awaitRound()
		p.adjustThrottle(time.Since(began))
		if p.conf.Lateness() >= criticalAt {
			time.Sleep(rescuePause) //nolint:forbidigo // the pause is the purpose, and each caller waits with its own context
		}
		p.checkHarm()
		more = p.grantTurns()
	}
}

// adjustThrottle applies the duration of a round. Pacing does not relax while the throttle is needed.
func (p *Pacer) adjustThrottle(round time.Duration) {
	healthy := round < longRound && p.conf.Lateness() < continueAt
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.throttle.isOn() {
		return
	}

	now := time.Now()
	runnable, _ := p.readQueue()
	needed := p.throttle.adjust(now, round, runnable, p.requests.waiting.Len(), p.scale)

	// Beyond the fewest turns of ordinary pacing, the turns grow only if pacing relaxes. Waiting requests must not prevent that.
	if needed && (!healthy || p.throttle.turns <= minTurns*p.scale) {
		p.harmed = now
	}
}

// grantTurns starts a round, and reports whether callers are still waiting.
func (p *Pacer) grantTurns() bool {
	lateness := p.conf.Lateness()
	p.mu.Lock()
	defer p.mu.Unlock()

	// The earlier rate is too high if the requests have become more expensive.
	elapsed := min(time.Since(p.granted), relaxEvery)
	if lateness >= criticalAt {
		elapsed = 0
	}
	p.granted = time.Now()

	turns := minTurns * p.scale << p.countDoublings()
	if p.burst && lateness >= criticalAt {
		turns /= rescueShare
	}

	if p.throttle.isOn() {
		p.throttle.turns = min(p.throttle.turns, turns) // for cheap requests, it would otherwise loosen the pacing
		p.requests.grant(p.throttle.turns, 0)
	} else {
		p.requests.grant(turns, elapsed)
	}
	if p.requests.waiting.Len() > 0 && time.Since(p.requests.first().since) >= longWait {
		p.accepts.grant(p.scale, elapsed) // more connections would only lengthen the queue
	} else {
		p.accepts.grant(turns/acceptShare, elapsed)
	}

	p.running = p.requests.waiting.Len()+p.accepts.waiting.Len() > 0
	return p.running
}
