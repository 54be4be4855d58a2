package expiry_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-go/holdfast/persistence"
	"github.com/holdfast-go/holdfast/persistence/journal"
	"github.com/holdfast-go/holdfast/persistence/journal/archive"
	"github.com/holdfast-go/holdfast/persistence/journal/memory"
)

// withoutOrigins stores snapshots of version 0 like release 8, which did not mark the ones that Erase wrote.
type withoutOrigins struct{ *memory.Store }

func (s withoutOrigins) Append(ctx context.Context, batch []journal.Append) []journal.Result {
	for _, a := range batch {
		if snap := a.Snapshot; snap != nil {
			snap.Payload = slices.Concat(snap.Payload[:2], snap.Payload[bytes.IndexByte(snap.Payload, 0):])
		}
	}
	return s.Store.Append(ctx, batch)
}

// An erased entity keeps its mark, even after its snapshot has become unusable. Renewed and reused ones expire.
func TestErasedEntityDoesNotExpire(t *testing.T) {
	for _, tt := range []struct {
		durable, release8 bool
		snapshotEvery     int
	}{{}, {snapshotEvery: 1}, {snapshotEvery: -1}, {durable: true}, {release8: true}} {
		t.Run(fmt.Sprintf("%+v", tt), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var store journal.Journal = memory.New()
				profiles := persistence.NewType("profile", func(_, s string) string { return s })
				if tt.durable {
					profiles = persistence.NewState[string]("profile")
				} else if tt.snapshotEvery != 0 {
					profiles.SnapshotEvery, profiles.SnapshotAtStop = tt.snapshotEvery, tt.snapshotEvery
				}

				profiles.Shards = shards
				decide, reply := func(_, s string) ([]string, error) { return strings.Fields(s), nil }, func(s string) string { return s }
				set, erase := persistence.Handle(profiles, "set", decide, reply), persistence.Erase(profiles, "erase", decide, reply)
				get, renew := persistence.Query(profiles, "get", func(s string, _ int) (string, error) { return s, nil }), set
				if tt.release8 {
					store = withoutOrigins{memory.New()}
				} else {
					renew = persistence.Renew(profiles, "renew", decide, reply)
				}

				persistence.Expire(profiles, persistence.Expiry[string, string]{After: idle, Last: []string{"expired"}})
				n := start(t, store, profiles)
				for _, id := range []string{"erased", "reused", "renewed", "emptied"} {
					ask(t, set, n, id, "anna")
					ask(t, erase, n, id, "erased")
				}

				ask(t, erase, n, "unknown", "erased")
				ask(t, set, n, "reused", "ben")
				ask(t, renew, n, "renewed", "ben")
				ask(t, erase, n, "emptied", "")
				ask(t, set, n, "emptied", "ben")
				if tt.snapshotEvery > 0 {
					n.End()
					profiles.SnapshotVersion++
					n = start(t, store, profiles)
					ask(t, get, n, "erased", 0)
				}

				pass(idle + time.Hour)
				for id, want := range map[string]string{"erased": "erased", "unknown": "erased", "reused": "expired", "renewed": "expired", "emptied": "expired"} {
					if got := ask(t, get, n, id, 0); got != want {
						t.Errorf("the %s entity: got %q, want %q", id, got, want)
					}
				}

				if report, err := archive.Verify(t.Context(), store); err != nil || len(report.Problems) > 0 {
					t.Errorf("Verify: got %+v, %v", report.Problems, err)
				}
			})
		})
	}
}

func TestEmptyLast(t *testing.T) {
	events, state := persistence.NewType("events", func(a, b int) int { return a + b }), persistence.NewState[int]("state")
	for typ, wantError := range map[*persistence.Type[int, int]]bool{events: true, state: false} {
		persistence.Expire(typ, persistence.Expiry[int, int]{After: idle})
		err := typ.BindStore(memory.New(), persistence.BindOptions{}).Definition().Err
		if (err != nil && strings.Contains(err.Error(), "Expiry.Last")) != wantError {
			t.Errorf("%s: got %v, want an error about Expiry.Last: %t", typ.Name(), err, wantError)
		}
	}
}

// IncludeErased also applies to entities that the sweep has already passed. If still decides, and they expire only once.
func TestIncludeErased(t *testing.T) {
	for _, durable := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			store := memory.New()
			for round, want := range []string{"invoice", "closed"} {
				profiles := persistence.NewType("profile", func(_, s string) string { return s })
				if durable {
					profiles = persistence.NewState[string]("profile")
				}
				profiles.Shards = shards
				erase := persistence.Erase(profiles, "erase", func(_, s string) ([]string, error) { return []string{s}, nil }, func(s string) string { return s })
				persistence.Expire(profiles, persistence.Expiry[string, string]{
					After: idle, Last: []string{"closed"}, If: func(s string) bool { return s != "dispute" }, IncludeErased: round > 0,
				})

				n := start(t, store, profiles)
				if round == 0 {
					ask(t, erase, n, "paid", "invoice")
					ask(t, erase, n, "disputed", "dispute")
				}

				pass(idle + time.Hour)
				n.End()

				if got, err := profiles.Load(t.Context(), store, "paid"); got.State != want || got.Seq != uint64(round+1) {
					t.Errorf("durable %v, round %d: got %+v, %v; want %q after %d events", durable, round, got, err, want, round+1)
				}
				if got, err := profiles.Load(t.Context(), store, "disputed"); got.State != "dispute" {
					t.Errorf("durable %v, round %d: got %+v, %v; want If to keep the entity", durable, round, got, err)
				}
			}
		})
	}
}
