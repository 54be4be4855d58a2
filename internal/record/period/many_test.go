package period

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/sqlite"
)

// CheckMany agrees with Check, and decides every short history that has no deleted events.
func TestCheckManyAgreesWithCheck(t *testing.T) {
	store, err := sqlite.Open(t.Context(), sqlite.Config{Path: filepath.Join(t.TempDir(), "journal.db")})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close() //nolint:errcheck // a temporary store
	token, err := store.Claim(t.Context(), journal.Shard{Type: "a"}, 1, 1, "test")
	if err != nil {
		t.Fatal(err)
	}

	var streams []journal.Stream
	for id, minutes := range map[string][]uint64{
		"empty": nil, "early": {100}, "late": {900}, "around": {100, 900}, "inside": {100, 500, 900}, "skewed": {500, 480},
		"long": append(slices.Repeat([]uint64{100}, 70), 500, 900), "deleted": {500, 900},
	} {
		st := journal.Stream{Shard: journal.Shard{Type: "a"}, ID: id}
		streams = append(streams, st)
		for i, m := range minutes {
			a := journal.Append{Stream: st, Token: token, Expected: uint64(i), Time: minute(m), Forget: id == "deleted" && i > 0}
			a.Events = []journal.Event{{Type: "e", Version: 1, Payload: []byte("1")}}
			if err := store.Append(t.Context(), []journal.Append{a})[0].Err; err != nil {
				t.Fatal(err)
			}
		}
	}

	for _, p := range []Period{{}, {Since: minute(490)}, {Since: minute(901)}, {Until: minute(100)}, {minute(490), minute(510)}} {
		results, err := p.CheckMany(t.Context(), store, streams)
		if err != nil {
			t.Fatal(err)
		}

		for _, st := range streams {
			want, err := p.Check(t.Context(), store, st.Type, st.ID)
			got, decided := results[st]
			if err != nil || (decided && got != want) || (!decided && st.ID != "long" && st.ID != "deleted") {
				t.Errorf("%v, %s: got %v (decided: %v), want %v, %v", p, st.ID, got, decided, want, err)
			}
		}
	}
}
