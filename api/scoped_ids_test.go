package api_test

import (
	"fmt"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/api"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// bothSettings returns the APIs of two nodes, without and with ScopedCommandIDs. The first has the setting first.
func bothSettings(n *holdfast.Node, first bool, addRoutes func(*api.Mux)) (muxes []*api.Mux) {
	for _, scoped := range []bool{first, !first} {
		m := quietMux(n)
		derived := m.WithOptions(api.Options{})
		m.Caller, m.ScopedCommandIDs = byToken, scoped
		addRoutes(derived)
		muxes = append(muxes, m)
	}
	return muxes
}

// Each request runs once for each user, whichever setting its attempts meet. The entity sees the unchanged key unless
// the option has been used.
func TestScopedCommandIDs(t *testing.T) {
	for _, first := range []bool{false, true} {
		accounts := newCounter("account")
		n := nodeWith(t, nil, accounts)
		muxes := bothSettings(n, first, func(m *api.Mux) { api.Handle(m, "POST /{id}", accounts.add) })
		request{"POST", "/b", asJSON, "1", 200, "1"}.send(t, muxes[0], as("anna", keyHeader, "key")...)
		_, unscoped, err := n.Journal().Command(t.Context(), journal.Stream{Shard: journal.Shard{Type: "account"}, ID: "b"}, "key")
		if unscoped == first || err != nil {
			t.Errorf("ScopedCommandIDs is %t: got %t, %v for a command with the key as its ID", first, unscoped, err)
		}

		for i := range 4 {
			key, user := fmt.Sprint("key-", i/2), []string{"anna", "ben"}[i%2]
			for attempt := range 3 {
				m := muxes[(i/2+attempt)%2]
				request{"POST", "/a", asJSON, "1", 200, fmt.Sprint(i + 1)}.send(t, m, as(user, keyHeader, key)...)
				request{"POST", "/a", asJSON, "2", 422, "command-reused"}.send(t, m, as(user, keyHeader, key)...)
			}
		}
	}
}

// A message is delivered once even if its retry has another body and meets the other setting.
func TestWebhookWithScopedCommandIDs(t *testing.T) {
	for _, first := range []bool{false, true} {
		muxes := bothSettings(nodeWith(t, nil, loans), first, func(m *api.Mux) {
			api.Workflow(m, "/loans/{id}", loans)
			api.Webhook(m.Public(), "POST /payments/{id}", loans, payment)
		})
		request{"PUT", "/loans/1", "", "", 202, ""}.send(t, muxes[0], as("anna", "Prefer", "wait=0")...)
		for message := range 4 {
			for attempt, body := range []string{`{"cents":10}`, `{"cents":10}`, `{"cents":500}`, `{"cents":500}`} {
				request{"POST", "/payments/1", asJSON, body, 204, ""}.send(t, muxes[(message+attempt)%2], "Webhook-Id", fmt.Sprint(message))
			}
		}
		request{"POST", "/payments/1", asJSON, `{"cents":1}`, 204, ""}.send(t, muxes[0])
		request{"GET", "/loans/1", "", "", 200, "41"}.send(t, muxes[0], as("anna")...)
	}
}
