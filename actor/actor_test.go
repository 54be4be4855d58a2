package actor

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
)

// fake is a behavior built from functions.
type fake[M any] struct {
	receive func(*Context[M], M) error
	started func(*Context[M]) error
	stopped func(*Context[M])
}

func (f *fake[M]) Receive(ctx *Context[M], m M) error {
	if f.receive == nil {
		return nil
	}
	return f.receive(ctx, m)
}

func (f *fake[M]) Started(ctx *Context[M]) error {
	if f.started == nil {
		return nil
	}
	return f.started(ctx)
}

func (f *fake[M]) Stopped(ctx *Context[M]) {
	if f.stopped != nil {
		f.stopped(ctx)
	}
}

func props[M any](f fake[M]) Props[M] {
	return Props[M]{New: func() Behavior[M] { return &f }}
}

// newSystem returns a system that is shut down at the end of the test, and must be
// empty then.
func newSystem(tb testing.TB, cfg Config) *System {
	tb.Helper()
	s, err := NewSystem(cfg)
	if err != nil {
		tb.Fatal(err)
	}

	tb.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := s.Shutdown(ctx); err != nil {
			tb.Error(err)
		}
		if got := s.Actors(); got != 0 {
			tb.Errorf("got %d actors after shutdown, want 0", got)
		}
	})
	return s
}

func mustSpawn[M any](tb testing.TB, s *System, p Props[M]) Ref[M] {
	tb.Helper()
	r, err := Spawn(s, p)
	if err != nil {
		tb.Fatal(err)
	}
	return r
}

func mustTell[M any](tb testing.TB, r Ref[M], m M) {
	tb.Helper()
	if err := r.Tell(m); err != nil {
		tb.Fatal(err)
	}
}

