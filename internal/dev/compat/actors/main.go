package main

import (
	"net/http"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/sharding/protoactor"
)

func main() {
	echoes := protoactor.NewType("echo", actor.PropsFromFunc(func(actor.Context) {})) // every actor replies to Touch
	// A caller asks an echo as an entity, as a future and as a child, and then replies.
	callers := protoactor.NewType("caller", actor.PropsFromProducer(func() actor.Actor {
		var client *actor.PID
		var missing int
		return actor.ReceiveFunc(func(ctx actor.Context) {
			switch m := ctx.Message().(type) {
			case *actor.PID:
				client, missing = ctx.Sender(), 3
				ctx.Request(m, &actor.Touch{})
				ctx.RequestFuture(m, &actor.Touch{}, sharding.DefaultTimeout).PipeTo(ctx.Self())
				ctx.RequestWithCustomSender(m, &actor.Touch{}, ctx.Spawn(actor.PropsFromFunc(forwardToParent)))
			case *actor.Touched:
				missing--
				if missing == 0 {
					ctx.Send(client, m)
				}
			}
		})
	}))
	echoes.Shards, callers.Shards = 12, 7
	routes := func(n *holdfast.Node) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, err := callers.Request(r.Context(), n, r.URL.Path, echoes.PID(r.URL.Path)); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		})
	}
	app.Main(holdfast.Config{Cluster: "actors", Entities: []sharding.Entity{echoes, callers}, HTTP: &holdfast.HTTP{Handler: routes}}, nil)
}

func forwardToParent(ctx actor.Context) {
	if _, ok := ctx.Message().(*actor.Touched); ok {
		ctx.Forward(ctx.Parent())
		ctx.Stop(ctx.Self())
	}
}
