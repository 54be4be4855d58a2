package sharding_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/sharding"
)

// wantLosses checks the lost states of the type "tally" over all nodes.
func (w *world) wantLosses(want map[string]uint64) {
	w.t.Helper()
	got := map[string]uint64{}
	for _, n := range w.Nodes {
		for reason, count := range n.Stats()["tally"].StatesLost {
			if count > 0 {
				got[reason] += count
			}
		}
	}
	if !maps.Equal(got, want) {
		w.t.Errorf("got the losses %v, want %v", got, want)
	}
}

// warningLog collects the warnings of nodes.
type warningLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *warningLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *warningLog) configure(c *sharding.Config) {
	c.Logger = slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func (l *warningLog) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.text.String(), text)
}

// Each case runs a handler and then moves the shard, unless it has another action. The entity's Lifetime ends in
// every case.
func TestStateLossIsCountedByReason(t *testing.T) {
	returns := func(err error) func(*string) error { return func(*string) error { return err } }
	grows := func(n int) func(*string) error {
		return func(s *string) error { *s = strings.Repeat("x", n-len(`""`)); return nil }
	}
	for name, tc := range map[string]struct {
		command, query func(*string) error
		handoff        sharding.Handoff
		action         func(w *world)
		reason         string
		logged, stops  bool
	}{
		"rejection":       {command: returns(errShort), stops: true},
		"failed query":    {query: returns(errors.New("no such seat")), stops: true},
		"later":           {command: returns(sharding.Later(func(answer func(any, error)) { answer(0, nil) })), stops: true},
		"largest state":   {command: grows(sharding.MaxPayload), stops: true},
		"too large":       {command: grows(sharding.MaxPayload + 1), reason: "untransferred", logged: true, stops: true},
		"failed command":  {command: returns(errors.New("too many")), reason: "failed", logged: true},
		"panicking query": {query: func(*string) error { panic("planned") }, reason: "failed", logged: true},
		"panicking later": {command: returns(sharding.Later(func(func(any, error)) { panic("planned") })), reason: "failed", logged: true},
		"ErrStop":         {command: returns(sharding.ErrStop), reason: "passivated", stops: true},
		"idle":            {action: func(*world) { elapse(3 * time.Minute) }, reason: "passivated", stops: true},
		"no transfer":     {handoff: sharding.HandoffBuffer, reason: "moved", stops: true},
		"shutdown":        {action: func(w *world) { w.Nodes[0].End() }, reason: "shutdown", stops: true},
		"expired session": {action: func(w *world) { w.Expire(w.Nodes[0]) }, reason: "revoked", logged: true},
	} {
		subtest(t, name, func(t *testing.T) {
			typ, write := textType()
			if tc.handoff != "" {
				typ.Handoff = tc.handoff
			}
			var stopped, ended atomic.Bool
			sharding.OnStart(typ, func(ctx context.Context, _ string, _ *string) error {
				context.AfterFunc(sharding.Lifetime(ctx), func() { ended.Store(true) })
				return nil
			})
			sharding.OnStop(typ, func(context.Context, string, *string) { stopped.Store(true) })
			command := sharding.Handle(typ, "command", func(s *string, _ int) (int, error) { return 0, tc.command(s) })
			query := sharding.Query(typ, "query", func(s string, _ int) (int, error) { return 0, tc.query(&s) })
			var log warningLog
			w := newWorld(t, 2, log.configure, typ)
			shardtest.MustAsk(sharding.CommandID(t.Context(), "first"), t, write, w.Nodes[0], "e", 1)
			elapse(time.Second)
			if ended.Load() {
				t.Error("the lifetime of a running entity has ended")
			}
			if tc.command != nil {
				_, _ = command.Ask(t.Context(), w.Nodes[0], "e", 0) // most cases fail
			}
			if tc.query != nil {
				_, _ = query.Ask(t.Context(), w.Nodes[0], "e", 0) // all cases fail
			}

			if tc.action != nil {
				tc.action(w)
			} else {
				w.MoveNow(tally0, w.Nodes[1])
			}

			elapse(time.Second)
			if logged := log.has("entity_type=tally entity_id=e reason=" + tc.reason); logged != tc.logged || stopped.Load() != tc.stops || !ended.Load() {
				t.Errorf("got logged, OnStop, ended = %v, %v, %v, want %v, %v, true", logged, stopped.Load(), ended.Load(), tc.logged, tc.stops)
			}
			if tc.reason != "" {
				w.wantLosses(map[string]uint64{tc.reason: 1})
				return
			}

			w.wantLosses(nil)
			if got, err := write.Ask(t.Context(), w.Nodes[0], "e", 0); got == "" {
				t.Errorf("got an empty state, %v", err)
			}
		})
	}
}