// mustEnd waits for the end of an actor, by its Wait or its Drain.
func mustEnd(t *testing.T, wait func(context.Context) error) {
	t.Helper()
	if err := wait(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// errorOf is the error of a call that has a result, too.
func errorOf[T any](_ T, err error) error { return err }

func wantErr(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// log is a list that several goroutines append to.
type log struct {
	mu    sync.Mutex
	lines []string
}

func (l *log) add(format string, a ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, fmt.Sprintf(format, a...))
}

func (l *log) want(t *testing.T, want ...string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Equal(l.lines, want) {
		t.Errorf("got  %q\nwant %q", l.lines, want)
	}
}

func TestMessagesOfOneSenderAreHandledInOrder(t *testing.T) {
	s := newSystem(t, Config{})
	const senders, each = 8, 2000
	last := make([]int, senders) // without a lock on purpose: -race finds concurrent calls
	r := mustSpawn(t, s, Props[[2]int]{Mailbox: senders * each, New: func() Behavior[[2]int] {
		return &fake[[2]int]{receive: func(_ *Context[[2]int], m [2]int) error {
			if m[1] != last[m[0]]+1 {
				return fmt.Errorf("got %d after %d", m[1], last[m[0]])
			}
			last[m[0]] = m[1]
			return nil
		}}
	}})
	var wg sync.WaitGroup
	for i := range senders {
		wg.Go(func() {
			for n := 1; n <= each; n++ {
				if err := r.Tell([2]int{i, n}); err != nil {
					t.Error(err)
				}
			}
		})
	}

	wg.Wait()
	mustEnd(t, r.Drain)
	if err := r.Err(); err != nil {
		t.Error(err)
	}

	for i, n := range last {
		if n != each {
			t.Errorf("sender %d: got %d handled, want %d", i, n, each)
		}
	}
}

func TestFullMailboxRefusesWithoutBlocking(t *testing.T) {
	s := newSystem(t, Config{})
	entered, gate := make(chan struct{}), make(chan struct{})
	r := mustSpawn(t, s, Props[int]{Mailbox: 3, New: func() Behavior[int] {
		return &fake[int]{receive: func(_ *Context[int], m int) error {
			if m == 0 {
				close(entered)
				<-gate
			}
			return nil
		}}
	}})
	mustTell(t, r, 0)
	<-entered
	for i := range 3 {
		mustTell(t, r, i+1)
	}

	wantErr(t, r.Tell(4), ErrMailboxFull)
	if got := r.Queued(); got != 3 {
		t.Errorf("got %d queued, want 3", got)
	}
	close(gate)
	mustEnd(t, r.Drain)
}

func TestNextTakesQueuedMessages(t *testing.T) {
	s := newSystem(t, Config{})
	entered, gate := make(chan struct{}), make(chan struct{})
	var got [][]int // messages that were handled together
	r := mustSpawn(t, s, props(fake[int]{receive: func(ctx *Context[int], m int) error {
		if m == 0 {
			close(entered)
			<-gate
			return nil
		}
		together := []int{m}
		for len(together) < 3 {
			next, ok := ctx.Next()
			if !ok {
				break
			}
			together = append(together, next)
		}
		got = append(got, together)
		return nil
	}}))
	mustTell(t, r, 0)
	<-entered
	for m := 1; m <= 4; m++ {
		mustTell(t, r, m)
	}

	asked := make(chan error)
	go func() {
		_, err := Ask(t.Context(), r, func(func(int, error)) int { return 5 })
		asked <- err
	}()
	for r.Queued() < 5 {
		runtime.Gosched()
	}

	mustTell(t, r, 6)
	close(gate)
	mustEnd(t, r.Drain)
	if err := <-asked; !errors.Is(err, ErrNoReply) {
		t.Errorf("got %v, want %v: the message was handled without a reply", err, ErrNoReply)
	}
	if want := "[[1 2 3] [4] [5 6]]"; fmt.Sprint(got) != want { // 5 waits for its own reply
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestNilMessagesAreRefused(t *testing.T) {
	s := newSystem(t, Config{})
	for _, err := range []error{
		mustSpawn(t, s, props(fake[any]{})).Tell(nil),
		mustSpawn(t, s, props(fake[error]{})).Tell(nil),
		mustSpawn(t, s, props(fake[*int]{})).Tell(nil),
		mustSpawn(t, s, props(fake[func()]{})).Tell(nil),
		mustSpawn(t, s, props(fake[map[int]int]{})).Tell(nil),
		mustSpawn(t, s, props(fake[chan int]{})).Tell(nil),
	} {
		if !errors.Is(err, ErrNilMessage) {
			t.Errorf("got %v, want %v", err, ErrNilMessage)
		}
	}

	if err := mustSpawn(t, s, props(fake[[]int]{})).Tell(nil); err != nil {
		t.Errorf("a nil slice is an empty one: got %v, want no error", err)
	}
}

func TestStopReturnsAndCountsQueuedMessages(t *testing.T) {
	var events, own log
	s := newSystem(t, Config{Events: Events{
		DeadLetter: func(_ string, m any) { events.add("%v", m) },
		Stopped:    func(name string, reason error) { events.add("%s stopped %v", name, reason) },
	}})
	entered, gate := make(chan struct{}), make(chan struct{})
	p := props(fake[int]{
		receive: func(_ *Context[int], m int) error {
			own.add("handled %d", m)
			close(entered)
			<-gate
			return nil
		},
		stopped: func(*Context[int]) { own.add("hook") },
	})
	p.Name = "a"
	p.Undelivered = func(m int) { own.add("undelivered %d", m) }
	p.Stopped = func(reason error) { own.add("stopped %v", reason) }
	r := mustSpawn(t, s, p)
	for i := range 3 {
		mustTell(t, r, i)
	}

	<-entered
	r.Stop()
	wantErr(t, r.Tell(9), ErrStopped)
	close(gate)
	mustEnd(t, r.Wait)
	own.want(t, "handled 0", "hook", "undelivered 1", "undelivered 2", "stopped <nil>")
	events.want(t, "1", "2", "a stopped <nil>")
	if got := s.DeadLetters(); got != 2 {
		t.Errorf("got %d dead letters, want 2", got)
	}

	r.Stop() // harmless
	wantErr(t, r.Tell(9), ErrStopped)
	if _, err := Spawn(s, p); err != nil {
		t.Errorf("the name is free again: got %v, want no error", err)
	}
}

func TestDrainHandlesQueuedMessages(t *testing.T) {
	s := newSystem(t, Config{})
	entered, gate := make(chan struct{}), make(chan struct{})
	var l log
	r := mustSpawn(t, s, props(fake[int]{receive: func(_ *Context[int], m int) error {
		if m == 0 {
			close(entered)
			<-gate
		}
		l.add("%d", m)
		return nil
	}}))
	for i := range 4 {
		mustTell(t, r, i)
	}

	<-entered
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	wantErr(t, r.Drain(ended), context.Canceled)
	wantErr(t, r.Tell(5), ErrStopped)
	close(gate)
	mustEnd(t, r.Drain)
	l.want(t, "0", "1", "2", "3")
	if got := s.DeadLetters(); got != 0 {
		t.Errorf("got %d dead letters, want 0", got)
	}
}

func TestFailuresRestartUntilLimit(t *testing.T) {
	boom := errors.New("boom")
	for _, how := range []struct {
		name string
		fail func() error
		want func(error) bool
	}{
		{"error", func() error { return boom }, func(err error) bool { return errors.Is(err, boom) }},
		{"panic", func() error { panic(boom) }, func(err error) bool {
			var p *PanicError
			return errors.As(err, &p) && errors.Is(err, boom) && len(p.Stack) > 0
		}},
		{"goexit", func() error { runtime.Goexit(); return nil }, func(err error) bool { return errors.Is(err, ErrGoexit) }},
	} {
		t.Run(how.name, func(t *testing.T) {
			var l log
			s := newSystem(t, Config{Events: Events{Restarted: func(string, error) { l.add("restarted") }}})
			made := 0
			var reason error
			r := mustSpawn(t, s, Props[string]{
				MaxRestarts: 2,
				New: func() Behavior[string] {
					made++
					life := made
					return &fake[string]{
						started: func(*Context[string]) error { l.add("started %d", life); return nil },
						stopped: func(*Context[string]) { l.add("stopped %d", life) },
						receive: func(_ *Context[string], m string) error {
							l.add("%s %d", m, life)
							if m == "fail" {
								return how.fail()
							}
							return nil
						},
					}
				},
				Stopped: func(err error) { reason = err },
			})
			for _, m := range []string{"fail", "ok", "fail", "ok", "fail", "never"} {
				mustTellOrStopped(t, r, m)
			}

			mustEnd(t, r.Wait)
			l.want(t, "started 1", "fail 1", "restarted", "stopped 1",
				"started 2", "ok 2", "fail 2", "restarted", "stopped 2",
				"started 3", "ok 3", "fail 3", "stopped 3")
			var limit *RestartLimitError
			if !errors.As(reason, &limit) || limit.MaxRestarts != 2 || !how.want(reason) {
				t.Errorf("got reason %v", reason)
			}
			if got := r.Err(); !errors.Is(got, reason) {
				t.Errorf("got Err %v, want %v", got, reason)
			}
		})
	}
}

func mustTellOrStopped[M any](t *testing.T, r Ref[M], m M) {
	t.Helper()
	if err := r.Tell(m); err != nil && !errors.Is(err, ErrStopped) {
		t.Fatal(err)
	}
}

func TestOldFailuresDoNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSystem(t, Config{})
		p := props(fake[int]{receive: func(*Context[int], int) error { return errors.New("boom") }})
		p.MaxRestarts, p.Within = 1, time.Second
		r := mustSpawn(t, s, p)
		for range 5 {
			mustTell(t, r, 1)
			synctest.Wait()
			time.Sleep(time.Second)
		}
		mustTell(t, r, 1)
		synctest.Wait()
		mustTell(t, r, 1)
		synctest.Wait()
		wantErr(t, r.Tell(1), ErrStopped)
	})
}

func TestFailedStartedCountsAndSkipsStopped(t *testing.T) {
	var l log
	s := newSystem(t, Config{})
	p := props(fake[int]{
		started: func(*Context[int]) error { l.add("start"); return errors.New("no") },
		stopped: func(*Context[int]) { l.add("hook") },
	})
	p.MaxRestarts = 2
	r := mustSpawn(t, s, p)
	mustEnd(t, r.Wait)
	l.want(t, "start", "start", "start")
}

func TestActorEndsDespitePanicsInHooks(t *testing.T) {
	boom := func() { panic("boom") }
	s := newSystem(t, Config{Events: Events{
		Spawned:    func(string) { boom() },
		Restarted:  func(string, error) { boom() },
		Stopped:    func(string, error) { boom() },
		DeadLetter: func(string, any) { boom() },
	}})
	entered, gate := make(chan struct{}), make(chan struct{})
	p := props(fake[int]{
		receive: func(*Context[int], int) error { close(entered); <-gate; boom(); return nil },
		stopped: func(*Context[int]) { runtime.Goexit() },
	})
	undelivered := 0
	p.Undelivered = func(int) { undelivered++; boom() }
	p.Stopped = func(error) { boom() }
	p.MaxRestarts = 1
	r := mustSpawn(t, s, p)
	for i := range 3 {
		mustTell(t, r, i)
	}

	<-entered
	r.Stop()
	close(gate)
	mustEnd(t, r.Wait)
	if undelivered != 2 || s.DeadLetters() != 2 {
		t.Errorf("got %d undelivered and %d dead letters, want 2 and 2", undelivered, s.DeadLetters())
	}
}

func TestSpawnRefusesInvalidProps(t *testing.T) {
	s := newSystem(t, Config{})
	_, err := Spawn(s, Props[int]{Mailbox: -1, MaxRestarts: -1, Within: -1})
	for _, want := range []string{"Props.New", "Props.Mailbox", "Props.MaxRestarts", "Props.Within"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to name %s", err, want)
		}
	}

	wantErr(t, errorOf(Spawn(s, Props[int]{New: func() Behavior[int] { return nil }})), ErrNilBehavior)
	var p *PanicError
	if _, err := Spawn(s, Props[int]{New: func() Behavior[int] { panic("x") }}); !errors.As(err, &p) {
		t.Errorf("got %v, want a PanicError", err)
	}

	named := props(fake[int]{})
	named.Name = "one"
	mustSpawn(t, s, named)
	wantErr(t, errorOf(Spawn(s, named)), ErrNameTaken)
	if got := s.Actors(); got != 1 {
		t.Errorf("got %d actors, want 1", got)
	}
}

