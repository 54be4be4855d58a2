package remote

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// ending records how asks ended.
type ending struct {
	count int
	err   error
}

func (e *ending) done(_ []byte, err error) {
	e.count++
	e.err = err
}

func newTestOutbox(b Bounds) *outbox { return newOutbox(b, newDeadlines()) }

func mustPost(t *testing.T, o *outbox, p Post) uint64 {
	t.Helper()
	ask, err := o.Post(p)
	if err != nil {
		t.Fatalf("Post: got %v, want nil", err)
	}
	return ask
}

func wantEnding(t *testing.T, e *ending, want Code) {
	t.Helper()
	var err *Error
	if e.count != 1 || !errors.As(e.err, &err) || err.Code != want {
		t.Errorf("got %d calls of Done, the last with %v, want 1 with code %q", e.count, e.err, want)
	}
}

func TestBatchSizeIsLimited(t *testing.T) {
	o := newTestOutbox(Bounds{})
	for _, size := range []int{100, 100, 5000, 100, 700, 100} {
		mustPost(t, o, Post{Service: "s", Payload: make([]byte, size)})
	}
	var got []string
	for {
		batch := o.Take(nil, 1000, time.Now())
		if len(batch) == 0 {
			break
		}
		sizes := ""
		for _, m := range batch {
			sizes += fmt.Sprintf("%d ", len(m.Payload))
		}
		got = append(got, sizes)
	}

	if want := []string{"100 100 ", "5000 ", "100 700 ", "100 "}; !slices.Equal(got, want) {
		t.Errorf("got batches %q, want %q", got, want)
	}
}

func TestOvertakingMessagesKeepOrder(t *testing.T) {
	together := func(a, b Order) bool {
		return a.Group == 0 || b.Group == 0 || (a.Group == b.Group && (a.Key == 0 || b.Key == 0 || a.Key == b.Key))
	}
	for seed := range uint64(40) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		o := newTestOutbox(Bounds{})
		var orders []Order // of the messages, whose payloads begin with their number
		var got []int
		passed := 0
		for len(got) < 300 {
			if len(orders) < 300 && rnd.IntN(3) > 0 {
				size := 8
				if rnd.IntN(4) == 0 {
					size = 64 << 10
				}
				order := Order{Group: uint64(rnd.IntN(8)), Key: uint64(rnd.IntN(4))}
				if order.Group == 0 && rnd.IntN(4) > 0 {
					order.Group = 9
				}
				payload := binary.BigEndian.AppendUint64(make([]byte, 0, size), uint64(len(orders)))
				mustPost(t, o, Post{Payload: payload[:size], Order: order})
				orders = append(orders, order)
				continue
			}

			for _, m := range o.Take(nil, rnd.IntN(1000), time.Now()) {
				n := int(binary.BigEndian.Uint64(m.Payload))
				for _, before := range got {
					if before > n {
						passed++
						if together(orders[before], orders[n]) {
							t.Fatalf("seed %d: message %d %v came after %d %v, want them in order", seed, n, orders[n], before, orders[before])
						}
					}
				}
				got = append(got, n)
			}
		}

		if passed == 0 {
			t.Errorf("seed %d: no message passed another", seed)
		}
	}
}

