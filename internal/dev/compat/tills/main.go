// Command tills serves an erasable entity to each kind of caller, through each kind of route. The tests of idempotency keys
// in a mixed cluster also build it with the latest release.
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/app"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// service has the flags and the methods of the program.
type service struct {
	flags struct {
		Undeclared bool `arg:"--undeclared" help:"Omit Public for the callers 'none' and 'plain', as release 15 allows."`
		Swapped    bool `arg:"--swapped" help:"Serve /changing with a function."`
	}

	add   sharding.Method[int, int]
	erase sharding.Method[struct{}, int]
}

// failKey is the context key of a bool that is set if a function must fail after its command.
type failKey struct{}

// muxFor returns a Mux that declares one kind of caller.
func (s *service) muxFor(n *holdfast.Node, caller string) *api.Mux {
	m := api.New(n)
	m.Logger = slog.New(slog.DiscardHandler)
	switch caller {
	case "none", "plain":
		if !s.flags.Undeclared {
			m = m.Public()
		}
	case "public":
		m = m.Public()
	case "name":
		m.User = api.BearerToken
	case "tenant":
		m.Caller = func(*http.Request) (api.Caller, error) { return api.Caller{Tenant: "shop"}, nil }
	case "read":
		m.Read = func(_ http.ResponseWriter, r *http.Request, q any) error { return json.NewDecoder(r.Body).Decode(q) }
		fallthrough
	case "user":
		m.Caller = func(r *http.Request) (api.Caller, error) { return api.Caller{User: api.BearerToken(r)}, nil }
	}
	return m
}

// addFunctions adds routes whose responses differ each time they run.
func (s *service) addFunctions(m *api.Mux, n *holdfast.Node) {
	send := func(ctx context.Context, r sharding.Router, id string, cents int) (string, error) {
		sum, err := s.add.Ask(ctx, r, id, cents)
		if fail, _ := ctx.Value(failKey{}).(bool); fail && err == nil {
			err = errors.New("interrupted")
		}
		return fmt.Sprint(sum, " ", rand.Text()), err
	}

	api.HandleFunc(m, "POST /function/{id}", send)
	api.HandleFunc(m, "POST /node/{id}", func(ctx context.Context, _ sharding.Router, id string, cents int) (string, error) {
		return send(ctx, n, id, cents)
	})
	generate := func(ctx context.Context, r sharding.Router, id string, cents int) (string, error) {
		if _, err := s.add.Ask(ctx, r, id+rand.Text(), cents); err != nil { //holdfastvet:ignore the tests need an ID that is not recorded
			return "", err
		}
		return send(sharding.Live(ctx), r, id, cents) // counts the generated entities
	}
	api.HandleFunc(m, "POST /generated/{id}", generate)
	api.HandleFunc(m, "POST /generated-node/{id}", func(ctx context.Context, _ sharding.Router, id string, cents int) (string, error) {
		return generate(ctx, n, id, cents)
	})
	if s.flags.Swapped {
		api.HandleFunc(m, "POST /changing/{id}", s.add.Ask)
	} else {
		api.Handle(m, "POST /changing/{id}", s.add)
	}
}

// routes serves each kind of caller under its own prefix. The service "plain" has no functions.
func (s *service) routes(n *holdfast.Node) http.Handler {
	all := http.NewServeMux()
	for _, caller := range []string{"plain", "none", "public", "tenant", "name", "user", "read"} {
		m := s.muxFor(n, caller)
		api.Handle(m, "POST /method/{id}", s.add)
		api.Handle(m, "POST /erase/{id}", s.erase)
		if caller != "plain" {
			s.addFunctions(m, n)
		}
		all.Handle("/"+caller+"/", http.StripPrefix("/"+caller, m))
	}

	// The User-Agent is not part of any release's digests.
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		all.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), failKey{}, r.UserAgent() == "fail")))
	})
}

func main() {
	var s service
	tills := persistence.NewType("till", func(sum, cents int) int { return sum + cents })
	tills.Shards = 8
	total := func(sum int) int { return sum }
	s.add = persistence.Handle(tills, "add", func(_, cents int) ([]int, error) { return []int{cents}, nil }, total)
	s.erase = persistence.Erase(tills, "erase", func(int, struct{}) ([]int, error) { return nil, nil }, total)
	app.Main(holdfast.Config{Cluster: "tills", Entities: []sharding.Entity{tills}, HTTP: &holdfast.HTTP{Handler: s.routes}}, &s.flags)
}
