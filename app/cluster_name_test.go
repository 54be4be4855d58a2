package app

import (
	"context"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

func TestClusterNameInQuotes(t *testing.T) {
	for name, wantError := range map[string]bool{`"new"`: true, `"stored"`: false, "new": false} {
		store := memory.New()
		if _, _, err := store.SwapClaim(t.Context(), `"stored"`, 0, journal.Claim{Generation: 1}); err != nil {
			t.Fatal(err)
		}
		if err := checkClusterName(t.Context(), &holdfast.Config{Cluster: name, Journal: store}); (err != nil) != wantError {
			t.Errorf("%s: got %v, want an error: %t", name, err, wantError)
		}

		cfg := holdfast.Config{Cluster: name, OpenJournal: func(context.Context) (journal.Journal, error) { return store, nil }}
		if err := checkClusterName(t.Context(), &cfg); err != nil {
			t.Fatal(err)
		}
		if _, err := cfg.OpenJournal(t.Context()); (err != nil) != wantError {
			t.Errorf("%s with OpenJournal: got %v, want an error: %t", name, err, wantError)
		}
	}
}

func TestUnexpandedVariable(t *testing.T) {
	var own struct {
		Secret string `arg:"--jwt-secret,env:SHOP_JWT_SECRET"`
	}
	for _, name := range []string{"HOLDFAST_MANAGEMENT_TOKEN", "SHOP_JWT_SECRET"} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, "${"+name+"}")
			err := normalizeVariables(append(settingsOf(&nodeFlags{}), settingsOf(&own)...))
			if err == nil || !strings.Contains(err.Error(), name+" is a reference") {
				t.Errorf("got %v, want an error about the reference", err)
			}
		})
	}
}
