package workflow

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// An attempt keeps its whole output, and the workflow's entity offers it to readers. If the attempt outlives
// its shard, its heartbeats copy the output to each new owner.
//
//	attempt ──write──> output <── entity <──read── any node
//	                     └──heartbeats──> copy <── entity on the next owner

const (
	// readFor is how long a read waits for output.
	readFor = 5 * time.Second
	// keepOutputFor is how long output delays the eviction of its workflow under memory pressure.
	keepOutputFor = 30 * time.Second
	// maxReaders limits the reads that wait for one workflow.
	maxReaders = 10_000
)

// streams holds the streams of one workflow while its entity is in memory. It is guarded by memory.mu.
type streams struct {
	memory *outputMemory
	// used is set before the first output or reader is added. Until then, steps do not take the lock.
	used atomic.Bool
	// outputs has the output of the latest attempt by place, and current the output that readers of a stream get.
	outputs map[string]*output
	current map[string]*output
	readers []*waitingRead
	// finished is set when the workflow has finished, closed when it is erased or does not exist, and
	// stopped when the entity has left memory.
	finished, closed, stopped atomic.Bool
}

type readRequest struct {
	Stream string   `json:"stream"`
	At     Position `json:"at"`
}

// readReply is a Part with encoded values.
type readReply struct {
	Reset  bool     `json:"reset,omitempty"`
	Values values   `json:"values,omitzero"`
	Next   Position `json:"next"`
	Done   bool     `json:"done,omitempty"`
}

// waitingRead is a read whose reply is deferred.
type waitingRead struct {
	readRequest

	// elsewhere is set if the attempt of the position runs on an earlier owner.
	elsewhere bool
	// final is set if the position is the end of the attempt that has decided its step.
	final  bool
	answer func(any, error)
	timer  *time.Timer
}

func (s *streams) lock() {
	s.used.Store(true)
	s.memory.mu.Lock()
}

// unlock releases the lock, and replies to the readers for which something has changed.
func (s *streams) unlock() {
	var replies []func()
	s.readers = slices.DeleteFunc(s.readers, func(w *waitingRead) bool {
		if s.closed.Load() {
			replies = append(replies, func() { w.answer(nil, ErrNotFound) })
		} else if reply := s.replyFor(w); reply.Next != w.At || reply.Done {
			replies = append(replies, func() { w.answer(reply, nil) })
		} else {
			return false
		}
		w.timer.Stop()
		return true
	})
	s.memory.mu.Unlock()

	for _, reply := range replies {
		reply()
	}
}

// replyFor returns the current reply to a read.
func (s *streams) replyFor(w *waitingRead) readReply {
	o, finished := s.current[w.Stream], s.finished.Load()
	if o == nil {
		if w.final || (w.elsewhere && !finished) {
			return readReply{Next: w.At, Done: finished}
		}
		return readReply{Reset: w.At.Attempt != "", Done: finished}
	}

	v := cmp.Or(o.streams[w.Stream], &values{})
	reply := readReply{Next: w.At}
	// An incomplete copy may have fewer values than the reader.
	if id := o.place + ":" + o.token; id != w.At.Attempt || w.At.Offset < 0 || (o.complete && w.At.Offset > v.len()) {
		reply.Reset, reply.Next = w.At.Attempt != "", Position{Attempt: id}
	}

	reply.Values = v.after(reply.Next.Offset, maxPart)
	reply.Next.Offset += reply.Values.len()
	reply.Next.Complete = o.complete && reply.Next.Offset == v.len()
	reply.Done = finished && reply.Next.Complete
	return reply
}

// handleRead replies when a stream has changed.
func (r *runner) handleRead(ctx context.Context, c *sharding.Call) (any, error) {
	h, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	s := &r.attempts.streams
	s.update(&h)
	w := &waitingRead{}
	w.readRequest, _ = c.Request.(readRequest)
	if place, token, ok := strings.Cut(w.At.Attempt, ":"); ok && token != "" {
		step := h.Latest(place)
		w.elsewhere = step.Tries().Token == token
		w.final = w.At.Complete && h.LastAttempt(place, token)
	}

	patience := readFor
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2)
	}
	return nil, sharding.Later(func(answer func(any, error)) {
		w.answer = answer
		s.addReader(w, patience)
	})
}