// family returns a parent with two children and one grandchild each, and logs how they
// end.
func family(l *log, fail error) Props[string] {
	var at func(depth int) fake[string]
	at = func(depth int) fake[string] {
		return fake[string]{
			started: func(ctx *Context[string]) error {
				if depth == 0 {
					return nil
				}
				for i := range 3 - depth {
					p := props(at(depth - 1))
					p.Name = fmt.Sprint(i)
					if _, err := SpawnChild(ctx, p); err != nil {
						return err
					}
				}
				return nil
			},
			receive: func(*Context[string], string) error { return fail },
			stopped: func(ctx *Context[string]) { l.add("%s", ctx.Name()) },
		}
	}
	p := props(at(2))
	p.Name = "p"
	return p
}

func TestChildrenEndBeforeParent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, how := range []string{"stop", "shutdown", "restart"} {
			var l log
			s := newSystem(t, Config{})
			p := family(&l, errors.New("boom"))
			p.MaxRestarts = 1
			r := mustSpawn(t, s, p)
			synctest.Wait()
			if got := s.Actors(); got != 4 {
				t.Fatalf("got %d actors, want 4", got)
			}

			switch how {
			case "stop":
				r.Stop()
			case "shutdown":
				if err := s.Shutdown(t.Context()); err != nil {
					t.Fatal(err)
				}
				wantErr(t, errorOf(Spawn(s, props(fake[int]{}))), ErrShutdown)
			case "restart":
				mustTell(t, r, "fail")
			}

			synctest.Wait()
			index := func(name string) int { return slices.Index(l.lines, name) }
			if len(l.lines) != 4 || index("p") != 3 || index("p/0/0") > index("p/0") || index("p/1/0") > index("p/1") {
				t.Errorf("%s: got %q, want children first", how, l.lines)
			}

			want := 0
			if how == "restart" {
				want = 4
			}
			if got := s.Actors(); got != want {
				t.Errorf("%s: got %d actors, want %d", how, got, want)
			}
		}
	})
}

