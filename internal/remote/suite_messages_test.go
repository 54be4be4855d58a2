package remote_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/remote"
)

func testAsk(t *testing.T, r *rig) {
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, func(s *remote.Endpoint) {
		s.Handle("who", func(m remote.Message) {
			m.Reply([]byte(m.From.String()+" "+string(m.Payload)), nil)
		})
	})
	got, err := a.Ask(within(t), b.Self(), "who", []byte("calls"))
	if want := a.Self().String() + " calls"; err != nil || string(got) != want {
		t.Fatalf("got %q, %v, want %q", got, err, want)
	}
	if l := a.Lane(b.Self(), remote.Data); l != a.Lane(b.Self(), remote.Data) {
		t.Error("got two lanes for one class and node, want the same one")
	}
	if got := a.Lane(b.Self(), remote.Data).To(); got != b.Self() {
		t.Errorf("To: got %v, want %v", got, b.Self())
	}
}

func testOrder(t *testing.T, r *rig) {
	const count = 5000
	got := make(chan uint64, count)
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, func(s *remote.Endpoint) {
		s.Handle("n", func(m remote.Message) { got <- binary.BigEndian.Uint64(m.Payload) })
	})
	err := postAll(within(t), a.Lane(b.Self(), remote.Data), count, func(i int) remote.Post {
		return remote.Post{Service: "n", Payload: binary.BigEndian.AppendUint64(nil, uint64(i))}
	})
	if err != nil {
		t.Fatal(err)
	}

	for i := range uint64(count) {
		if n := receive(t, got, "a message"); n != i {
			t.Fatalf("got message %d, want %d", n, i)
		}
	}
}

// testFlush checks that flushed asks arrive in order, and that Flush does not block when the receiver is stuck.
func testFlush(t *testing.T, r *rig) {
	entered, release := make(chan struct{}), make(chan struct{})
	got := make(chan int, 200)
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, func(s *remote.Endpoint) {
		s.Handle("stuck", func(remote.Message) { close(entered); <-release })
		s.Handle("n", func(m remote.Message) {
			got <- len(m.Payload)
			if m.Reply != nil {
				m.Reply(nil, nil)
			}
		})
	})
	free := sync.OnceFunc(func() { close(release) })
	t.Cleanup(free)

	l := a.Lane(b.Self(), remote.Data)
	f, flushes := l.(remote.Flusher) // other lanes send by themselves
	answers := make(chan error, 200)
	ask := func(size int) {
		t.Helper()
		if err := l.Post(remote.Post{
			Service: "n", Payload: make([]byte, size), Flushes: flushes, Deadline: time.Now().Add(patience), Done: func(_ []byte, err error) { answers <- err },
		}); err != nil {
			t.Fatal(err)
		}
		if flushes {
			f.Flush()
		}
	}

	for i := range 50 {
		ask(i)
		if err := receive(t, answers, "a reply"); err != nil {
			t.Fatal(err)
		}
		if n := receive(t, got, "a message"); n != i {
			t.Fatalf("got message %d, want %d", n, i)
		}
	}

	if err := l.Post(remote.Post{Service: "stuck"}); err != nil {
		t.Fatal(err)
	}
	receive(t, entered, "the message")
	const size = 10 << 20 // more than what is on its way at a time
	ask(size)             // does not wait for the stuck handler
	for i := range 50 {
		ask(i)
	}

	free()
	for i := range 51 {
		if n := receive(t, got, "a message"); n != i-1 && (i > 0 || n != size) {
			t.Fatalf("got message %d, want %d after that of %d bytes", n, i-1, size)
		}
		if err := receive(t, answers, "a reply"); err != nil {
			t.Fatal(err)
		}
	}
}

func testPassing(t *testing.T, r *rig) {
	const documents, size = 100, 64 << 10 // more than what is on its way at a time
	release := make(chan struct{})
	got := make(chan string, documents+4)
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, func(s *remote.Endpoint) {
		s.Handle("stuck", func(remote.Message) { <-release })
		s.Handle("n", func(m remote.Message) { got <- strings.TrimRight(string(m.Payload), " ") })
	})
	free := sync.OnceFunc(func() { close(release) })
	t.Cleanup(free)
	l := a.Lane(b.Self(), remote.Data)
	post := func(s remote.Service, text string, size int, o remote.Order) {
		t.Helper()
		if err := l.Post(remote.Post{Service: s, Payload: fmt.Appendf(nil, "%-*s", size, text), Order: o}); err != nil {
			t.Fatal(err)
		}
	}
	post("stuck", "", 0, remote.Order{})
	for i := range documents {
		post("n", fmt.Sprint("document ", i), size, remote.Order{Group: 1, Key: 1})
	}

	post("n", "same key", 0, remote.Order{Group: 1, Key: 1})
	post("n", "another key", 0, remote.Order{Group: 1, Key: 2})
	post("n", "whole group", 0, remote.Order{Group: 1})
	post("n", "another group", 0, remote.Order{Group: 2})
	free()
	at := map[string]int{}
	for i := range documents + 4 {
		at[receive(t, got, "a message")] = i
	}

	for i := range documents - 1 {
		if first, second := fmt.Sprint("document ", i), fmt.Sprint("document ", i+1); at[first] > at[second] {
			t.Errorf("%s came after %s, want them in order", first, second)
		}
	}

	last := at[fmt.Sprint("document ", documents-1)]
	for text, passes := range map[string]bool{"same key": false, "another key": true, "whole group": false, "another group": true} {
		if at[text] < last != passes {
			t.Errorf("%s came as number %d, the last document as %d, want it to pass: %v", text, at[text], last, passes)
		}
	}
}

