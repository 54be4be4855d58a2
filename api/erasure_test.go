package api_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/persistence/persistencetest"
	"github.com/holdfast-go/holdfast/seal"
	"github.com/holdfast-go/holdfast/sharding"
	"github.com/holdfast-go/holdfast/workflow"
)

func TestRecordedResponseIsErasedWithItsSource(t *testing.T) {
	const email = "eve@example.com"
	people := persistence.NewType("person", func(_, e string) string { return e })
	register := persistence.Handle(people, "register", func(_, e string) ([]string, error) { return []string{e}, nil }, strings.Clone)
	lookUp := persistence.Query(people, "read", func(s string, _ struct{}) (string, error) { return s, nil })
	erase := persistence.Erase(people, "erase", func(string, struct{}) ([]string, error) { return nil, nil }, func(string) bool { return true })
	echoes := workflow.New("echo", func(_ context.Context, _ *workflow.Run, s string) (string, error) { return s, nil })
	keys := seal.New(seal.InJournal(memory.New()), seal.Config{})
	sealed, err := seal.Seal(t.Context(), keys, "sealed", email)
	if err != nil {
		t.Fatal(err)
	}

	desks := persistence.NewType("desk", func(n, _ int) int { return n + 1 })
	relay := persistence.QueryResult(desks, "relay", func(ctx context.Context, r persistence.Result[int], _ struct{}) (string, error) {
		return lookUp.Ask(ctx, sharding.RouterOf(ctx), r.ID, struct{}{})
	})
	unrelated := persistence.QueryResult(desks, "unrelated", func(ctx context.Context, r persistence.Result[int], _ struct{}) (string, error) {
		return lookUp.Ask(context.Background(), sharding.RouterOf(ctx), r.ID, struct{}{}) //nolint:contextcheck // the router carries the run
	})
	together := persistence.QueryResult(desks, "together", func(ctx context.Context, r persistence.Result[int], q struct{}) (reply string, err error) {
		err = persistence.Transact(ctx, sharding.RouterOf(ctx), lookUp.On("another", q, nil), lookUp.On(r.ID, q, &reply))
		return reply, err
	})
	outcome := persistence.QueryResult(desks, "outcome", func(ctx context.Context, r persistence.Result[int], _ struct{}) (string, error) {
		history, err := echoes.Export(ctx, sharding.RouterOf(ctx), r.ID)
		return string(history), err
	})
	open := persistence.QueryResult(desks, "open", func(ctx context.Context, _ persistence.Result[int], v seal.Sealed) (string, error) {
		return seal.Open[string](ctx, keys, v)
	})
	count := persistence.HandleResult(desks, "count", func(ctx context.Context, r persistence.Result[int], _ struct{}) ([]int, error) {
		_, err := lookUp.Ask(ctx, sharding.RouterOf(ctx), r.ID, struct{}{})
		return []int{1}, err
	}, func(r persistence.Result[int]) int { return r.State })
	sessions := sharding.NewType[struct{}]("session")
	greet := sharding.HandleContext(sessions, "greet", func(ctx context.Context, id string, _ *struct{}, q struct{}) (string, error) {
		return relay.Ask(context.Background(), sharding.RouterOf(ctx), id, q) //nolint:contextcheck // the router carries the run
	})
	n := nodeWith(t, nil, people, echoes, desks, sessions)
	erasePerson := func(id string) error { _, err := erase.Ask(t.Context(), n, id, struct{}{}); return err }

	through := func(m sharding.Method[struct{}, string]) func(context.Context, sharding.Router, string) (string, error) {
		return func(ctx context.Context, r sharding.Router, id string) (string, error) {
			_, _ = register.Ask(t.Context(), n, id, email) //nolint:contextcheck // not part of the request
			return m.Ask(ctx, r, id, struct{}{})
		}
	}

	for _, tt := range []struct {
		name  string
		f     func(ctx context.Context, r sharding.Router, id string) (string, error)
		erase func(id string) error
	}{
		{"command", func(ctx context.Context, r sharding.Router, id string) (string, error) {
			return register.Ask(ctx, r, id, email)
		}, erasePerson},
		{"query", func(ctx context.Context, r sharding.Router, id string) (string, error) {
			_, _ = register.Ask(t.Context(), n, id, email) //nolint:contextcheck // not part of the request
			_, _ = lookUp.Ask(ctx, r, "another", struct{}{})
			return lookUp.Ask(ctx, r, id, struct{}{})
		}, erasePerson},
		{"watch", func(ctx context.Context, r sharding.Router, id string) (reply string, err error) {
			_, _ = register.Ask(t.Context(), n, id, email) //nolint:contextcheck // not part of the request
			for reply, err = range lookUp.Watch(ctx, r, id, struct{}{}) {
				break
			}
			return reply, err
		}, erasePerson},
		{"node", func(ctx context.Context, _ sharding.Router, id string) (string, error) {
			return register.Ask(ctx, n, id, email)
		}, erasePerson},
		{"transaction", func(ctx context.Context, r sharding.Router, id string) (reply string, err error) {
			err = persistence.Transact(ctx, r, register.On("another", "x", nil), register.On(id, email, &reply))
			return reply, err
		}, erasePerson},
		{"workflow", func(ctx context.Context, r sharding.Router, id string) (string, error) {
			return echoes.Run(ctx, r, id, email)
		}, func(id string) error { return echoes.Erase(t.Context(), n, id, "") }},
		{"through-query", through(relay), erasePerson},
		{"through-two-entities", through(greet), erasePerson},
		{"through-unrelated-context", through(unrelated), erasePerson},
		{"through-transaction", through(together), erasePerson},
		{"workflow-through-query", func(ctx context.Context, r sharding.Router, id string) (string, error) {
			_ = echoes.Start(t.Context(), n, id, email) //nolint:contextcheck // not part of the request
			return outcome.Ask(ctx, r, id, struct{}{})
		}, func(id string) error { return echoes.Erase(t.Context(), n, id, "") }},
		{"sealed", func(ctx context.Context, _ sharding.Router, _ string) (string, error) {
			return seal.Open[string](ctx, keys, sealed)
		}, func(id string) error { return keys.Erase(t.Context(), id) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var runs atomic.Int32
			m := quietMux(n)
			api.HandleFunc(m, "POST /{id}", func(ctx context.Context, r sharding.Router, id string, _ struct{}) (string, error) {
				runs.Add(1)
				return tt.f(ctx, r, id)
			})
			for range 2 {
				request{"POST", "/" + tt.name, "", "", 200, email}.send(t, m, keyHeader, "k")
			}

			found := persistencetest.Find(t, email, n.Journal())
			if got := slices.ContainsFunc(found, func(place string) bool { return strings.Contains(place, "recorded response") }); got != (tt.name != "sealed") {
				t.Errorf("before the erasure, Find returns %q", found)
			}
			if err := tt.erase(tt.name); err != nil {
				t.Fatal(err)
			}

			request{"POST", "/" + tt.name, "", "", 410, `"response-erased"`}.send(t, m, keyHeader, "k")
			if found := persistencetest.Find(t, email, n.Journal()); len(found) > 0 || runs.Load() != 1 {
				t.Errorf("got %d runs and the data in %q, want 1 run and no data", runs.Load(), found)
			}
		})
	}

	t.Run("erased before the response is recorded", func(t *testing.T) {
		if _, err := register.Ask(t.Context(), n, "late", email); err != nil {
			t.Fatal(err)
		}
		m := quietMux(n)
		api.HandleFunc(m, "POST /late/{id}", func(ctx context.Context, r sharding.Router, id string, q struct{}) (string, error) {
			reply, err := relay.Ask(ctx, r, id, q)
			return "<" + reply + ">", errors.Join(err, erasePerson(id))
		})
		request{"POST", "/late/late", "", "", 200, email}.send(t, m, keyHeader, "k")
		if found := persistencetest.Find(t, email, n.Journal()); len(found) > 0 {
			t.Errorf("the data is in %q", found)
		}
	})

	t.Run("opened by an entity", func(t *testing.T) {
		value, err := seal.Seal(t.Context(), keys, "opened", email)
		if err != nil {
			t.Fatal(err)
		}
		m := quietMux(n)
		api.HandleFunc(m, "POST /opened/{id}", func(ctx context.Context, r sharding.Router, id string, _ struct{}) (string, error) {
			text, err := open.Ask(ctx, r, id, value)
			if err != nil {
				return "unreadable", nil //nolint:nilerr // the response shows it
			}
			return text, nil
		})
		request{"POST", "/opened/a", "", "", 200, email}.send(t, m, keyHeader, "k")
		if err := keys.Erase(t.Context(), "opened"); err != nil {
			t.Fatal(err)
		}
		request{"POST", "/opened/a", "", "", 200, "unreadable"}.send(t, m, keyHeader, "k")
	})

	t.Run("reply from stored state is kept", func(t *testing.T) {
		m := quietMux(n)
		api.HandleFunc(m, "POST /count/{id}", count.Ask)
		for range 2 {
			request{"POST", "/count/counted", "", "", 200, "1"}.send(t, m, keyHeader, "k")
			if err := erasePerson("counted"); err != nil {
				t.Fatal(err)
			}
		}
	})

	t.Run("method route", func(t *testing.T) {
		m := quietMux(n)
		api.Handle(m, "PUT /people/{id}", register)
		request{"PUT", "/people/direct", "", `"other"`, 200, "other"}.send(t, m, keyHeader, "k")
		if err := erasePerson("direct"); err != nil {
			t.Fatal(err)
		}
		request{"PUT", "/people/direct", "", `"other"`, 410, `"response-erased"`}.send(t, m, keyHeader, "k")
	})

	t.Run("erasing function", func(t *testing.T) {
		m := quietMux(n)
		api.HandleFunc(m, "DELETE /erase/{id}", erase.Ask)
		api.HandleFunc(m, "DELETE /check/{id}", func(ctx context.Context, r sharding.Router, id string, q struct{}) (struct{}, error) {
			_, _ = lookUp.Ask(ctx, r, id, q)
			_, err := erase.Ask(ctx, r, id, q)
			return q, err
		})
		for range 2 {
			request{"DELETE", "/erase/a", "", "", 200, "true"}.send(t, m, keyHeader, "k")
			request{"DELETE", "/check/b", "", "", 204, ""}.send(t, m, keyHeader, "k")
		}
	})

	// A node that has not used the keys yet runs the function again, and does not repeat its commands.
	t.Run("unknown keys", func(t *testing.T) {
		for range 2 {
			m := quietMux(n)
			api.HandleFunc(m, "POST /unknown/{id}", func(ctx context.Context, r sharding.Router, id string, _ struct{}) (string, error) {
				if _, err := seal.Seal(ctx, keys, id, "value"); err != nil {
					return "", err
				}
				return register.Ask(ctx, r, id, "value")
			})
			request{"POST", "/unknown/c", "", "", 200, "value"}.send(t, m, keyHeader, "k")
		}
		if got, err := people.Load(t.Context(), n.Journal(), "c"); err != nil || got.Seq != 1 {
			t.Errorf("got %d events, %v; want 1", got.Seq, err)
		}
	})
}
