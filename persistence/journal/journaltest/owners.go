package journaltest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// The ownership race uses ownersEntities entities, each in its own shard with ownersOfEach
// concurrent owners. An owner claims the shard with the next epoch, reads the entity, and appends
// until it is rejected. This repeats ownerEpochs times, or on a slow store until ownersTime has
// elapsed.
const (
	ownersEntities = 8
	ownersOfEach   = 3
	ownerEpochs    = 12
	ownersTime     = 3 * time.Second
)

// contested is an entity with several nodes that believe to be its owner.
type contested struct {
	stream journal.Stream
	end    time.Time
	epoch  atomic.Uint64
	active atomic.Int64

	mu       sync.Mutex
	acked    map[uint64]string
	read     []ownership
	claims   int
	refusals int
	problems []string
}

// ownership is the state that a new owner has read, and from which it continues.
type ownership struct {
	token journal.Token
	last  uint64
}

func (c *contested) recordViolation(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.problems = append(c.problems, fmt.Sprintf(format, args...))
}

// checkOwnersRace checks that with overlapping owners, acknowledged events are at their positions, and no owner
// writes after a newer one has read.
func checkOwnersRace(t *testing.T, open Open) {
	var entities []*contested
	var wg sync.WaitGroup
	handles := make([]journal.Journal, ownersOfEach)
	for i := range handles {
		handles[i] = openHandle(t, open)
	}

	began := time.Now()
	for n := range ownersEntities {
		c := &contested{stream: journal.Stream{Shard: shard(n), ID: fmt.Sprint("contested-", n)}, end: began.Add(ownersTime), acked: map[uint64]string{}}
		c.active.Store(ownersOfEach)
		entities = append(entities, c)
		for owner, j := range handles {
			wg.Go(func() {
				defer c.active.Add(-1)
				for n := 0; n < ownerEpochs && !c.isOver(); n++ {
					if err := c.runOwner(t.Context(), j, owner); err != nil {
						t.Errorf("%s, owner %d: %v", c.stream.ID, owner, err)
						return
					}
				}
			})
		}
	}

	wg.Wait()
	took := time.Since(began)
	claims, acks, refusals, violations := 0, 0, 0, 0
	for _, c := range entities {
		c.check(t, handles[0])
		for _, p := range c.problems {
			t.Errorf("%s: %s", c.stream.ID, p)
		}
		claims, acks, refusals, violations = claims+c.claims, acks+len(c.acked), refusals+c.refusals, violations+len(c.problems)
	}

	t.Logf("race of owners: %d entities, %d owners each, %d epochs claimed, %d acknowledgements, %d refusals, %d violations in %v",
		ownersEntities, ownersOfEach, claims, acks, refusals, violations, took.Round(time.Millisecond))
	if acks == 0 || refusals == 0 {
		t.Error("the owners did not overlap: the test proves nothing")
	}
}

// runOwner claims the entity and appends until it is refused, or until no other owner is left.
func (c *contested) runOwner(ctx context.Context, j journal.Journal, owner int) error {
	tok, err := j.Claim(ctx, c.stream.Shard, 1, c.epoch.Add(1), fmt.Sprint("owner-", owner))
	if _, fenced := errors.AsType[*journal.FencedError](err); fenced {
		c.recordRejection() // a later claim was faster
		return nil
	}
	if err != nil {
		return err
	}

	page, err := j.Read(ctx, c.stream, 0, 0)
	if _, fenced := errors.AsType[*journal.FencedError](err); fenced {
		c.recordRejection()
		return nil
	}
	if err != nil {
		return err
	}

	last := uint64(len(page.Events))
	c.mu.Lock()
	c.claims++
	c.read = append(c.read, ownership{tok, last})
	c.mu.Unlock()
	if page.More {
		return errors.New("the stream is longer than a page: lower the number of epochs")
	}

	const most = 20 // for each epoch, so that each stream fits into one page
	for range most {
		text := fmt.Sprint(tok.Epoch, "/", last)
		seq, err := appendOne(ctx, j, journal.Append{Stream: c.stream, Token: tok, Expected: last, Events: []journal.Event{event(text)}})
		_, fenced := errors.AsType[*journal.FencedError](err)
		_, behind := errors.AsType[*journal.ConflictError](err)
		switch {
		case fenced, behind:
			c.recordRejection()
			return nil
		case err != nil:
			return err
		}

		last = seq
		c.mu.Lock()
		if other, taken := c.acked[seq]; taken {
			c.problems = append(c.problems, fmt.Sprintf("event %d acknowledged to %s and %s", seq, other, text))
		}
		c.acked[seq] = text
		c.mu.Unlock()

		if c.active.Load() == 1 || c.isOver() {
			return nil // no other owner is left
		}
		runtime.Gosched() // so that owners overlap even on one processor
	}
	return nil
}