func TestShutdownReportsRemainingActorsAndCanBeRepeated(t *testing.T) {
	s := newSystem(t, Config{})
	entered, gate := make(chan struct{}), make(chan struct{})
	r := mustSpawn(t, s, props(fake[int]{receive: func(*Context[int], int) error { close(entered); <-gate; return nil }}))
	mustTell(t, r, 1)
	<-entered
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errors.New("impatient"))
	err := s.Shutdown(ctx)
	if err == nil || !strings.Contains(err.Error(), "left 1 actors running: impatient") {
		t.Errorf("got %v", err)
	}
	close(gate)
	if err := s.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestConcurrentShutdownAndSpawn(t *testing.T) {
	slowtest.Skip(t)
	for range 50 {
		s := newSystem(t, Config{})
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				for {
					r, err := Spawn(s, props(fake[int]{started: func(ctx *Context[int]) error {
						_, err := SpawnChild(ctx, props(fake[string]{}))
						return err
					}}))
					if err != nil {
						return
					}
					_ = r.Tell(1)
				}
			})
		}

		runtime.Gosched()
		if err := s.Shutdown(t.Context()); err != nil {
			t.Error(err)
		}
		wg.Wait()
		if got := s.Actors(); got != 0 {
			t.Errorf("got %d actors, want 0", got)
		}
	}
}

func TestParentNoticesEndOfLastChild(t *testing.T) {
	s := newSystem(t, Config{})
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	for range 10_000 {
		started := make(chan error, 1)
		r := mustSpawn(t, s, props(fake[int]{started: func(ctx *Context[int]) error {
			_, err := SpawnChild(ctx, props(fake[string]{}))
			started <- err
			return err
		}}))
		if err := <-started; err != nil {
			t.Fatal(err)
		}
		r.Stop()
		if err := r.Wait(ctx); err != nil {
			t.Fatal(err)
		}
	}
}