func TestAskEndsExactlyOnce(t *testing.T) {
	past, later := time.Now().Add(-time.Second), time.Now().Add(time.Minute)
	cause := errors.New("enough")
	for name, c := range map[string]struct {
		deadline time.Time
		end      func(o *outbox, ask uint64)
		want     Code
	}{
		"it expires in the queue": {past, func(o *outbox, _ uint64) { o.Expire(time.Now().Add(time.Second)) }, CodeNotSent},
		"it expires at Take": {past, func(o *outbox, _ uint64) {
			o.Take(nil, 100, time.Now())
			o.Expire(time.Now().Add(time.Second))
		}, CodeNotSent},
		"it expires after sending": {later, func(o *outbox, _ uint64) {
			o.Take(nil, 100, time.Now())
			o.Expire(later.Add(time.Second))
		}, CodeTimeout},
		"it is cancelled in the queue":  {later, func(o *outbox, ask uint64) { o.Cancel(ask, cause) }, CodeNotSent},
		"it is cancelled after sending": {later, func(o *outbox, ask uint64) { o.Take(nil, 100, time.Now()); o.Cancel(ask, cause) }, CodeTimeout},
		"its connection breaks":         {later, func(o *outbox, _ uint64) { o.Take(nil, 100, time.Now()); o.LoseSent("broke") }, CodeLaneLost},
		"the lane closes unsent":        {later, func(o *outbox, _ uint64) { o.Close("over") }, CodeNotSent},
		"the lane closes when sent":     {later, func(o *outbox, _ uint64) { o.Take(nil, 100, time.Now()); o.Close("over") }, CodeLaneLost},
		"a reply comes": {later, func(o *outbox, ask uint64) {
			o.Take(nil, 100, time.Now())
			o.Complete([]askReply{{Ask: ask, Err: &Error{Code: "reply"}}})
		}, "reply"},
	} {
		t.Run(name, func(t *testing.T) {
			o := newTestOutbox(Bounds{})
			e := new(ending)
			ask := mustPost(t, o, Post{Service: "s", Deadline: c.deadline, Done: e.done})
			c.end(o, ask)
			wantEnding(t, e, c.want)
			o.Complete([]askReply{{Ask: ask}})
			o.Cancel(ask, cause)
			o.LoseSent("again")
			o.Expire(later.Add(time.Hour))
			o.Close("again")
			wantEnding(t, e, c.want)
		})
	}
}

func TestLateReplyDoesNotEndNewerAsk(t *testing.T) {
	o := newTestOutbox(Bounds{})
	first, second := new(ending), new(ending)
	deadline := time.Now().Add(time.Minute)
	ask := mustPost(t, o, Post{Deadline: deadline, Done: first.done})
	o.Take(nil, 100, time.Now())
	o.Cancel(ask, errors.New("enough"))
	again := mustPost(t, o, Post{Deadline: deadline, Done: second.done})
	o.Take(nil, 100, time.Now())
	if again == ask {
		t.Fatalf("got number %d twice, want another one", ask)
	}

	o.Complete([]askReply{{Ask: ask}, {Ask: 0}, {Ask: 1 << 40}, {Ask: ^uint64(0)}})
	if second.count != 0 {
		t.Errorf("got %d calls of Done after foreign replies, want 0", second.count)
	}
	o.Complete([]askReply{{Ask: again}})
	if second.count != 1 || second.err != nil {
		t.Errorf("got %d calls of Done, %v, want 1 without error", second.count, second.err)
	}
}

func TestFollowUpAsksAreBatched(t *testing.T) {
	o := newTestOutbox(Bounds{})
	deadline := time.Now().Add(time.Minute)
	var replies []askReply
	taken := 0
	for range 100 {
		again := func([]byte, error) {
			mustPost(t, o, Post{Deadline: deadline, Done: func([]byte, error) {}})
			taken += len(o.Take(nil, 1<<20, time.Now()))
		}
		replies = append(replies, askReply{Ask: mustPost(t, o, Post{Deadline: deadline, Done: again})})
	}

	o.Take(nil, 1<<20, time.Now())
	<-o.Wake()
	o.Complete(replies)
	if taken != 96 {
		t.Errorf("got %d messages sent while replies were handed out, want 96, in packets of 32", taken)
	}

	select {
	case <-o.Wake():
	default:
		t.Error("got no sign that the others can be sent")
	}

	if got := len(o.Take(nil, 1<<20, time.Now())); got != 4 {
		t.Errorf("got %d messages afterwards, want 4", got)
	}
}

func TestAsksExpiredInQueueFreeTheirRoom(t *testing.T) {
	o := newTestOutbox(Bounds{QueueLen: 10})
	now := time.Now()
	ended := 0
	for range 1000 {
		for range 10 {
			mustPost(t, o, Post{Payload: make([]byte, 10), Deadline: now.Add(time.Millisecond), Done: func([]byte, error) { ended++ }})
		}
		if _, err := o.Post(Post{}); !errors.Is(err, ErrQueueFull) {
			t.Fatalf("Post over the bound: got %v, want ErrQueueFull", err)
		}
		now = now.Add(time.Second)
		o.Expire(now)
	}

	if ended != 10000 {
		t.Errorf("got %d asks ended, want 10000", ended)
	}
	mustPost(t, o, Post{Service: "last"})
	if batch := o.Take(nil, 100, now); len(batch) != 1 || batch[0].Service != "last" {
		t.Errorf("got %v, want the one live message", batch)
	}
}

