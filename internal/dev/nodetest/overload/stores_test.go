//go:build overload

package overload_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

const ms = time.Millisecond

// A request is one call of the journal.
type request struct {
	node   int
	stream journal.Stream
	write  bool
	// cost is the number of appends in a batch, and otherwise 1.
	cost int
	// at is the time since the load started. It is negative during the calm period before that.
	at time.Duration
}

// A model takes as long as a store needs for a request.
type model func(ctx context.Context, r request) error

// A backend describes a store. Its capacity is in operations per second.
type backend struct {
	name     string
	capacity float64
	// scope is set for a store that throttles.
	scope string
	open  func(d *dice) model
}

// dice is a seeded source of random numbers that is safe for concurrent use.
type dice struct {
	mu sync.Mutex
	r  *rand.Rand
}

func (d *dice) float() float64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.r.Float64()
}

// around returns a duration within 25% of mean.
func (d *dice) around(mean time.Duration) time.Duration {
	return time.Duration(float64(mean) * (0.75 + d.float()/2))
}

func acquire(ctx context.Context, slots chan struct{}) error {
	select {
	case slots <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", journal.ErrUnavailable, ctx.Err())
	}
}

// pool has connections that all nodes share, in order of arrival. A canceled request leaves the queue.
func pool(connections int, latency time.Duration) backend {
	b := degraded(connections, latency, latency)
	b.name = fmt.Sprintf("pool-%dx%v", connections, latency)
	return b
}

// degraded is a pool whose latency changes when the load starts.
func degraded(connections int, before, after time.Duration) backend {
	return backend{fmt.Sprintf("degraded-%dx%v", connections, after), float64(connections) / after.Seconds(), "", func(d *dice) model {
		slots := make(chan struct{}, connections)
		return func(ctx context.Context, r request) error {
			if err := acquire(ctx, slots); err != nil {
				return err
			}
			latency := after
			if r.at < 0 {
				latency = before
			}
			time.Sleep(d.around(latency * time.Duration(r.cost)))
			<-slots
			return nil
		}
	}}
}

// uneven is a pool in which a share of the operations is slow at any load.
func uneven(connections int, fast time.Duration, share float64, slow time.Duration) backend {
	capacity := float64(connections) / ((1-share)*fast.Seconds() + share*slow.Seconds())
	return backend{fmt.Sprintf("uneven-%v-%vx%v", fast, share, slow), capacity, "", func(d *dice) model {
		slots := make(chan struct{}, connections)
		return func(ctx context.Context, _ request) error {
			if err := acquire(ctx, slots); err != nil {
				return err
			}

			latency := fast
			if d.float() < share {
				latency = slow
			}
			time.Sleep(d.around(latency))
			<-slots
			return nil
		}
	}}
}

// unlimited never queues. Its latency rises from 5 ms during ramp. nominal only scales the load.
func unlimited(nominal float64, latency, ramp time.Duration) backend {
	return backend{fmt.Sprintf("unlimited-%v-in-%v", latency, ramp), nominal, "", func(d *dice) model {
		return func(_ context.Context, r request) error {
			share := 1.0
			if ramp > 0 {
				share = min(1, r.at.Seconds()/ramp.Seconds())
			}
			time.Sleep(d.around(max(5*ms, time.Duration(share*float64(latency)))))
			return nil
		}
	}}
}

// batching works like the PostgreSQL journal. Each node has four connections for groups of up to 1024 writes, and
// four for groups of up to 32 reads. All requests of a group finish together, and cannot be withdrawn.
func batching(capacity float64, roundTrip time.Duration) backend { //nolint:unparam // each cell states its whole model
	type job struct {
		cost          int
		sent, removed bool
		done          chan struct{}
	}
	type lanes struct {
		busy  int
		queue []*job
	}
	return backend{fmt.Sprint("batching-", capacity), capacity, "", func(d *dice) model {
		var mu sync.Mutex
		var free time.Time
		var reads, writes [20]lanes
		drain := func(l *lanes, size int) {
			mu.Lock()
			defer mu.Unlock()
			for len(l.queue) > 0 {
				group, cost := l.queue[:min(size, len(l.queue))], 0
				l.queue = l.queue[len(group):]
				for _, j := range group {
					j.sent = true
					if !j.removed {
						cost += j.cost
					}
				}

				takes := max(time.Until(free), 0) + time.Duration(float64(cost)/capacity*float64(time.Second))
				free = time.Now().Add(takes)
				mu.Unlock()
				time.Sleep(takes + d.around(roundTrip))
				mu.Lock()
				for _, j := range group {
					close(j.done)
				}
			}
			l.busy--
		}
		return func(ctx context.Context, r request) error {
			l, size, j := &reads[r.node], 32, &job{cost: r.cost, done: make(chan struct{})}
			if r.write {
				l, size = &writes[r.node], 1024
			}
			mu.Lock()
			l.queue = append(l.queue, j)
			if l.busy < 4 {
				l.busy++
				go drain(l, size)
			}
			mu.Unlock()

			select {
			case <-j.done:
				return nil
			case <-ctx.Done():
			}

			mu.Lock()
			defer mu.Unlock()
			j.removed = true
			if j.sent && r.write {
				return fmt.Errorf("%w: %w", journal.ErrUnknown, ctx.Err())
			}
			return fmt.Errorf("%w: %w", journal.ErrUnavailable, ctx.Err())
		}
	}}
}

