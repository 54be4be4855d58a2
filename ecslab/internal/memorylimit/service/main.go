// Command service has large entities, and workflows that depend on a provider. It uses default settings.
// It must also compile with any earlier release to which its memory use is compared.
package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

const stateBytes = 100_000

type flags struct {
	RequestTimeout time.Duration `arg:"--request-timeout" default:"10s" help:"Time limit for a call."`
	Provider       string        `arg:"--provider" help:"File that records the payments. The provider is down until it exists."`
}

// notes returns the state of an account.
func notes(id string) string { return id + strings.Repeat("x", stateBytes-len(id)) }

// pay sends a request with an idempotency key to the provider.
func pay(provider, key string) error {
	f, err := os.OpenFile(provider, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, key)
	return errors.Join(err, f.Close())
}

func main() {
	var f flags
	accounts := persistence.NewState[string]("account")
	fill := persistence.Update(accounts, "fill", func(_, id string) (string, error) { return notes(id), nil }, func(s string) int { return len(s) })
	intact := persistence.Query(accounts, "intact", func(s, id string) (bool, error) { return s == notes(id), nil })
	payments := workflow.New("payment", func(ctx context.Context, w *workflow.Run, id string) (string, error) {
		return workflow.Step(ctx, w, "pay", func(ctx context.Context) (string, error) { return id, pay(f.Provider, sharding.Key(ctx)) })
	})
	routes := func(n *holdfast.Node) http.Handler {
		mux := http.NewServeMux()
		// Each operation is idempotent, and reports whether its result is correct.
		handle := func(name string, op func(ctx context.Context, id string) (bool, error)) {
			mux.HandleFunc("POST /"+name+"/{id}", func(w http.ResponseWriter, r *http.Request) {
				ctx, cancel := context.WithTimeout(r.Context(), f.RequestTimeout)
				defer cancel()
				switch ok, err := op(ctx, r.PathValue("id")); {
				case sharding.CodeOf(err) == sharding.Overloaded:
					http.Error(w, err.Error(), http.StatusTooManyRequests)
				case err != nil:
					http.Error(w, err.Error(), http.StatusServiceUnavailable)
				case !ok:
					http.Error(w, "wrong result", http.StatusConflict)
				}
			})
		}
		handle("fill", func(ctx context.Context, id string) (bool, error) {
			size, err := fill.Ask(ctx, n, id, id)
			return size == stateBytes, err
		})
		handle("verify", func(ctx context.Context, id string) (bool, error) { return intact.Ask(ctx, n, id, id) })
		handle("start", func(ctx context.Context, id string) (bool, error) { return true, payments.Start(ctx, n, id, id) })
		handle("result", func(ctx context.Context, id string) (bool, error) {
			result, err := payments.Wait(ctx, n, id)
			return result == id, err
		})
		return mux
	}
	app.Main(holdfast.Config{Cluster: "memory", Entities: []sharding.Entity{accounts, payments}, HTTP: &holdfast.HTTP{Handler: routes}}, &f)
}