func TestOutboxLimits(t *testing.T) {
	for name, c := range map[string]struct {
		bounds Bounds
		post   Post
		fits   int
	}{
		"messages": {Bounds{QueueLen: 3}, Post{}, 3},
		"bytes":    {Bounds{QueueBytes: 25}, Post{Payload: make([]byte, 10)}, 3},
		"asks":     {Bounds{MaxAsks: 3}, Post{Deadline: time.Now().Add(time.Minute), Done: func([]byte, error) {}}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			o := newTestOutbox(c.bounds)
			for range c.fits {
				mustPost(t, o, c.post)
			}
			if _, err := o.Post(c.post); !errors.Is(err, ErrQueueFull) {
				t.Errorf("one more: got %v, want ErrQueueFull", err)
			}

			ctx, cancel := context.WithCancel(context.Background())
			cancel()
			if err := o.WaitRoom(ctx); !errors.Is(err, context.Canceled) {
				t.Errorf("WaitRoom: got %v, want context.Canceled", err)
			}

			o.Close("over")
			if err := o.WaitRoom(context.Background()); !errors.Is(err, ErrClosed) {
				t.Errorf("WaitRoom after Close: got %v, want ErrClosed", err)
			}
		})
	}
}

func TestAskExpiresWithinTwoTicks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDeadlines()
		ctx, cancel := context.WithCancel(context.Background())
		ran := make(chan struct{})
		go func() { d.Run(ctx); close(ran) }()
		o := newOutbox(Bounds{}, d)
		synctest.Wait() // it sleeps
		for _, wait := range []time.Duration{0, time.Millisecond, 9 * time.Millisecond, 10 * time.Millisecond, 11 * time.Millisecond, 777 * time.Millisecond, 5120 * time.Millisecond, 5121 * time.Millisecond, time.Minute} {
			start := time.Now()
			took := make(chan time.Duration, 1)
			mustPost(t, o, Post{Deadline: start.Add(wait), Done: func([]byte, error) { took <- time.Since(start) }})
			if got := <-took; got < wait || got > wait+2*tick {
				t.Errorf("an ask with %s: got its end after %s, want within two ticks", wait, got)
			}
		}
		cancel()
		<-ran
	})
}

// Deadlines arrive in any order, and the ask for which the timer was set may have finished.
func TestOverlappingAsksExpireWithinTwoTicks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDeadlines()
		go d.Run(t.Context())
		boxes := []*outbox{newOutbox(Bounds{}, d), newOutbox(Bounds{}, d)}

		const asks = 2000
		r := rand.New(rand.NewPCG(1, 1))
		delay := func() time.Duration { return time.Duration(r.Int64N(int64(time.Millisecond) << r.IntN(15))) }
		ended := make(chan struct{}, asks)
		for i := range asks {
			o, canceled := boxes[i%2], i%3 == 0
			deadline := time.Now().Add(delay())
			ask := mustPost(t, o, Post{Deadline: deadline, Done: func([]byte, error) {
				if late := time.Since(deadline); !canceled && (late < 0 || late > 2*tick) {
					t.Errorf("ask %d ended %s after its deadline, want within two ticks", i, late)
				}
				ended <- struct{}{}
			}})
			if canceled {
				o.Cancel(ask, context.Canceled)
			}
			time.Sleep(delay())
		}
		for range asks {
			<-ended
		}
	})
}

func TestUnansweredCountsSinceLastReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newTestOutbox(Bounds{})
		second := func() { time.Sleep(time.Second) }
		want := func(d time.Duration) {
			t.Helper()
			if got := o.Unanswered(); got != d {
				t.Errorf("got %s without an answer, want %s", got, d)
			}
		}
		ask := func() uint64 {
			return mustPost(t, o, Post{Deadline: time.Now().Add(time.Hour), Done: func([]byte, error) {}})
		}
		mustPost(t, o, Post{})
		second()
		want(0) // a tell gets no reply
		first, other := ask(), ask()
		second()
		want(time.Second)
		o.Take(nil, 1<<20, time.Now())
		o.Complete([]askReply{{Ask: first}})
		second()
		want(time.Second) // the other ask is still waiting
		o.Cancel(other, context.Canceled)
		third := ask()
		second()
		want(2 * time.Second)
		o.Take(nil, 1<<20, time.Now())
		o.Complete([]askReply{{Ask: third}})
		second()
		want(0)
	})
}
