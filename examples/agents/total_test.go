//go:build system

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-go/holdfast/internal/dev/testutil/faulttest"
	"github.com/holdfast-go/holdfast/sharding"
)

// Each message is charged once, and refunded if and only if its turn has failed. A stopped turn stays charged.
func TestTurnKeepsTotal(t *testing.T) {
	for _, text := range []string{"100ms", "fail"} {
		simulate(t, 3, func(s service) {
			if text == "fail" {
				model = rejecting{}
			}
			want := faulttest.Must(changePlan(s.Context(), s, "acme/account", Plan{Credits: 100_000, Limit: 100})).Credits

			var sessionOf sync.Map // by turn
			ids := faulttest.CancelAtEachStep(s.Cluster, turns, func(ctx context.Context, session string) (string, error) {
				id, err := s.post(ctx, session, text)
				sessionOf.Store(id, session)
				return id, err
			})

			for _, id := range ids {
				session, _ := sessionOf.Load(id)
				if messages := s.until(fmt.Sprint(session), finished).Messages; messages[len(messages)-1].Text != "failed" {
					want -= price
				}
			}
			if got := faulttest.Must(readAccount.Ask(s.Context(), s, "acme/account", struct{}{})).Credits; got != want {
				s.Errorf("%s: got %d credits, want %d", text, got, want)
			}
		})
	}
}

// rejecting is a provider that fails permanently.
type rejecting struct{ fake }

func (rejecting) Complete(context.Context, []string, []Message, func(string)) (*Call, error) {
	<-time.After(200 * time.Millisecond) // in virtual time, so that the first cancellation arrives before the turn fails
	return nil, sharding.Reject("filtered")
}

// post sends a session's only message as Anna, and returns the ID of its turn.
func (s service) post(ctx context.Context, session, text string) (string, error) {
	body := strings.NewReader(fmt.Sprintf(`{"text":%q}`, text))
	r := faulttest.Must(http.NewRequestWithContext(ctx, http.MethodPost, "http://agents/sessions/"+session+"/messages", body))
	r.Header.Set("Authorization", "Bearer "+token("acme", "anna"))
	r.Header.Set("Idempotency-Key", session)

	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	resp, err := s.Client().Do(r.WithContext(ctx))
	if err != nil {
		return "", err
	}
	defer resp.Body.Close() //nolint:errcheck // it was only read
	if resp.StatusCode != http.StatusOK {
		return "", errors.New(resp.Status)
	}

	var receipt Receipt
	err = json.NewDecoder(resp.Body).Decode(&receipt)
	return "acme/anna/" + receipt.Turn, err
}