func testNoService(t *testing.T, r *rig) {
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, nil)
	_, err := a.Ask(within(t), b.Self(), "nowhere", nil)
	wantCode(t, err, remote.CodeNoService)
	if !strings.Contains(err.Error(), "nowhere") {
		t.Errorf("got %q, want it to name the service", err)
	}
}

func testHandlerError(t *testing.T, r *rig) {
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, func(s *remote.Endpoint) {
		s.Handle("plain", func(m remote.Message) { m.Reply(nil, errors.New("out of stock")) })
		s.Handle("coded", func(m remote.Message) { m.Reply(nil, &remote.Error{Code: "moved", Text: "to c"}) })
	})
	_, err := a.Ask(within(t), b.Self(), "plain", nil)
	wantCode(t, err, remote.CodeHandler)
	if !strings.Contains(err.Error(), "out of stock") {
		t.Errorf("got %q, want the handler's text in it", err)
	}
	_, err = a.Ask(within(t), b.Self(), "coded", nil)
	wantCode(t, err, "moved")
}

func testPanic(t *testing.T, r *rig) {
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, func(s *remote.Endpoint) {
		echo(s)
		s.Handle("bad", func(remote.Message) { panic("a bug") })
	})
	_, err := a.Ask(within(t), b.Self(), "bad", nil)
	wantCode(t, err, remote.CodeHandler)
	if got, err := a.Ask(within(t), b.Self(), "echo", []byte("x")); err != nil || string(got) != "x" {
		t.Fatalf("after the panic: got %q, %v, want an echo", got, err)
	}
}

func testReplyOnce(t *testing.T, r *rig) {
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, func(s *remote.Endpoint) {
		s.Handle("twice", func(m remote.Message) {
			m.Reply([]byte("first"), nil)
			m.Reply([]byte("second"), nil)
		})
	})
	for range 10 {
		if got, err := a.Ask(within(t), b.Self(), "twice", nil); err != nil || string(got) != "first" {
			t.Fatalf("got %q, %v, want the first reply", got, err)
		}
	}
}

func testDeadline(t *testing.T, r *rig) {
	const wait = 100 * time.Millisecond
	left := make(chan time.Duration, 1)
	late := make(chan func([]byte, error), 1)
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, func(s *remote.Endpoint) {
		echo(s)
		s.Handle("silent", func(m remote.Message) {
			left <- time.Until(m.Deadline)
			late <- m.Reply
		})
	})
	lane := a.Lane(b.Self(), remote.Data)
	if got := receive(t, r.post(lane, "echo", patience), "the echo"); got.err != nil { // connected now
		t.Fatal(got.err)
	}

	var start time.Time
	var got answer
	for notSent := true; notSent; { // retry: a busy machine may miss the deadline
		start = time.Now()
		got = receive(t, r.post(lane, "silent", wait), "the failure")
		e, ok := errors.AsType[*remote.Error](got.err)
		notSent = ok && e.Code == remote.CodeNotSent
	}

	wantCode(t, got.err, remote.CodeTimeout)
	if took := time.Since(start); took < wait {
		t.Errorf("the ask failed after %s, want not before %s", took, wait)
	}
	if d := receive(t, left, "the message"); d > wait {
		t.Errorf("the handler had %s left, want at most %s", d, wait)
	}

	receive(t, late, "the reply function")([]byte("too late"), nil)
	if got, err := a.Ask(within(t), b.Self(), "echo", []byte("x")); err != nil || string(got) != "x" {
		t.Fatalf("after a late reply: got %q, %v, want an echo", got, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() { receive(t, left, "the second message"); cancel() }()
	_, err := a.Ask(ctx, b.Self(), "silent", nil)
	wantCode(t, err, remote.CodeTimeout)
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want it to be context.Canceled", err)
	}
}

func testNoDeadline(t *testing.T, r *rig) {
	a := r.start("a", "", remote.Bounds{}, nil)
	err := a.Lane(a.Self(), remote.Data).Post(remote.Post{Service: "x", Done: func([]byte, error) { t.Error("Done was called after Post returned an error") }})
	wantCode(t, err, remote.CodeNotSent)
}