var errTooManyReaders = errors.New("too many reads are waiting for the output of the workflow")

// addReader adds a reader, which gets a reply within d.
func (s *streams) addReader(w *waitingRead, d time.Duration) {
	s.lock()
	if len(s.readers) >= maxReaders {
		s.memory.mu.Unlock()
		w.answer(nil, &sharding.Error{Code: sharding.Overloaded, Err: errTooManyReaders})
		return
	}
	defer s.unlock()

	s.readers = append(s.readers, w)
	w.timer = time.AfterFunc(d, func() {
		s.lock()
		waiting := len(s.readers)
		s.readers = slices.DeleteFunc(s.readers, func(other *waitingRead) bool { return other == w })
		waiting -= len(s.readers)
		s.memory.mu.Unlock()
		if waiting > 0 {
			w.answer(readReply{Next: w.At}, nil)
		}
	})
}

// update applies the state of the workflow. It discards all output of a workflow that is erased, and the
// incomplete output of one that has finished.
func (s *streams) update(h *history.History) {
	finished, closed := h.End != nil, h.Begun == nil || h.Erased()
	if finished == s.finished.Load() && closed == s.closed.Load() {
		return
	}
	s.finished.Store(finished)
	s.closed.Store(closed)
	if !s.used.Load() {
		return
	}

	s.lock()
	defer s.unlock()
	for _, o := range s.outputs {
		if closed || (finished && !o.complete) {
			s.memory.withdraw(o)
		}
	}
}

// dropReaders forgets the waiting readers when the entity leaves memory. They get no reply from here, because
// package sharding sends their calls to the next owner.
func (s *streams) dropReaders() {
	if !s.used.Load() {
		return
	}
	s.lock()
	defer s.unlock()
	for _, w := range s.readers {
		w.timer.Stop()
	}
	s.readers = nil
}

// stop discards the readers and the output.
func (s *streams) stop() {
	s.stopped.Store(true)
	s.dropReaders()
	if !s.used.Load() {
		return
	}
	s.lock()
	defer s.unlock()
	for _, o := range s.outputs {
		s.memory.withdraw(o)
	}
}

// replaceOutput returns an empty output for an attempt. It takes over the streams of the step's previous attempt.
func (s *streams) replaceOutput(place, token string) *output {
	o := &output{place: place, token: token, streams: map[string]*values{}}
	if s.closed.Load() || s.finished.Load() || s.stopped.Load() {
		return o
	}
	if s.outputs == nil {
		s.outputs, s.current = map[string]*output{}, map[string]*output{}
	}

	if previous := s.outputs[place]; previous != nil {
		for name, current := range s.current {
			if current == previous {
				s.current[name] = o
			}
		}
		s.memory.withdraw(previous)
	}
	o.owner, s.outputs[place] = s, o
	return o
}

// claim makes o the current output of a stream. It returns false if a running attempt has written to the stream.
func (s *streams) claim(o *output, name string) bool {
	previous := s.current[name]
	if o.owner == nil || previous == o {
		return true
	}
	// Incomplete output without a context is a copy from an attempt on another node, which counts as running.
	if previous != nil && !previous.complete && previous.streams[name] != nil && (previous.attempt == nil || previous.attempt.Err() == nil) {
		return false
	}
	s.current[name] = o
	if previous != nil && previous.complete && !slices.Contains(slices.Collect(maps.Values(s.current)), previous) {
		s.memory.withdraw(previous)
	}
	return true
}

// beginAttempt resets the streams of a step whose next attempt starts.
func (s *streams) beginAttempt(a *attempt) {
	if !s.used.Load() {
		return
	}
	s.lock()
	defer s.unlock()
	if s.outputs[a.step.Place] != nil {
		s.outputOf(a)
	}
}

func (s *streams) outputOf(a *attempt) *output {
	if a.output == nil {
		a.output = s.replaceOutput(a.step.Place, a.token)
		a.output.attempt = a.ctx
	}
	return a.output
}

