package sharding_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
)

func counterType(shards int) (t *sharding.Type[counter], add sharding.Method[int, int]) {
	t = sharding.NewType[counter]("counter")
	t.Shards = shards
	return t, sharding.Handle(t, "add", (*counter).Add)
}

func TestEveryNodeReachesEveryEntity(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, add := counterType(30)
		w := newWorld(t, 3, nil, typ)
		ctx := within(t, time.Minute)
		for i := range 100 {
			id := fmt.Sprintf("entity-%d", i)
			for turn, n := range w.Nodes {
				got, err := add.Ask(ctx, n, id, 1)
				if err != nil || got != turn+1 {
					t.Fatalf("ask %s from %s: got %d, %v, want %d", id, n.ID, got, err, turn+1)
				}
			}
		}

		total := 0
		for _, n := range w.Nodes {
			s := n.Stats()["counter"]
			total += s.Entities
			if s.Running != 10 || s.Entities == 0 {
				t.Errorf("%s: got %+v, want 10 shards and some entities", n.ID, s)
			}
		}

		if total != 100 {
			t.Errorf("got %d entities in memory, want 100", total)
		}
	})
}

func TestRejectionKeepsIdentityAcrossNodes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, add := counterType(2)
		w := newWorld(t, 2, nil, typ)
		for _, n := range w.Nodes {
			_, err := add.Ask(within(t, time.Second), n, "x", -5)
			wantCode(t, err, sharding.Rejected)
			if !errors.Is(err, errShort) {
				t.Errorf("%s: got %v, want it to be errShort", n.ID, err)
			}
			if r, ok := sharding.AsRefusal(err); !ok || r.Code != "short" || r.Text != "short: 5 missing" {
				t.Errorf("%s: got refusal %+v, want the detail text", n.ID, r)
			}
			if sharding.MayHaveRun(err) {
				t.Errorf("%s: got a refusal that may have run, want one that changed nothing", n.ID)
			}
			var e *sharding.Error
			if !errors.As(err, &e) || e.Type != "counter" || e.ID != "x" {
				t.Errorf("%s: got %v, want the entity named", n.ID, err)
			}
		}
	})
}

func TestInvalidCallsReportCause(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, add := counterType(1)
		text := sharding.NewType[counter]("text")
		text.Shards = 1
		length := sharding.Handle(text, "length", func(_ *counter, s string) (int, error) { return len(s), nil })
		w := newWorld(t, 2, nil, typ, text)
		other := sharding.NewType[counter]("other")
		missing := sharding.Handle(other, "add", (*counter).Add)
		foreign, _ := sharding.MakeMethod[int, int]("counter", "subtract", nil, nil)
		remote := w.Nodes[1]
		ctx := within(t, time.Second)
		for name, c := range map[string]struct {
			call func() error
			want sharding.Code
		}{
			"unknown type":   {func() error { _, err := missing.Ask(ctx, remote, "x", 1); return err }, sharding.UnknownType},
			"unknown method": {func() error { _, err := foreign.Ask(ctx, remote, "x", 1); return err }, sharding.UnknownMethod},
			"zero method":    {func() error { var m sharding.Method[int, int]; return m.Tell(ctx, remote, "x", 1) }, sharding.UnknownMethod},
			"empty id":       {func() error { return add.Tell(ctx, remote, "", 1) }, sharding.Malformed},
			"long id":        {func() error { return add.Tell(ctx, remote, strings.Repeat("x", 513), 1) }, sharding.Malformed},
			"broken id":      {func() error { return add.Tell(ctx, remote, "\xff", 1) }, sharding.Malformed},
			"empty command":  {func() error { return add.Tell(sharding.CommandID(ctx, ""), remote, "x", 1) }, sharding.Malformed},
			"long command": {func() error {
				return add.Tell(sharding.CommandID(ctx, strings.Repeat("x", 257)), remote, "x", 1)
			}, sharding.Malformed},
			"large request": {func() error {
				_, err := length.Ask(ctx, remote, "x", strings.Repeat("x", sharding.MaxPayload))
				return err
			}, sharding.TooLarge},
		} {
			err := c.call()
			wantCode(t, err, c.want)
			if sharding.MayHaveRun(err) {
				t.Errorf("%s: got an error that may have run, want one that has not", name)
			}
		}

		if n, err := length.Ask(ctx, remote, "x", strings.Repeat("x", 100_000)); err != nil || n != 100_000 {
			t.Errorf("got %d, %v, want a large request to pass", n, err)
		}
	})
}

// stored is a type whose ids a journal keeps.
type stored struct{ sharding.Entity }

func (s stored) Definition() *sharding.Definition {
	d := *s.Entity.Definition()
	d.Stored = true
	return &d
}

