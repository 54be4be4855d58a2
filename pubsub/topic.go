package pubsub

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"unicode/utf8"

	"github.com/holdfast-go/holdfast/internal/encoding/jsondiff"
	"github.com/holdfast-go/holdfast/internal/encoding/roundtrip"
	"github.com/holdfast-go/holdfast/internal/remote"
	"github.com/holdfast-go/holdfast/sharding"
)

// A Topic is a named channel for messages of type T. Topics are plain values that
// are not tied to a node, so they are usually declared as package-level variables.
type Topic[T any] struct {
	name   string
	codec  sharding.Codec
	values *roundtrip.Type
}

// NewTopic returns a topic with the given name. Messages are encoded with
// [sharding.DefaultCodec].
func NewTopic[T any](name string) Topic[T] { return NewTopicCodec[T](name, sharding.DefaultCodec{}) }

// NewTopicCodec is like [NewTopic] but uses the given codec. All nodes must use
// the same codec for a topic.
func NewTopicCodec[T any](name string, codec sharding.Codec) Topic[T] {
	return Topic[T]{name: name, codec: codec, values: roundtrip.For[T]()}
}

// Name returns the topic's name.
func (t Topic[T]) Name() string { return t.name }

func (t Topic[T]) check() error {
	switch {
	case t.codec == nil:
		return errors.New("pubsub: topic has no codec; create it with NewTopic")
	case len(t.name) < 1 || len(t.name) > MaxName || !utf8.ValidString(t.name):
		return fmt.Errorf("pubsub: topic name %q must be 1 to %d bytes of valid UTF-8", t.name, MaxName)
	}
	return nil
}

// topic is a topic with subscribers on this node. Guarded by PubSub.mu.
type topic struct {
	typ    reflect.Type
	decode func([]byte) (any, error)
	// copy returns an independent copy of a decoded message. It is nil if assignment does that.
	copy        func(any) (any, error)
	subscribers []subscriber
}

// subscriber is a *Subscription[T].
type subscriber interface {
	// offer tries to enqueue a message and returns the number delivered and dropped.
	offer(v any) (delivered, dropped int)
	// setIndex updates the subscriber's index in topic.subscribers. PubSub.mu must be held.
	setIndex(to int)
	// closeChannel closes the subscriber's channel.
	closeChannel()
}

// Publish sends m to all currently known subscribers, local and remote, without
// waiting for them to receive it. Each subscriber receives m at most once, and
// messages published by one goroutine arrive in order. If Publish returns an
// error, m was not sent to any subscriber.
//
// Every subscriber receives its own copy of m. Publish returns an error if m would
// be different after it has been encoded and decoded, even if no subscriber is on
// another node.
func (t Topic[T]) Publish(ctx context.Context, ps *PubSub, m T) error {
	if err := t.check(); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return fmt.Errorf("pubsub: not published: %w", context.Cause(ctx))
	}

	// The message is copied and encoded before any delivery, so that an error means that no subscriber has received it.
	hash := hashOf(t.name)
	ps.mu.RLock()
	remotes := len(ps.remote[hash]) > 0
	ps.mu.RUnlock()
	copied, encoded, err := t.copyAndEncode(m)
	if err != nil {
		return err
	}

	var payload []byte
	if remotes {
		if payload, err = t.encode(m, encoded); err != nil {
			return err
		}
	}

	ps.mu.RLock()
	defer ps.mu.RUnlock()
	if ps.stopped {
		return ErrStopped
	}

	ps.counters.published.Add(1)
	if local := ps.topics[t.name]; local != nil && local.typ == reflect.TypeFor[T]() {
		ps.deliver(local, copied)
	}
	if payload == nil {
		return nil // a peer that subscribed after the check above misses this message
	}

	order := remote.Order{Group: 1} // preserve order across all topics
	for _, p := range ps.remote[hash] {
		if err := p.lane.Post(remote.Post{Service: service, Payload: slices.Clone(payload), Order: order}); err != nil {
			ps.counters.unsent.Add(1)
			continue
		}
		ps.counters.sent.Add(1)
	}
	return nil
}

// copy returns m as a subscriber on another node would receive it.
func (t Topic[T]) copy(m any) (any, error) {
	copied, _, err := t.copyAndEncode(m)
	return copied, err
}

// copyAndEncode is like copy, but also returns the encoding of m if it needed that.
func (t Topic[T]) copyAndEncode(m any) (copied any, encoded []byte, err error) {
	defer func() {
		if r := recover(); r != nil {
			copied, err = nil, fmt.Errorf("pubsub: topic %q: codec panicked: %v", t.name, r)
		}
	}()

	var custom roundtrip.Codec
	if _, ok := t.codec.(sharding.DefaultCodec); !ok {
		custom = t.codec
	}
	if copied, _, ok := t.values.Copy(custom, m, MaxMessage); ok {
		return copied, nil, nil
	}

	b, copied, err := t.values.EncodeAndCopy(custom, m, roundtrip.Message)
	if err != nil {
		return nil, nil, fmt.Errorf("pubsub: topic %q: %w", t.name, err)
	}
	if len(b) > MaxMessage {
		return nil, nil, fmt.Errorf("%w: topic %q: %d bytes exceeds the limit of %d", ErrTooLarge, t.name, len(b), MaxMessage)
	}
	return copied, b, nil
}