func testTooLarge(t *testing.T, r *rig) {
	a := r.start("a", "", remote.Bounds{MaxMessage: 1000}, nil)
	b := r.start("b", "", remote.Bounds{MaxMessage: 1000}, echo)
	_, err := a.Ask(within(t), b.Self(), "echo", make([]byte, 1001))
	wantCode(t, err, remote.CodeTooLarge)
	if got, err := a.Ask(within(t), b.Self(), "echo", make([]byte, 1000)); err != nil || len(got) != 1000 {
		t.Fatalf("at the bound: got %d bytes, %v, want 1000", len(got), err)
	}
}

func testReplyTooLarge(t *testing.T, r *rig) {
	a := r.start("a", "", remote.Bounds{MaxMessage: 1000}, nil)
	b := r.start("b", "", remote.Bounds{MaxMessage: 1000}, func(s *remote.Endpoint) {
		s.Handle("much", func(m remote.Message) { m.Reply(make([]byte, 1001), nil) })
	})
	_, err := a.Ask(within(t), b.Self(), "much", nil)
	wantCode(t, err, remote.CodeHandler)
}

func testMegabyte(t *testing.T, r *rig) {
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, echo)
	want := bytes.Repeat([]byte("0123456789abcdef"), 1<<16)
	got, err := a.Ask(within(t), b.Self(), "echo", want)
	if err != nil || !bytes.Equal(got, want) {
		t.Fatalf("got %d bytes, %v, want the %d bytes that were sent", len(got), err, len(want))
	}
}

func testBulk(t *testing.T, r *rig) {
	const count, size = 20000, 8 << 10
	got := make(chan []byte, count)
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, func(s *remote.Endpoint) {
		s.Handle("bulk", func(m remote.Message) { got <- m.Payload })
	})
	payload := func(i int) []byte {
		p := bytes.Repeat([]byte{byte(i)}, size)
		binary.BigEndian.PutUint64(p, uint64(i))
		return p
	}
	ctx, cancel := context.WithCancel(context.Background()) // what bounds it is the wait for each message
	var sender sync.WaitGroup
	sender.Go(func() {
		err := postAll(ctx, a.Lane(b.Self(), remote.Data), count, func(i int) remote.Post {
			return remote.Post{Service: "bulk", Payload: payload(i)}
		})
		if err != nil {
			t.Error(err)
		}
	})
	defer sender.Wait()
	defer cancel()

	for i := range count {
		if p := receive(t, got, "a message"); !bytes.Equal(p, payload(i)) {
			t.Fatalf("message %d: got %d bytes starting %x, want what was sent", i, len(p), p[:min(8, len(p))])
		}
	}
}

// testQueueFull checks that a stuck receiver fills the sender's queue, and that no accepted message is lost.
func testQueueFull(t *testing.T, r *rig) {
	const size = 64 << 10
	bounds := remote.Bounds{QueueLen: 32, QueueBytes: 32 * size}
	release := make(chan struct{})
	handled := make(chan struct{}, 1<<16)
	a := r.start("a", "", bounds, nil)
	b := r.start("b", "", bounds, func(s *remote.Endpoint) {
		s.Handle("slow", func(remote.Message) {
			<-release
			handled <- struct{}{}
		})
	})
	free := sync.OnceFunc(func() { close(release) })
	t.Cleanup(free)

	l := a.Lane(b.Self(), remote.Data)
	posted := 0
	full := func() bool {
		for posted < 1<<16 {
			err := l.Post(remote.Post{Service: "slow", Payload: make([]byte, size)})
			if errors.Is(err, remote.ErrQueueFull) {
				return true
			}
			if err != nil {
				t.Fatalf("Post: got %v, want nil or ErrQueueFull", err)
			}
			posted++
		}
		return false
	}

	// The queue drains into the connection until that is full as well.
	for {
		if !full() {
			t.Fatalf("posted %d messages to a handler that reads none, want ErrQueueFull", posted)
		}
		ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
		err := l.WaitRoom(ctx)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			break
		}
		if err != nil {
			t.Fatalf("WaitRoom: got %v, want nil or the context's error", err)
		}
	}

	woken := make(chan error, 1)
	go func() { woken <- l.WaitRoom(context.Background()) }()
	free()
	if err := receive(t, woken, "room"); err != nil {
		t.Fatalf("WaitRoom: got %v, want nil", err)
	}
	if err := l.Post(remote.Post{Service: "slow"}); err != nil {
		t.Fatalf("Post after WaitRoom: got %v, want nil", err)
	}

	for range posted + 1 {
		receive(t, handled, "a message")
	}
}

func testClasses(t *testing.T, r *rig) {
	release := make(chan struct{})
	a := r.start("a", "", remote.Bounds{}, nil)
	b := r.start("b", "", remote.Bounds{}, func(s *remote.Endpoint) {
		echo(s)
		s.Handle("stuck", func(remote.Message) { <-release })
	})
	t.Cleanup(sync.OnceFunc(func() { close(release) }))
	if err := a.Lane(b.Self(), remote.Data).Post(remote.Post{Service: "stuck"}); err != nil {
		t.Fatal(err)
	}
	if got, err := a.Ask(within(t), b.Self(), "echo", []byte("x")); err != nil || string(got) != "x" {
		t.Fatalf("on the control lane: got %q, %v, want an echo", got, err)
	}
}
