package api_test

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/sharding"
)

// Responses that share a secret are replayed until the erasure. Later responses get a new secret.
func TestSharedSecretIsErased(t *testing.T) {
	people := newCounter("person").erasable()
	n := nodeWith(t, nil, people)
	m := quietMux(n)
	api.HandleFunc(m, "POST /{id}", people.add.Ask)
	const requests = 20
	for round := range 3 {
		send := func(status int, want func(i int) string) {
			for i := range requests {
				request{"POST", "/eve", asJSON, "1", status, want(i + 1)}.send(t, m, keyHeader, fmt.Sprint(round, "-", i))
			}
		}
		send(200, strconv.Itoa)
		send(200, strconv.Itoa)
		if _, err := people.erase.Ask(t.Context(), n, "eve", struct{}{}); err != nil {
			t.Fatal(err)
		}
		send(410, func(int) string { return "response-erased" })
	}
}

// Calls that are queued behind an erasure reach the entity before it is passivated, and must not get the erased secret.
func TestSecretAfterQueuedErasure(t *testing.T) {
	people := newCounter("person").erasable()
	routes := func(n *holdfast.Node) http.Handler {
		m := quietMux(n)
		api.HandleFunc(m, "POST /{id}", people.add.Ask)
		return m
	}
	runMetered(t, []sharding.Entity{people}, routes, func(m *meteredNode) {
		for i := range 70 {
			m.post(m.handler, "/eve", "1", keyHeader, strconv.Itoa(i))
		}
		var erasure sync.WaitGroup
		erasure.Go(func() {
			time.Sleep(5 * time.Millisecond) // while the request stores its start
			if _, err := people.erase.Ask(m.Context(), m.Node(0), "eve", struct{}{}); err != nil {
				m.Error(err)
			}
		})
		m.post(m.handler, "/eve", "1", keyHeader, "after")
		erasure.Wait()
		if w := record(m.Context(), m.handler, "POST", "/eve", "1", keyHeader, "after", "Content-Type", asJSON); strings.TrimSpace(w.Body.String()) != "1" {
			m.Errorf("retry: got %d %s, want 1", w.Code, w.Body)
		}
	})
}

// CancelCommand may share a batch with commands. It must not fail that batch if its command has run.
func TestVoidInBatch(t *testing.T) {
	accounts := newCounter("account")
	runMetered(t, []sharding.Entity{accounts}, nil, func(m *meteredNode) {
		ctx, n, add := m.Context(), m.Node(0), accounts.CallDefinition().Methods["add"]
		for i := range 20 { // the entity does not remember the first ones
			m.check(accounts.add.Ask(sharding.CommandID(ctx, strconv.Itoa(i)), n, "a", 1))
		}
		m.store.take()
		var all sync.WaitGroup
		for _, id := range []string{"", "", "0", "never", ""} { // the last four wait for the first
			all.Go(func() {
				var got any
				var err error
				if id == "" {
					_, err = accounts.add.Ask(ctx, n, "a", 1)
				} else {
					got, err = persistence.CancelCommand(sharding.CommandID(ctx, id), n, "account", "a", add, 1)
				}
				if (id == "0" && got != 1) || (err != nil) != (id == "never") {
					m.Errorf("call %q: got %v, %v", id, got, err)
				}
			})
			time.Sleep(time.Millisecond)
		}

		all.Wait()
		if got := m.store.take(); got.writes != 2 {
			m.Errorf("got %+v, want 2 writes", got)
		}
		if _, err := accounts.add.Ask(sharding.CommandID(ctx, "never"), n, "a", 1); err == nil {
			m.Error("a void command has run")
		}
	})
}