// encode returns the packet for a message that copyAndEncode has accepted. encoded may be nil.
func (t Topic[T]) encode(m T, encoded []byte) (payload []byte, err error) {
	if encoded != nil {
		return encodePublish(t.name, encoded), nil
	}
	defer func() {
		if r := recover(); r != nil {
			payload, err = nil, fmt.Errorf("pubsub: topic %q: codec panicked: %v", t.name, r)
		}
	}()
	b, err := t.codec.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("pubsub: topic %q: %w", t.name, err)
	}
	return encodePublish(t.name, b), nil
}

// Options configures a subscription. The zero value selects the defaults.
type Options struct {
	// Buffer is the number of unread messages the subscription can hold. Defaults
	// to 256 and must not exceed 65,536.
	Buffer int
	// DropOldest controls which message is discarded when the buffer is full. By
	// default, the incoming message is dropped. Set DropOldest to drop the oldest
	// buffered message instead, which suits subscribers that only need the latest
	// value.
	DropOldest bool
}

// Subscribe subscribes to the topic on the local node. The caller must close the
// subscription when it is no longer needed.
//
// Peers normally learn about the subscription a few milliseconds after Subscribe returns.
// The subscription misses any messages that they publish before then; call
// [PubSub.AwaitSubscriptions] to wait until every peer is up to date.
func (t Topic[T]) Subscribe(ps *PubSub, o Options) (*Subscription[T], error) {
	if err := t.check(); err != nil {
		return nil, err
	}
	if o.Buffer == 0 {
		o.Buffer = DefaultBuffer
	}
	if o.Buffer < 1 || o.Buffer > MaxBuffer {
		return nil, fmt.Errorf("pubsub: Options.Buffer must be between 1 and %d, or 0 for the default of %d; got %d", MaxBuffer, DefaultBuffer, o.Buffer)
	}

	s := &Subscription[T]{ps: ps, topic: t.name, dropOldest: o.DropOldest, ch: make(chan T, o.Buffer)}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.stopped {
		return nil, ErrStopped
	}

	local := ps.topics[t.name]
	switch {
	case local == nil && len(ps.topics) >= ps.cfg.MaxTopics:
		return nil, fmt.Errorf("%w: %d", ErrTooMany, len(ps.topics))
	case local == nil:
		local = &topic{typ: reflect.TypeFor[T](), decode: t.decode}
		if t.values.Shares() {
			local.copy = t.copy
		}
		ps.topics[t.name] = local
		ps.recordInterest(t.name, true)
	case local.typ != reflect.TypeFor[T]():
		return nil, fmt.Errorf("%w: topic %q has type %v, not %v", ErrOtherType, t.name, local.typ, reflect.TypeFor[T]())
	}

	s.index = len(local.subscribers)
	local.subscribers = append(local.subscribers, s)
	return s, nil
}

func (t Topic[T]) decode(b []byte) (v any, err error) {
	defer func() {
		if r := recover(); r != nil {
			v, err = nil, fmt.Errorf("codec panicked: %v", r)
		}
	}()
	var m T
	if err := t.codec.Unmarshal(b, &m); err != nil {
		return nil, err
	}
	return m, jsondiff.Check(b, m, t.codec.Marshal) // fails if a field was renamed
}

// A Subscription receives the messages published to one topic. It is safe for
// concurrent use.
type Subscription[T any] struct {
	ps         *PubSub
	topic      string
	dropOldest bool
	ch         chan T
	// index is the position in topic.subscribers. Guarded by PubSub.mu.
	index int

	mu      sync.Mutex
	closed  bool
	dropped uint64
}

// C returns the channel on which messages are delivered. The channel is closed
// when Close is called or the node shuts down. Messages that are already buffered
// can still be read.
func (s *Subscription[T]) C() <-chan T { return s.ch }

// Each calls f for every message, in the calling goroutine. It returns nil once the
// subscription is closed and drained, or context.Cause(ctx) if ctx is done first.
func (s *Subscription[T]) Each(ctx context.Context, f func(m T)) error {
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case m, ok := <-s.ch:
			if !ok {
				return nil
			}
			f(m)
		}
	}
}

// Dropped returns the number of messages discarded because the buffer was full.
func (s *Subscription[T]) Dropped() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dropped
}

// Close unsubscribes and closes the channel. It is safe to call more than once.
func (s *Subscription[T]) Close() {
	ps := s.ps
	ps.mu.Lock()
	if t := ps.topics[s.topic]; t != nil {
		if i, last := s.index, len(t.subscribers)-1; i <= last && t.subscribers[i] == subscriber(s) {
			t.subscribers[i] = t.subscribers[last]
			t.subscribers[i].setIndex(i)
			t.subscribers[last] = nil
			t.subscribers = t.subscribers[:last]
		}
		if len(t.subscribers) == 0 {
			delete(ps.topics, s.topic)
			ps.recordInterest(s.topic, false)
		}
	}
	ps.mu.Unlock()
	s.closeChannel()
}

func (s *Subscription[T]) setIndex(to int) { s.index = to }

func (s *Subscription[T]) closeChannel() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.closed = true
		close(s.ch)
	}
}

func (s *Subscription[T]) offer(v any) (delivered, dropped int) {
	m, ok := v.(T)
	if !ok && v != nil {
		return 0, 0 // not reached: a topic has one type
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return 0, 0
	}

	select {
	case s.ch <- m:
		return 1, 0
	default:
	}

	if s.dropOldest {
		// Other goroutines can only receive from the channel, so the send below cannot block.
		select {
		case <-s.ch:
			s.dropped++
			dropped = 1
		default: // the reader emptied the buffer first
		}
		s.ch <- m
		return 1, dropped
	}
	s.dropped++
	return 0, 1
}