func TestUnstorableIDIsRejectedImmediately(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, add := counterType(1)
		w := newWorld(t, 2, nil, stored{typ})
		for _, n := range w.Nodes {
			ctx := within(t, time.Minute)
			_, err := add.Ask(ctx, n, "a\x00b", 1)
			wantCode(t, err, sharding.Malformed)
			_, err = add.Ask(sharding.CommandID(ctx, "c\x00d"), n, "a", 1)
			wantCode(t, err, sharding.Malformed)
			_, err = n.FreeEntity(ctx, "counter", "a\x00b", true)
			wantCode(t, err, sharding.Malformed)
		}
	})
	bubble(t, func(t *testing.T) { // what lives in memory alone may have it, as in the releases before
		typ, add := counterType(1)
		w := newWorld(t, 2, nil, typ)
		for i, n := range w.Nodes {
			if got, err := add.Ask(sharding.CommandID(within(t, time.Minute), fmt.Sprintf("c\x00%d", i)), n, "a\x00b", 1); err != nil || got != i+1 {
				t.Errorf("got %d, %v, want %d", got, err, i+1)
			}
		}
	})
}

func TestPanicFailsCallAndResetsEntity(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, add := counterType(1)
		boom := sharding.Handle(typ, "boom", func(s *counter, how string) (int, error) {
			s.N = 99
			if how == "panic" {
				panic("boom")
			}
			return 0, errors.Join(errors.New(how), sharding.ErrStop)
		})
		w := newWorld(t, 2, nil, typ)
		ctx := within(t, time.Minute)
		for _, n := range w.Nodes {
			for _, how := range []string{"panic", "stop"} {
				if got, err := add.Ask(ctx, n, "x", 5); err != nil || got != 5 {
					t.Fatalf("got %d, %v, want 5 of a fresh entity", got, err)
				}
				_, err := boom.Ask(ctx, n, "x", how)
				wantCode(t, err, sharding.Failed)
				if !sharding.MayHaveRun(err) {
					t.Errorf("got %v, want it to say that it may have run", err)
				}
			}
		}
	})
}

// A failed command restarts an entity only if OnStart can rebuild its state.
func TestStateAfterFailedCommand(t *testing.T) {
	for loads, want := range map[bool]int{false: 7, true: 102} {
		bubble(t, func(t *testing.T) {
			typ, add := counterType(1)
			fail := sharding.Handle(typ, "fail", func(*counter, int) (int, error) { return 0, errors.New("a failure") })
			if loads {
				sharding.OnStart(typ, func(_ context.Context, _ string, s *counter) error {
					s.N = 100
					return nil
				})
			}
			node, ctx := newWorld(t, 1, nil, typ).Nodes[0], within(t, time.Minute)

			_, err := add.Ask(ctx, node, "x", 5)
			wantCode(t, err, "")
			_, err = fail.Ask(ctx, node, "x", 0)
			wantCode(t, err, sharding.Failed)
			if got, err := add.Ask(ctx, node, "x", 2); got != want || err != nil {
				t.Errorf("with OnStart %t: got %d, %v, want %d", loads, got, err, want)
			}
		})
	}
}

func TestAskUsesDefaultTimeout(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, add := counterType(1)
		w := ownerless(t, 1, nil, typ)
		began := time.Now()
		_, err := add.Ask(context.Background(), w.Nodes[0], "x", 1)
		wantCode(t, err, sharding.Unavailable)
		if got := time.Since(began); got < sharding.DefaultTimeout || got > sharding.DefaultTimeout+100*time.Millisecond {
			t.Errorf("got %s, want %s or a moment more", got, sharding.DefaultTimeout)
		}
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want it to be context.DeadlineExceeded", err)
		}
	})
}

func TestAskAfterSharedDeadlineFails(t *testing.T) {
	bubble(t, func(t *testing.T) {
		typ, add := counterType(1)
		w := ownerless(t, 1, nil, typ)
		err := w.Nodes[0].AskPast(context.Background(), add.Type(), "x", typ.Definition().Methods[add.Name()], 1)
		wantCode(t, err, sharding.Unavailable)
	})
}

func TestRegionsTalkOverARealTransport(t *testing.T) {
	slowtest.Skip(t)
	typ, add := counterType(10)
	nodes := benchNodes(t, 2, typ)
	ctx := within(t, 30*time.Second)
	for i := range 200 {
		for turn, n := range nodes {
			got, err := add.Ask(ctx, n, fmt.Sprintf("entity-%d", i), 1)
			if err != nil || got != turn+1 {
				t.Fatalf("got %d, %v, want %d", got, err, turn+1)
			}
		}
	}

	_, err := add.Ask(ctx, nodes[0], "x", -1)
	if !errors.Is(err, errShort) {
		t.Errorf("got %v, want errShort", err)
	}
}
