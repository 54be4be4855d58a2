package main

import (
	"testing"

	"github.com/holdfast-go/holdfast/cmd/demo-bank/internal/bank"
)

func TestNoViewWithoutJournalTail(t *testing.T) {
	// No service listens at this address, so any request would fail.
	store := "dynamodb://bank?region=local&endpoint=http://127.0.0.1:1&tail=off"
	if view, err := openStatements(t.Context(), store, bank.NewAccounts()); view != nil || err != nil {
		t.Errorf("got %v, %v, want no view", view, err)
	}
}