// throttling works like the DynamoDB journal. Requests above the capacity are refused, and retried with a backoff
// while they keep one of the node's 256 places. scope selects the requests that count: all in the "table", the
// writes of the flooded "type", or the writes to the "partition" of the flooding tenant.
func throttling(scope string, capacity float64, latency time.Duration) backend {
	return backend{fmt.Sprint("throttled-", scope, "-", capacity), capacity, scope, func(d *dice) model {
		var mu sync.Mutex
		var places [20]chan struct{}
		for i := range places {
			places[i] = make(chan struct{}, 256)
		}

		tokens, filled := capacity, time.Now()
		allow := func(r request) bool {
			if (scope != "table" && (!r.write || r.stream.Type == "other")) || (scope == "partition" && !strings.HasPrefix(r.stream.ID, "large/")) {
				return true
			}
			mu.Lock()
			defer mu.Unlock()
			tokens, filled = math.Min(capacity, tokens+time.Since(filled).Seconds()*capacity), time.Now()
			if tokens < 1 {
				return false
			}
			tokens -= float64(r.cost)
			return true
		}
		return func(ctx context.Context, r request) error {
			if err := acquire(ctx, places[r.node]); err != nil {
				return err
			}
			defer func() { <-places[r.node] }()
			for pause, began := 25*ms, time.Now(); !allow(r); pause = min(2*pause, time.Second) {
				select {
				case <-time.After(latency + time.Duration(d.float()*float64(pause))):
				case <-ctx.Done():
				}
				if ctx.Err() != nil || time.Since(began) > 10*time.Second {
					return fmt.Errorf("%w: %w", journal.ErrUnavailable, journal.ErrSlow)
				}
			}
			time.Sleep(d.around(latency))
			return nil
		}
	}}
}

// modeled is a node's connection to the journal. Claims and the cluster's lease are not delayed.
type modeled struct {
	journal.Journal
	node  int
	model model
	lag   time.Duration
	// begins is when the load starts. It is nil during the setup, which is not delayed.
	begins *atomic.Pointer[time.Time]
}

func (s *modeled) wait(ctx context.Context, stream journal.Stream, write bool, cost int) error {
	begins := s.begins.Load()
	if begins == nil {
		return nil
	}
	return s.model(ctx, request{s.node, stream, write, cost, time.Since(*begins)})
}

func (s *modeled) Unwrap() journal.Journal { return s.Journal }
func (s *modeled) Self() journal.Streams   { return s }
func (s *modeled) CPULag() time.Duration   { return s.lag }
func (s *modeled) Close() error            { return nil }

func (s *modeled) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	if err := s.wait(ctx, batch[0].Stream, true, len(batch)); err != nil {
		results := make([]journal.Result, len(batch))
		for i := range results {
			results[i].Err = err
		}
		return results
	}
	return s.Journal.Append(ctx, batch)
}

func (s *modeled) AppendAtomic(ctx context.Context, batch []journal.Append) error {
	if err := s.wait(ctx, batch[0].Stream, true, 1); err != nil {
		return err
	}
	return journal.AppendAtomic(ctx, s.Journal, batch)
}

func (s *modeled) Load(ctx context.Context, stream journal.Stream) (head journal.Head, err error) {
	if head.Snapshot, _, err = s.Snapshot(ctx, stream); err == nil {
		head.Page, err = s.Journal.Read(ctx, stream, head.Snapshot.Seq, 0)
	}
	return head, err
}

func (s *modeled) Snapshot(ctx context.Context, stream journal.Stream) (journal.Snapshot, bool, error) {
	if err := s.wait(ctx, stream, false, 1); err != nil {
		return journal.Snapshot{}, false, err
	}
	return s.Journal.Snapshot(ctx, stream)
}

func (s *modeled) Read(ctx context.Context, stream journal.Stream, after uint64, limit int) (journal.Page, error) {
	if err := s.wait(ctx, stream, false, 1); err != nil {
		return journal.Page{}, err
	}
	return s.Journal.Read(ctx, stream, after, limit)
}

func (s *modeled) Command(ctx context.Context, stream journal.Stream, id string) (journal.Command, bool, error) {
	if err := s.wait(ctx, stream, false, 1); err != nil {
		return journal.Command{}, false, err
	}
	return s.Journal.Command(ctx, stream, id)
}
