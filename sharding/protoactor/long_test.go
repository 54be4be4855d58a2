//go:build system

package protoactor_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
)

// Only a move waits longer than a second, and only for a reply that is expected.
func TestStopWithoutReply(t *testing.T) {
	for _, test := range []struct {
		message string
		move    bool
		want    time.Duration
	}{
		{"child", true, time.Second},
		{"future", true, 4 * time.Second},
		{"entity", true, 4 * time.Second},
		{"entity", false, time.Second},
	} {
		var stopped atomic.Int64
		silent := protoactor.NewType("silent", actor.PropsFromFunc(func(ctx actor.Context) {
			switch m := ctx.Message().(type) {
			case *wrapperspb.StringValue:
				if m.GetValue() == "entity" {
					ctx.ReenterAfter(actor.NewFuture(ctx.ActorSystem(), 9*time.Second), func(any, error) {})
				}
			case *actor.Stopping:
				stopped.CompareAndSwap(0, time.Now().UnixNano())
			}
		}))
		if !test.move {
			silent.PassivateAfter = time.Second
		}

		callers := protoactor.NewType("caller", onText(func(ctx actor.Context, s string) {
			senders := map[string]*actor.PID{
				"child": ctx.Spawn(actor.PropsFromFunc(func(actor.Context) {})), "future": actor.NewFuture(ctx.ActorSystem(), time.Minute).PID(), "entity": ctx.Self(),
			}
			for i := range entities {
				ctx.RequestWithCustomSender(silent.PID(fmt.Sprint(i)), text(s), senders[s])
			}
			ctx.Respond(text("ok"))
		}))
		run(t, func(c *holdfasttest.Cluster) {
			wantReply(c, callers, "a", test.message, "ok")
			start := time.Now()
			if test.move {
				c.Replace(1)
			}
			time.Sleep(10 * time.Second)
			if got := time.Unix(0, stopped.Load()).Sub(start); got < test.want*9/10 || got > test.want+time.Second {
				c.Errorf("%+v: the first actor stopped after %v", test, got)
			}
		}, silent, callers)
	}
}