func TestUnreadableStateIsReported(t *testing.T) {
	bubble(t, func(t *testing.T) {
		v1, add := tallyType()
		v2 := sharding.NewType[struct{ Renamed int }]("tally")
		v2.Settings = v1.Settings
		get := sharding.Query(v2, "get", func(s struct{ Renamed int }, _ int) (int, error) { return s.Renamed, nil })
		var log warningLog
		w := newWorld(t, 1, nil, v1)
		w.start(log.configure, v2)
		shardtest.MustAsk(t.Context(), t, add, w.Nodes[0], "e", 5)
		w.MoveNow(tally0, w.Nodes[1])
		shardtest.MustAsk(t.Context(), t, get, w.Nodes[1], "e", 0)
		w.wantLosses(map[string]uint64{"unreadable": 1})
		if !log.has("entity_type=tally") || !log.has("Renamed") {
			t.Error("got no warning with the type and the field")
		}
	})
}

func TestTimerInMove(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		subtest(t, fmt.Sprint("OnStart=", restarts), func(t *testing.T) {
			typ, add := tallyType()
			arm := func(ctx context.Context, _ string, _ *tally) error {
				return sharding.StartTimer(ctx, sharding.Timer{Name: "close", After: time.Second, Method: "add", Request: 1})
			}
			open := sharding.HandleContext(typ, "open", func(ctx context.Context, id string, s *tally, _ int) (int, error) { return 0, arm(ctx, id, s) })
			if restarts {
				sharding.OnStart(typ, arm)
			}

			var log warningLog
			w := newWorld(t, 2, log.configure, typ)
			shardtest.MustAsk(t.Context(), t, open, w.Nodes[0], "e", 0)
			w.MoveNow(tally0, w.Nodes[1])
			elapse(2 * time.Second)
			fired := shardtest.MustAsk(t.Context(), t, add, w.Nodes[0], "e", 0) == 1
			if warned := log.has("canceled a timer"); !fired || warned {
				t.Errorf("got fired = %v and warned = %v", fired, warned)
			}
		})
	}
}

// The state survives failed starts, PassivateAfter and another move, and the entity then starts without a call.
func TestFailedOnStartKeepsTransferredState(t *testing.T) {
	for want, fail := range map[sharding.Code]func() error{
		sharding.Unavailable: func() error { return &sharding.Error{Code: sharding.Lost, Type: "other", Err: errors.New("planned")} },
		sharding.Rejected:    func() error { return errShort },
		sharding.Failed:      func() error { panic("planned") },
	} {
		subtest(t, string(want), func(t *testing.T) {
			typ, add := tallyType()
			var down atomic.Bool
			var startedWith atomic.Int64
			sharding.OnStart(typ, func(_ context.Context, _ string, s *tally) error {
				if down.Load() {
					s.N = -1
					return fail()
				}
				startedWith.Store(int64(s.N))
				return nil
			})
			w := newWorld(t, 3, nil, typ)
			shardtest.MustAsk(t.Context(), t, add, w.Nodes[0], "e", 5)
			down.Store(true)
			w.MoveNow(tally0, w.Nodes[1])
			_, err := add.Ask(t.Context(), w.Nodes[1], "e", 1)
			wantCode(t, err, want)
			elapse(5 * time.Minute)
			w.MoveNow(tally0, w.Nodes[2])
			elapse(time.Second)
			down.Store(false)
			elapse(5 * time.Second)
			if got := startedWith.Load(); got != 5 {
				t.Errorf("got a start with %d, want 5", got)
			}
			w.wantLosses(nil)
		})
	}
}
