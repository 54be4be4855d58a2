package protoactor_test

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/holdfasttest"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/slowtest"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
)

func guardian(d actor.Directive) actor.PropsOption {
	return actor.WithGuardian(actor.NewOneForOneStrategy(3, time.Minute, func(any) actor.Directive { return d }))
}

// runAlone is like run, but uses a single node.
func runAlone(t *testing.T, f func(c *holdfasttest.Cluster), typ *protoactor.Type) {
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{typ}}, func(c *holdfasttest.Cluster) {
		f(c)
		time.Sleep(time.Minute)
	})
}

func TestRememberedActorStops(t *testing.T) {
	slowtest.Skip(t)
	for _, tt := range []struct {
		name     string
		messages []string
		alive    int64
	}{
		{"poison", []string{"poison"}, 0},
		{"stop", []string{"stop"}, 0},
		{"message after stop", []string{"poison", "hello"}, 1},
		{"stopped by supervisor", []string{"panic"}, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var alive atomic.Int64
			typ := protoactor.NewType("match", actor.PropsFromFunc(func(ctx actor.Context) {
				switch m := ctx.Message().(type) {
				case *actor.Started:
					alive.Add(1)
				case *actor.Stopped:
					alive.Add(-1)
				case *wrapperspb.StringValue:
					ctx.Respond(m)
					switch m.GetValue() {
					case "poison":
						ctx.Poison(ctx.Self())
					case "stop":
						ctx.Stop(ctx.Self())
					case "panic":
						panic("broken")
					}
				}
			}, guardian(actor.StopDirective)))
			typ.Remember = true
			runAlone(t, func(c *holdfasttest.Cluster) {
				for _, s := range tt.messages {
					wantReply(c, typ, "a", s, s)
				}
				time.Sleep(5 * time.Second)
				c.Replace(0)
				time.Sleep(30 * time.Second)
				if got := alive.Load(); got != tt.alive {
					c.Errorf("got %d actors after a restart, want %d", got, tt.alive)
				}
			}, typ)
		})
	}
}

func TestPanicAtEveryStart(t *testing.T) {
	typ := protoactor.NewType("client", actor.PropsFromFunc(func(ctx actor.Context) {
		if _, ok := ctx.Message().(*actor.Started); ok {
			panic("no database")
		}
	}))
	runAlone(t, func(c *holdfasttest.Cluster) { wantCode(background(), c, typ, "hello", sharding.Failed, "no database") }, typ)
}

func TestEscalatingGuardian(t *testing.T) {
	typ := protoactor.NewType("echo", onText(func(ctx actor.Context, s string) {
		if s == "panic" {
			panic("broken")
		}
		ctx.Respond(text(s))
	}, guardian(actor.EscalateDirective)))
	runAlone(t, func(c *holdfasttest.Cluster) {
		wantCode(background(), c, typ, "panic", sharding.Failed, "broken")
		wantReply(c, typ, "a", "hello", "hello")
	}, typ)
}

func TestRequestInGetRoute(t *testing.T) {
	typ := protoactor.NewType("echo", onText(func(ctx actor.Context, s string) { ctx.Respond(text(s)) }))
	routes := func(n *holdfast.Node) http.Handler {
		m := api.New(n)
		api.HandleFunc(m, "GET /echo/{id}", func(ctx context.Context, _ sharding.Router, id string, _ struct{}) (string, error) {
			return request(ctx, n, typ, id, "hello")
		})
		return m
	}
	holdfasttest.Run(t, holdfasttest.Config{Runs: 1, Nodes: 1, Entities: []sharding.Entity{typ}, Handler: routes}, func(c *holdfasttest.Cluster) {
		req, _ := http.NewRequestWithContext(background(), http.MethodGet, "http://service/echo/a", http.NoBody)
		resp, err := c.Client().Do(req)
		if err != nil {
			c.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			c.Errorf("got status %d, want 200", resp.StatusCode)
		}
		time.Sleep(time.Minute)
	})
}
