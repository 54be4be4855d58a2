package protocol

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"time"
)

const (
	us = time.Microsecond
	ms = time.Millisecond
)

// task is what happens at an event.
type task interface{ run() }

// does is a task that is a function.
type does func()

func (f does) run() { f() }

// event is something that happens at a moment of true time; events at one
// moment happen in the order in which they were scheduled.
type event struct {
	at time.Duration
	t  task
	p  *proc // that does it, unless it is dead by then; nil for the world
	// A message that travels between two hosts is lost if the path is cut when it arrives.
	from, to uint8
	waits    bool   // it is in a list of a window
	next     ticket // in its list
}

// ticket is the place of a scheduled event. 0 is none.
type ticket int32

// Time is cut into windows, and the events of each are in one of nWindows ordered lists. A list
// also has the events of later rounds, at its end. Most lists have one event or none.
const (
	windowBits = 22 // a window has 4 ms
	nWindows   = 1024
)

// kernel is virtual time: a queue of events and the randomness, both of which
// one seed decides. It is single-threaded.
type kernel struct {
	now    time.Duration
	lists  [nWindows]ticket
	events []event // by ticket
	free   ticket  // list of unused places in events
	ended  bool

	source *rand.PCG
	rng    *rand.Rand // of source
	digest uint64
	// tell receives every line of the trace, and tellNote those of the timeline; nil drops them.
	tell, tellNote func(line string)
	steps          int
}

func newKernel(seed uint64) kernel {
	source := rand.NewPCG(seed, 1)
	return kernel{source: source, rng: rand.New(source), digest: 14695981039346656037, events: make([]event, 1, 256)}
}

// at schedules f after d of true time.
func (k *kernel) at(d time.Duration, f func()) { k.schedule(d, nil, does(f)) }

// schedule schedules a task of p, or of the world if that is nil, after d of true time.
func (k *kernel) schedule(d time.Duration, p *proc, t task) ticket {
	i := k.free
	if i != 0 {
		k.free = k.events[i].next
	} else {
		i = ticket(len(k.events))
		k.events = append(k.events, event{})
	}

	at := k.now + max(d, 0)
	link := k.list(at)
	for *link != 0 && k.events[*link].at <= at {
		link = &k.events[*link].next
	}

	e := &k.events[i]
	e.at, e.t, e.p, e.from, e.to, e.waits, e.next = at, t, p, 0, 0, true, *link
	*link = i
	return i
}

func (k *kernel) list(at time.Duration) *ticket { return &k.lists[at>>windowBits&(nWindows-1)] }

// cancel takes back the event that schedule has made of t. It returns false if that has happened.
func (k *kernel) cancel(i ticket, t task) bool {
	if e := &k.events[i]; !e.waits || e.t != t {
		return false
	}
	link := k.list(k.events[i].at)
	for *link != i {
		link = &k.events[*link].next
	}
	k.remove(link)
	return true
}

// remove removes the event that link leads to.
func (k *kernel) remove(link *ticket) {
	i := *link
	e := &k.events[i]
	*link, e.waits, e.next, k.free = e.next, false, k.free, i
}

// next removes the next event until a time, and returns nil when there is none. The next call of
// schedule overwrites it.
func (k *kernel) next(until time.Duration) *event {
	for n := k.now >> windowBits; !k.ended && n <= until>>windowBits; n++ {
		link := &k.lists[n&(nWindows-1)]
		if *link == 0 {
			continue
		}
		if e := &k.events[*link]; e.at>>windowBits == n && e.at <= until {
			k.remove(link)
			k.now = e.at
			k.steps++
			return e
		}
	}
	return nil
}

func (k *kernel) end() { k.ended = true }

// between draws a duration.
func (k *kernel) between(a, b time.Duration) time.Duration {
	return a + time.Duration(k.below(uint64(b-a)+1))
}

// oneIn draws true once in n times.
func (k *kernel) oneIn(n uint64) bool { return k.below(n) == 0 }

// below draws a number below n. It is faster than rng.Uint64N, and has a bias that is far too
// small to matter.
func (k *kernel) below(n uint64) uint64 {
	hi, _ := bits.Mul64(k.source.Uint64(), n)
	return hi
}

// chance draws true with probability p.
func (k *kernel) chance(p float64) bool { return p > 0 && k.rng.Float64() < p }

// addToDigest adds to the digest of the history, by which replays are compared.
func (k *kernel) addToDigest(text string, a, b uint64) {
	h := k.digest
	for i := range len(text) {
		h = (h ^ uint64(text[i])) * 1099511628211
	}
	for _, v := range [3]uint64{uint64(k.now), a, b} {
		h = (h ^ v) * 1099511628211
		h ^= h >> 29
	}
	k.digest = h
}

// traceEvent adds a frequent event to the digest, and to the trace if there is one.
func (k *kernel) traceEvent(kind, who string, a, b uint64) {
	k.addToDigest(kind, a, b)
	if k.tell != nil {
		k.tell(fmt.Sprintf("%12.3fms  %-9s %-4s %d %d", float64(k.now)/1e6, kind, who, a, b))
	}
}

// note adds a line to the timeline of the history.
func (k *kernel) note(format string, args ...any) {
	k.addToDigest("note", uint64(len(format)), 0)
	if k.tellNote != nil {
		k.tellNote(fmt.Sprintf("%12.3fms  ", float64(k.now)/1e6) + fmt.Sprintf(format, args...))
	}
}