// write adds a value to the output of an attempt. failure is the error from encoding the value.
func (s *streams) write(a *attempt, name string, data []byte, failure error) error {
	s.lock()
	defer s.unlock()
	if a.outputEnded.Load() {
		return errAttemptOver
	}
	o := s.outputOf(a)
	if o.err = cmp.Or(o.err, failure); o.err == nil && o.streams[name] == nil && !s.claim(o, name) {
		o.err = ErrStreamInUse
	}
	s.memory.add(o, name, data)
	a.news.Notify()
	return o.err
}

// endAttempt is called when this node no longer runs an attempt or delivers its result.
func (s *streams) endAttempt(a *attempt) {
	a.outputEnded.Store(true)
	if !s.used.Load() {
		return
	}
	s.lock()
	defer s.unlock()
	if o := a.output; o != nil {
		o.attempt = nil
		s.finishOutput(o, isClosed(a.done))
	}
}

// finishOutput marks o as complete, or discards it if values are missing.
func (s *streams) finishOutput(o *output, returned bool) {
	if o.owner == nil || o.err != nil || !returned {
		s.memory.withdraw(o)
	} else if !o.complete {
		o.complete, o.finished = true, s.memory.finished.PushBack(o)
	}
}

// outputCopy is the part of a heartbeat that copies output.
type outputCopy struct {
	// Streams lists all streams of the attempt, so that a new owner learns what it lacks.
	Streams []streamCopy `json:"streams,omitempty"`
	// Whole is set if the attempt has returned, and could write all its values.
	Whole bool `json:"whole,omitempty"`
}

// streamCopy has the values of a stream after the first From.
type streamCopy struct {
	Name   string `json:"name"`
	From   int    `json:"from,omitempty"`
	Values values `json:"values,omitzero"`
}

// received is the number of values that an owner has, by stream.
type received map[string]int

// lacks reports whether an owner that has replied with have lacks values up to the end of c.
func (have received) lacks(c outputCopy) bool {
	return slices.ContainsFunc(c.Streams, func(s streamCopy) bool { return have[s.Name] < s.From+s.Values.len() })
}

// unsentOutput returns the next output for an owner, and whether there is more.
func (s *streams) unsentOutput(a *attempt, have received, returned bool) (c outputCopy, more bool) {
	s.lock()
	defer s.memory.mu.Unlock()
	if a.output == nil {
		return c, false
	}
	c.Whole = returned && a.output.err == nil
	room := maxPart
	for name, v := range a.output.streams {
		next := streamCopy{Name: name, From: min(have[name], v.len())}
		next.Values = v.after(next.From, room)
		room -= next.Values.size()
		more = more || next.From+next.Values.len() < v.len()
		c.Streams = append(c.Streams, next)
	}
	return c, more
}

// receive adds output from an attempt on an earlier owner. last is set if c has the end of its output.
func (s *streams) receive(place, token string, c outputCopy, last bool) received {
	s.lock()
	defer s.unlock()
	o := s.outputs[place]
	if o == nil && len(c.Streams) == 0 {
		return nil
	}
	if o == nil || o.token != token {
		o = s.replaceOutput(place, token)
	}

	have := received{}
	for _, next := range c.Streams {
		count := func() int { return cmp.Or(o.streams[next.Name], &values{}).len() }
		if o.owner != nil && !o.complete && next.From == count() {
			s.claim(o, next.Name) // a later heartbeat tries again
			for data := range next.Values.all() {
				s.memory.add(o, next.Name, data)
			}
		}
		have[next.Name] = count()
		if o.owner == nil || o.err != nil { // the result must not wait for output that this node discards
			have[next.Name] = next.From + next.Values.len()
		}
	}

	if last && !have.lacks(c) {
		s.finishOutput(o, c.Whole)
	}
	return have
}

// abandonOutput discards the incomplete output of an attempt on an earlier owner.
func (s *streams) abandonOutput(place, token string) {
	s.lock()
	defer s.unlock()
	if o := s.outputs[place]; o != nil && o.token == token && !o.complete {
		s.memory.withdraw(o)
	}
	for _, w := range s.readers {
		w.elsewhere = w.elsewhere && w.At.Attempt != place+":"+token
	}
}
