package sharding_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/sharding"
)

// bell is an entity that answers "wait" when "ring" is called.
type bell struct {
	started *int
	waits   []func(any, error)
	busy    bool
}

func (b *bell) Start(context.Context, *sharding.Activation) error { *b.started++; return nil }
func (b *bell) Stop(context.Context)                              {}
func (b *bell) Busy() bool                                        { return b.busy }

func (b *bell) Handle(_ context.Context, c *sharding.Call) (any, error) {
	switch c.Method.Name {
	case "wait":
		return nil, sharding.Later(func(answer func(any, error)) { b.waits = append(b.waits, answer) })
	case "ring":
		text, _ := c.Request.(string)
		for _, answer := range b.waits {
			answer(text, nil)
			answer("twice", nil) // only the first one counts
		}
		b.waits = nil
	case "busy":
		b.busy = c.Request == "yes"
	case "fail":
		return nil, errors.Join(errors.New("a failure"), sharding.ErrStop)
	}
	return "", nil
}

func bellType(started *int) (*definition, map[string]sharding.Method[string, string]) {
	typ := &definition{Name: "bell", Shards: 1, PassivateAfter: time.Minute, New: func() sharding.Behavior { return &bell{started: started} }}
	methods := map[string]sharding.Method[string, string]{}
	for _, name := range []string{"wait", "ring", "busy", "fail"} {
		methods[name] = addMethod[string, string](typ, name)
	}
	typ.Methods["wait"].ReadOnly = true
	return typ, methods
}

func TestLaterDefersReply(t *testing.T) {
	bubble(t, func(t *testing.T) {
		started := 0
		typ, m := bellType(&started)
		w := newWorld(t, 2, nil, typ)
		type got struct {
			text string
			err  error
		}
		answers := make(chan got, 4)
		ask := func(node int, d time.Duration) {
			ctx := within(t, d)
			go func() {
				text, err := m["wait"].Ask(ctx, w.Nodes[node], "a", "")
				answers <- got{text, err}
			}()
			synctest.Wait()
		}
		ask(0, time.Hour)
		ask(1, time.Hour)
		time.Sleep(10 * time.Minute) // who waits keeps it in memory
		shardtest.MustAsk(within(t, time.Minute), t, m["ring"], w.Nodes[0], "a", "ding")
		for range 2 {
			if a := <-answers; a.text != "ding" || a.err != nil {
				t.Errorf("got %q, %v, want ding", a.text, a.err)
			}
		}

		if started != 1 {
			t.Errorf("got %d starts, want 1", started)
		}

		// Its time is up.
		ask(0, time.Second)
		ask(1, time.Second)
		for range 2 {
			wantCode(t, (<-answers).err, sharding.Timeout)
		}

		// The entity is dropped: both ask again, wherever it is.
		ask(0, time.Hour)
		ask(1, time.Hour)
		_, err := m["fail"].Ask(within(t, time.Minute), w.Nodes[0], "a", "")
		wantCode(t, err, sharding.Failed)
		time.Sleep(time.Second)
		shardtest.MustAsk(within(t, time.Minute), t, m["ring"], w.Nodes[1], "a", "dong")
		for range 2 {
			if a := <-answers; a.text != "dong" || a.err != nil {
				t.Errorf("got %q, %v, want dong", a.text, a.err)
			}
		}
	})
}

func TestBusyEntityIsNotPassivated(t *testing.T) {
	bubble(t, func(t *testing.T) {
		started := 0
		typ, m := bellType(&started)
		w := newWorld(t, 1, nil, typ)
		for _, tt := range []struct {
			busy string
			want int
		}{{"yes", 1}, {"no", 1}, {"no", 2}} {
			shardtest.MustAsk(within(t, time.Minute), t, m["busy"], w.Nodes[0], "a", tt.busy)
			if started != tt.want {
				t.Errorf("busy %s: got %d starts, want %d", tt.busy, started, tt.want)
			}
			time.Sleep(10 * time.Minute)
		}
	})
}

func TestThroughRejectsOtherRouters(t *testing.T) {
	bubble(t, func(t *testing.T) {
		counters, add := counterType(1)
		w := newWorld(t, 1, nil, counters)
		node := w.Nodes[0]
		ctx := sharding.RequireRouter(within(t, time.Minute), node, "use the other one")
		if sharding.RouterOf(ctx) != sharding.Router(node) {
			t.Error("RouterOf does not return the router")
		}

		for _, ctx := range []context.Context{ctx, sharding.CommandID(ctx, "a command")} {
			_, err := add.Ask(ctx, node, "a", 1)
			wantCode(t, err, sharding.Malformed)
			if !strings.Contains(err.Error(), "use the other one") {
				t.Errorf("got %v, want the reason", err)
			}
		}

		if got, err := add.Ask(sharding.RequireRouter(ctx, node, ""), node, "a", 1); err != nil || got != 1 {
			t.Errorf("with the ctx free again: got %d, %v, want 1", got, err)
		}
	})
}
