package persistence_test

import (
	"bytes"
	"log/slog"
	"maps"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/testkit/shardtest"
	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
	"github.com/holdfast-go/holdfast/sharding"
)

func TestRefusedListsUnreadableEntities(t *testing.T) {
	store := memory.New()
	next, charge := newFees(inUnits)
	n := newNode(t, "node-1", next, store, 1)
	for id, f := range map[string]fee{"whole": {Cents: 200}, "cents": {Cents: 250}} {
		shardtest.MustAsk(t.Context(), t, charge, n, id, f)
	}

	b := newBank()
	b.mustDeposit(t, newNode(t, "node-1", b.accounts, store, 1), "of another type", 5, 5)
	before := persistence.NewType("fees", func(s flat, e feeV1) flat { return flat{s.Balance + e.Units*100} })
	persistence.Event[feeV1](before, "fee")
	got := maps.Collect(persistence.Unloadable(t.Context(), store, before))
	if len(got) != 1 || !contains(got["cents"], `event 1, a "fee"`, "it has version 2") {
		t.Errorf("by the previous release: got %v, want the one with cents", got)
	}

	var log bytes.Buffer
	charged := persistence.Handle(before, "charge", func(_ flat, f fee) ([]feeV1, error) { return []feeV1{{f.Cents / 100}}, nil }, func(s flat) int64 { return s.Balance })
	old := newNodeWith(t, "node-2", before, store, 2, persistence.BindOptions{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	for range 2 {
		_, err := charged.Ask(t.Context(), old, "cents", fee{Cents: 100})
		wantCode(t, err, sharding.Unreadable)
	}
	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "level=WARN") || !strings.Contains(got, "entity_id=cents") || !strings.Contains(got, "it has version 2") {
		t.Errorf("got the log %q, want one line that names the entity, the event and its version", got)
	}
	if got := maps.Collect(persistence.Unloadable(t.Context(), store, next)); len(got) > 0 {
		t.Errorf("by the release itself: got %v, want none", got)
	}
}