func TestActorStoppedBeforeStartRunsNoHooks(t *testing.T) {
	var l log
	s := newSystem(t, Config{})
	p := props(fake[int]{
		started: func(*Context[int]) error { l.add("started"); return nil },
		stopped: func(*Context[int]) { l.add("stopped") },
	})
	c := newCell(newKind(s, p.withDefaults()), p.New())
	if !s.link(&s.root, &c.node) {
		t.Fatal("got no link")
	}

	c.stop() // like a shutdown in the middle of a spawn
	mk := newMaker()
	mk.cell = c
	if _, err := s.proto.Root.SpawnNamed(mk.props, "early"); err != nil {
		t.Fatal(err)
	}
	if err := (Ref[int]{c}).Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	l.want(t)
}

// For the race detector: the sender creates the queue that the actor checks.
func TestFirstMessageDuringStart(t *testing.T) {
	s := newSystem(t, Config{})
	for range 10_000 {
		var started atomic.Bool
		got := make(chan int, 1)
		r := mustSpawn(t, s, props(fake[int]{
			started: func(*Context[int]) error { started.Store(true); return nil },
			receive: func(_ *Context[int], m int) error { got <- m; return nil },
		}))
		for !started.Load() {
			runtime.Gosched()
		}
		mustTell(t, r, 7)
		if m := <-got; m != 7 {
			t.Fatalf("got message %d, want 7", m)
		}
		r.Stop()
	}
}

func TestRefIsComparableAndZeroRefIsStopped(t *testing.T) {
	s := newSystem(t, Config{})
	var self Ref[int]
	r := mustSpawn(t, s, props(fake[int]{receive: func(ctx *Context[int], _ int) error { self = ctx.Self(); ctx.Stop(); return nil }}))
	mustTell(t, r, 1)
	mustEnd(t, r.Wait)
	if self != r || map[Ref[int]]bool{r: true}[self] != true {
		t.Error("got another Ref from the context")
	}
	var zero Ref[int]
	zero.Stop()
	wantErr(t, zero.Tell(1), ErrStopped)
	if err := zero.Drain(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestProtoactorLog(t *testing.T) {
	var out bytes.Buffer
	s := newSystem(t, Config{Logger: slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))})
	s.proto.Logger().With(slog.String("k", "v")).WithGroup("g").Info("order accepted", slog.String("message", "tea"))
	s.proto.Root.Send(s.proto.NewLocalPID("nobody"), "secret")
	for text, want := range map[string]bool{
		"order accepted": true, "k=v g.message=tea": true, "DeadLetter": true, "nobody": true, "message_type=string": true,
		"secret": false, "started": false,
	} {
		if got := strings.Contains(out.String(), text); got != want {
			t.Errorf("the log contains %q: got %v, want %v\n%s", text, got, want, &out)
		}
	}
}

func TestAllWaitersWake(t *testing.T) {
	s := newSystem(t, Config{})
	r := mustSpawn(t, s, props(fake[int]{}))
	var wg sync.WaitGroup
	for range 10 {
		wg.Go(func() {
			if err := r.Wait(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	r.Stop()
	wg.Wait()
	<-r.Done()
}

func TestIdleActorIsSmall(t *testing.T) {
	// An actor of a kind has nothing else. Others have protoactor's own parts and a place in its
	// process table, see BenchmarkIdle.
	if got, most := unsafe.Sizeof(cell[*int]{}), uintptr(144); got > most {
		t.Errorf("got a cell of %d bytes, want at most %d", got, most)
	}

	s := newSystem(t, Config{})
	entered := make(chan struct{})
	r := mustSpawn(t, s, props(fake[int]{receive: func(_ *Context[int], m int) error {
		if m == 99 {
			close(entered)
		}
		return nil
	}}))
	for i := range 100 {
		mustTell(t, r, i)
	}

	<-entered
	for !idleNow(r) {
		runtime.Gosched()
	}
	if q := r.c.queue.Load(); q != nil && cap(q.in)+cap(q.out) > 2*keepEntries {
		t.Errorf("got an idle actor that keeps %d and %d entries, want at most %d", cap(q.in), cap(q.out), keepEntries)
	}
}

func idleNow[M any](r Ref[M]) bool {
	r.c.mu.Lock()
	defer r.c.mu.Unlock()
	return r.c.flags.Load()&flagScheduled == 0
}