// isOver reports whether the time is up. That requires an overlap, which a stalled machine may not have had time for.
func (c *contested) isOver() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.acked) > 0 && c.refusals > 0 && time.Now().After(c.end)
}

func (c *contested) recordRejection() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refusals++
}

// check compares the stream with the acknowledged events and the owners' reads.
func (c *contested) check(t *testing.T, j journal.Journal) {
	t.Helper()
	page, err := j.Read(t.Context(), c.stream, 0, 0)
	if err != nil {
		c.recordViolation("final read: %v", err)
		return
	}

	var before journal.Token
	for _, e := range page.Events {
		if text, ok := c.acked[e.Seq]; !ok || text != string(e.Payload) {
			c.recordViolation("event %d is %q, acknowledged was %q", e.Seq, e.Payload, text)
		}
		if e.Token.Compare(before) < 0 {
			c.recordViolation("event %d has token %v after %v", e.Seq, e.Token, before)
		}
		before = e.Token
		for _, o := range c.read {
			if e.Seq > o.last && e.Token.Compare(o.token) < 0 {
				c.recordViolation("event %d of %v was written after %v had read up to %d", e.Seq, e.Token, o.token, o.last)
			}
		}
	}

	if len(page.Events) != len(c.acked) {
		c.recordViolation("%d events, %d were acknowledged", len(page.Events), len(c.acked))
	}
}

// checkClockJumps checks that times are stored but decide nothing, even if a clock jumps.
func checkClockJumps(t *testing.T, open Open) {
	j := openHandle(t, open)
	tok := claim(t, j, shard(0), 1, 1)
	now := time.Now().Round(time.Microsecond)
	times := []time.Time{now, now.Add(-20 * 365 * 24 * time.Hour), now.Add(20 * 365 * 24 * time.Hour), now.Add(-time.Hour)}
	for n, at := range times {
		a := newAppend(tok, "a", uint64(n), fmt.Sprint(n))
		a.Time, a.Command = at, &journal.Command{ID: fmt.Sprint("c", n), Reply: []byte("r")}
		mustAppend(t, j, a)
	}

	page, err := j.Read(t.Context(), stream("a"), 0, 0)
	if err != nil || len(page.Events) != len(times) {
		t.Fatalf("got %d events %v, want %d", len(page.Events), err, len(times))
	}
	for n, at := range times {
		if e := page.Events[n]; string(e.Payload) != fmt.Sprint(n) || !e.Time.Equal(at) {
			t.Errorf("event %d: got %q at %v, want %d at %v", n+1, e.Payload, e.Time, n, at)
		}
	}

	if newer := claim(t, j, shard(0), 1, 2); newer.Compare(tok) <= 0 {
		t.Errorf("got token %+v after %+v", newer, tok)
	}
	cmd, ok, err := j.Command(t.Context(), stream("a"), "c2")
	if err != nil || !ok || !cmd.Time.Equal(times[2]) {
		t.Errorf("a record from the future: got %+v %v %v, want it at %v", cmd, ok, err, times[2])
	}
}
